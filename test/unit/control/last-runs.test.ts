/** When a service last ran on its successor: a time, never, or unknown. */
import { describe, expect, it } from "vitest"
import { History } from "../../../node-agent/control/history/history.ts"
import { successorMetric } from "../../../node-agent/control/metrics/successor-metric.ts"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { wallTime } from "../../../protocol/units.ts"
import { temporaryDirectory } from "./fixtures.ts"

const config = {
  services: [{ name: "web", ticket: "main", nodes: [] }],
  nodes: [],
} as unknown as ClusterConfig

/** The status of a1. */
function status(owner: string, next: string, state = "running"): NodeStatus {
  return {
    node: { name: "a1", site: "a" },
    rights: { voice: { held: true }, mandates: [] },
    peers: [],
    services: [{ name: "web", state, owner }],
    outlook: [{ service: "web", owner, next_node: next }],
    events: [],
  } as unknown as NodeStatus
}

/** One run of the agent, which sees a status every second from `from` on. */
async function runsAfter(
  directory: string,
  from: number,
  statuses: readonly NodeStatus[],
  bytesMax = 1 << 20,
) {
  const history = new History({ directory, unusable: () => undefined, bytesMax })
  for (const [index, each] of statuses.entries()) history.see(each, wallTime((from + index) * 1_000))
  await history.close()
  return history.lastRuns.onSuccessors(statuses.at(-1) as NodeStatus, config)
}

const values = (runs: Parameters<typeof successorMetric>[0]) =>
  successorMetric(runs).samples.map(({ value }) => value)

describe("the last run on the successor", () => {
  it("is the end of that run, also after a restart", async () => {
    const directory = temporaryDirectory()
    await runsAfter(directory, 1, [status("a2", "a1"), status("a2", "a1"), status("a1", "a2")])
    const runs = await runsAfter(directory, 50, [status("a1", "a2")])
    expect(runs).toEqual([{ service: "web", successor: "a2", outcome: "ran", at_ms: 3_000 }])
    expect(values(runs)).toEqual([3])
  })

  it("does not include the time in which the agent was down", async () => {
    const directory = temporaryDirectory()
    await runsAfter(directory, 1, [status("a2", "a1")])
    expect(await runsAfter(directory, 50, [status("a1", "a2")])).toMatchObject([{ at_ms: 1_000 }])
  })

  it("is never on the successor itself, even after a start that failed", async () => {
    const runs = await runsAfter(temporaryDirectory(), 1, [
      status("a1", "a2", "starting"),
      status("a2", "a1"),
    ])
    expect(runs).toEqual([{ service: "web", successor: "a1", outcome: "never", since_ms: 1_000 }])
    expect(values(runs)).toEqual([0])
  })

  it("is known for another site that has reported it as running, also after a restart", async () => {
    const directory = temporaryDirectory()
    const away = (state: string) => {
      const services = [{ name: "web", state: "stopped", at_holder: { site: "b", state } }]
      return { ...status("", ""), services } as unknown as NodeStatus
    }
    const back = {
      ...status("a1", ""),
      outlook: [{ service: "web", next_site: "b" }],
    } as unknown as NodeStatus
    expect(await runsAfter(directory, 1, [away("down"), back])).toMatchObject([{ outcome: "unknown" }])
    await runsAfter(directory, 10, [away("running"), away("running"), back])
    expect(await runsAfter(directory, 50, [back])).toEqual([
      { service: "web", successor: "site b", outcome: "ran", at_ms: 12_000 },
    ])
  })

  it("is unknown on another node", async () => {
    const runs = await runsAfter(temporaryDirectory(), 1, [status("a1", "a2")])
    expect(runs).toEqual([{ service: "web", successor: "a2", outcome: "unknown" }])
    expect(values(runs)).toEqual([])
  })

  it("is unknown on the successor once the run has been dropped from its history", async () => {
    const directory = temporaryDirectory()
    const owners = ["a1", "a2", "a3", "a2", "a3"].map((owner) => status(owner, "a1"))
    await runsAfter(directory, 1, owners, 1)
    expect(await runsAfter(directory, 50, [status("a2", "a1")])).toMatchObject([{ outcome: "unknown" }])
  })
})
