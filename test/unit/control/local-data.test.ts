/** SPEC SU11: how the agent learns of data that stays behind, and what it tells. */
import { setImmediate as turn } from "node:timers/promises"
import { expect, it, onTestFinished, vi } from "vitest"
import { LocalDataWatch } from "../../../node-agent/control/services/local-data.ts"
import { redactedStatus } from "../../../node-agent/control/witness/redaction.ts"
import type { FoundData } from "../../../node-agent/resources/systemd/data/local-data.ts"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { dataCaveat } from "../../../node-agent/status/verdict/services/local-data.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { clusterConfig } from "./fixtures.ts"

function configWith(keys: object = {}) {
  const resource = [{ kind: "systemd", name: "unit", unit: "notes.service" }]
  return clusterConfig({ service: [{ name: "notes", resource, ...keys }] })
}

/** The first node, which finds `own` on its machine and gets `answer` from the others. */
function watching(own: FoundData, answer: object) {
  const state = { config: configWith(), now: 0 }
  const clock = vi.spyOn(performance, "now").mockImplementation(() => state.now)
  onTestFinished(() => clock.mockRestore())
  const search = vi.fn(async () => own)
  const ask = async () => ({ kind: "done", message: JSON.stringify(answer) }) as const
  const watch = new LocalDataWatch({ self: nodeId(1), config: () => state.config, search, ask })
  const runOn = async (index: number, seconds = 1) => {
    for (const end = state.now + seconds * 1_000; state.now < end; state.now += 1_000) {
      watch.see([{ name: serviceName("notes"), state: "running", owner: state.config.nodes[index]?.name }])
      await turn()
    }
    return watch.status
  }
  return { state, search, runOn }
}

it("[SU11] the owner's data is still named after a failover, until it is accepted", async () => {
  const { state, runOn } = watching({ paths: [] }, { paths: ["/srv/a", "/srv/b"] })
  await runOn(1)
  expect((await runOn(0)).local_data).toEqual([{ service: "notes", paths: ["/srv/a", "/srv/b"] }])
  state.config = configWith({ local_data: ["/srv/a"] })
  expect((await runOn(0)).local_data).toEqual([{ service: "notes", paths: ["/srv/b"] }])
})

it("a node looks at its own unit if the owner's agent is older", async () => {
  const { runOn } = watching({ paths: ["/srv/own"] }, { error: "this agent does not support this query" })
  expect((await runOn(1)).local_data).toEqual([{ service: "notes", paths: ["/srv/own"] }])
})

it("a failed search is not taken for a unit without data", async () => {
  const { runOn } = watching({ paths: [], error: "no answer" }, {})
  expect(dataCaveat(await runOn(0))).toBe(", but data may stay behind")
})

it("an idle owner searches four times an hour", async () => {
  const { search, runOn } = watching({ paths: [] }, {})
  await runOn(0, 900)
  search.mockClear()
  await runOn(0, 3_600)
  expect(search).toHaveBeenCalledTimes(4)
})

it("[W27] the witness learns that data stays behind, but no path, unit or output", () => {
  const answer = {
    local_data: [{ service: "notes", paths: ["/secret"], error: "secret" }],
    cloned_programs: [{ service: "notes", units: ["secret.service"] }],
  }
  const redacted = redactedStatus(answer as unknown as StatusAnswer, configWith())
  expect(JSON.stringify(redacted)).not.toContain("secret")
  expect(dataCaveat(redacted)).toBe(", but data stays behind")
})
