/** The dashboard's words for durations and for the answers of an agent. */
import { expect, it } from "vitest"
import { outcomeOf } from "../../../node-agent/cli/dashboard/operations.ts"
import { toHtml } from "../../../worker/portable/dashboard/html.ts"
import { changes } from "../../../worker/portable/dashboard/pages/changes.ts"
import { durationText } from "../../../worker/portable/dashboard/words.ts"

it("writes a duration in at most two units", () => {
  const written = [0, 250, 59_600, 90_000, 5_400_000, 14_400_000, 90_061_000].map(durationText)
  expect(written).toEqual(["0 s", "250 ms", "1 min", "1 min 30 s", "1 h 30 min", "4 h", "1 d 1 h"])
})

it("takes the remarks of an acceptance from their field, whatever its sentence says", () => {
  const remarks = ["n2 is unable: a; b"]
  expect(outcomeOf("service-move web n2", { kind: "done", message: "stored", remarks }).warnings).toEqual(
    remarks,
  )
  const row = { at: 0, by: "Ada", what: "service-move web n2", result: "stored", remarks }
  expect(toHtml(changes({ rows: [row] }))).toContain(">Accepted; n2 is unable: a; b<")
})

it("says what a command that an older agent accepted will do, and warns of what delays it", () => {
  const move = (message: string) => outcomeOf("service-move web n2", { kind: "done", message })
  expect(move("service-move is ordered")).toEqual({
    isDone: true,
    message: "The cluster will move web to n2",
  })
  expect(move("service-move is ordered; it takes effect when maintenance ends")).toEqual({
    isDone: true,
    message: "Accepted: move web to n2",
    warnings: ["it takes effect when maintenance ends"],
  })
})

it("does not call a command refused that may still take effect", () => {
  const isUncertain = (reason: "timeout" | "no-quorum") =>
    outcomeOf("service-stop web", { kind: "refused", reason, message: "" }).isUncertain
  expect([isUncertain("timeout"), isUncertain("no-quorum")]).toEqual([true, false])
})

it("lists a node's changes in plain words, with the reason of a refusal", () => {
  const rows = [
    { at: 0, by: "Ada", what: "maintenance-on the site", result: "maintenance-on is ordered" },
    { at: 0, by: "Ada", what: "node-standby n2", result: "this node has no quorum" },
  ]
  expect(toHtml(changes({ rows }))).toMatch(
    /Put the site in maintenance.*>Accepted<.*Put n2 in standby.*no quorum/,
  )
})
