/** SPEC T21: the timings that commands write as a cluster grows, and the warning about a lease that is too short. */
import { describe, expect, test } from "vitest"
import { raisedTimingsLines } from "../../../../node-agent/cli/config/text/timings-text.ts"
import { TomlEditor } from "../../../../node-agent/cli/config/text/toml-editor.ts"
import { warningsOf } from "../../../../node-agent/cli/config/warnings.ts"
import { draftText } from "../../../../node-agent/cli/import/draft-text.ts"
import { type File, stepsWithNode } from "../../../../node-agent/cli/joining/node-steps.ts"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import type { ProfileName } from "../../../../protocol/configuration/cluster.ts"
import { faultBounds, outcomeText } from "../../../../protocol/proof-sheet/failover.ts"
import {
  fileOf,
  initialised,
  invited,
  newNode,
  withServices,
  withSettings,
} from "../../../support/invited.ts"

const warningOf = ({ active }: File) => warningsOf(active).find((line) => line.includes("[T21]"))

function withWatchdogs({ text, active }: File, seconds: number): File {
  const edit = (file: TomlEditor, _: unknown, index: number) =>
    file.set(["node", index, "watchdog"], { timeout_s: seconds })
  return fileOf(active.nodes.reduce(edit, new TomlEditor(text)).text)
}

const twelve = invited(initialised("industrial"), 12)

describe("invite", () => {
  test.each<readonly [ProfileName, number, Readonly<Record<number, number>>]>([
    ["industrial", 30, { 9: 450, 14: 500, 27: 550 }],
    ["relaxed", 12, {}],
    ["fast", 5, { 4: 60 }],
  ])(
    "[T21] %s up to %i nodes: the lease rises at %o, by live changes that stop nothing",
    (profile, largest, expected) => {
      let file = initialised(profile, "witness")
      const raised: Record<number, number> = {}
      for (let id = 2; id <= largest; id += 1) {
        const plan = stepsWithNode(file, newNode(id), { own: "north", wans: new Map(), continues: false })
        const [step, ...others] = plan.kind === "ok" ? plan.value.steps : []
        expect([step?.change.replacedServices, others]).toEqual([[], []])
        const next = fileOf(step?.text ?? "")
        if (next.active.timings.lease !== file.active.timings.lease) raised[id] = next.active.timings.lease
        expect(warningOf(next)).toBeUndefined()
        file = next
      }
      expect(raised).toEqual(expected)
    },
  )

  test("[T17] [T21] energy gets the pass that a sixteenth node needs", () => {
    const file = invited(initialised("energy"), 16)
    expect([file.active.timings.pass, warningOf(file)]).toEqual([6, undefined])
  })

  test("[T21] one line says what was raised and what it costs", () => {
    const eight = invited(initialised("industrial"), 8)
    expect(eight.text).not.toContain("lease_ms")
    expect(raisedTimingsLines(eight.active, invited(eight, 9).active)).toEqual([
      "raised lease_ms from 400 to 450, so that the death of a node restarts no service on the others; a failover takes up to 50 ms longer",
    ])
    expect(raisedTimingsLines(twelve.active, invited(twelve, 13).active)).toEqual([])
  })

  test.each([440, 900])("[T21] a chosen lease of %i ms stays while it is enough", (lease_ms) => {
    expect(invited(withSettings(twelve, { lease_ms }), 16).active.timings.lease).toBe(lease_ms)
  })

  test("[T11] [WD1] votes and watchdogs grow with the lease, and longer ones stay", () => {
    const chosen = {
      heartbeat_ms: 450,
      lease_ms: 650,
      mandate_ttl_ms: 1_550,
      wan_silent_ms: 1_500,
      wan_heartbeat_ms: 500,
    }
    const { text } = withWatchdogs(withSettings(invited(initialised("industrial"), 7), chosen), 2)
    const before = fileOf(new TomlEditor(text).set(["node", 0, "watchdog", "timeout_s"], 9).text)
    const { active } = invited(before, 9)
    expect(active.timings).toMatchObject({ lease: 700, mandateTtl: 1_700 })
    expect(active.nodes.slice(0, 2).map(({ watchdog }) => watchdog?.timeout)).toEqual([9_000, 3_000])
    expect(raisedTimingsLines(before.active, active)[0]).toMatch(
      /1550 to 1700, timeout_s of the watchdogs to 3.* by watchdog 4\d{3} ms$/,
    )
  })
})

test("[T21] more services raise the lease, unless the operator has left it too short", () => {
  const many = withServices(invited(initialised("industrial"), 8), 3)
  expect([many.active.timings.lease, warningOf(many)]).toEqual([450, undefined])
  expect(withServices(withSettings(twelve, { lease_ms: 400 }), 3).active.timings.lease).toBe(400)
})

test("[T21] an imported draft of many nodes has their lease", () => {
  const draft = (count: number) => {
    const nodes = Array.from({ length: count }, (_, index) => newNode(index + 1))
    return fileOf(draftText({ cluster: "c", nodes, checks: [], services: [], fences: [], questions: [] }))
      .active.timings.lease
  }
  expect([draft(3), draft(30)]).toEqual([400, 550])
})

describe("an existing file", () => {
  const tight = withSettings(twelve, { lease_ms: 400 })

  test("[T21] gets a warning, and the proof sheet says that the service restarts", () => {
    expect(warningOf(tight)).toBe(
      "lease_ms = 400 is too short for the 12 nodes of site north, so the death of one may restart services on the others. Set lease_ms = 450 in [timings] [T21]",
    )
    const outcomes = ({ active }: File) =>
      active.services
        .flatMap((service) => faultBounds(active, service, kinds))
        .filter(({ fault }) => fault.endsWith("not running the service"))
        .map(outcomeText)
    expect(new Set(outcomes(tight))).toEqual(
      new Set(["restarts, if its lease ends first: lease_ms is below 415 (T21)"]),
    )
    expect(new Set(outcomes(twelve))).toEqual(new Set(["keeps running, and may pause"]))
  })

  test("[T21] that follows the advice is accepted, and has no warning", () => {
    const chosen = {
      heartbeat_ms: 450,
      lease_ms: 650,
      mandate_ttl_ms: 1_460,
      voice_ttl_ms: 860,
      renewal_ms: 100,
    }
    const sites = { wan_silent_ms: 1_400, wan_heartbeat_ms: 400, summary_interval_ms: 200 }
    const before = withWatchdogs(withSettings(twelve, { ...chosen, ...sites }), 2)
    const [, advice = ""] = warningOf(before)?.split("Set ") ?? []
    const { timeout_s = 0, ...timings } = Object.fromEntries(
      [...advice.matchAll(/(\w+) = (\d+)/g)].map(([, key = "", value]) => [key, Number(value)]),
    )
    expect(Object.keys(timings)).toEqual(["lease_ms", "mandate_ttl_ms", "voice_ttl_ms"])
    expect(warningOf(withSettings(withWatchdogs(before, timeout_s), timings))).toBeUndefined()
  })
})
