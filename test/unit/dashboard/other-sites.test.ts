/** How the dashboard's server asks other sites. The agents are mocks. */
import { setImmediate as turn } from "node:timers/promises"
import { expect, it } from "vitest"
import { OtherSites } from "../../../node-agent/cli/dashboard/other-sites.ts"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"

const verdict = { condition: "healthy", sentence: "", problems: [], answers: [] }
const overview = { verdict, sites: [], nodes: [], services: [], paths: [], ballots: [] }
const report = ok({ age_ms: 100, checksum: "", members: [], overview })

function dashboard(answer: (node: string) => Promise<Result<object, string>>, state = "alive") {
  const peers = ["n1", "n2"].map((name, id) => ({ id, name, site: "north", state: "alive" }))
  const status = { sites: [{ name: "north", state }], peers } as unknown as NodeStatus
  const asked: string[] = []
  let now = 0
  const ask = ({ name }: { readonly name: string }) => {
    asked.push(name)
    return answer(name)
  }
  const sites = new OtherSites(ask, () => now)
  /** Draws pages for this many ms, and returns the age of the report on the last one. */
  const draw = async (duration: number): Promise<number | undefined> => {
    for (const end = now + duration; now < end; now += 250) await sites.reports(status).then(() => turn())
    return (await sites.reports(status)).get("north")?.age_ms
  }
  return { asked, draw }
}

it("has the report on the first page, and asks once a second", async () => {
  const { asked, draw } = dashboard(async () => report)
  expect(await draw(0)).toBe(100)
  expect(await draw(2_500)).toBe(600)
  expect(asked).toEqual(["n1", "n1", "n1"])
})

it("does not ask a silent site", async () => {
  const { asked, draw } = dashboard(async () => report, "silent")
  expect([await draw(2_000), asked]).toEqual([undefined, []])
})

it.each([
  ["an older agent", err("n1: this agent does not support this query")],
  ["an answer that it cannot read", ok({ overview: 1 })],
])("has no report from %s, and tries each node every five seconds", async (_, answer) => {
  const { asked, draw } = dashboard(async () => answer)
  expect([await draw(4_500), asked]).toEqual([undefined, ["n1", "n2"]])
})

it("lets the report age while a node does not answer, and then asks the next one", async () => {
  let isUp = true
  const { asked, draw } = dashboard((node) =>
    isUp || node === "n2" ? Promise.resolve(report) : new Promise(() => undefined),
  )
  await draw(0)
  isUp = false
  expect(await draw(2_750)).toBe(2_850)
  expect(await draw(500)).toBe(350)
  expect(asked).toEqual(["n1", "n1", "n2"])
})
