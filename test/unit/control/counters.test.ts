import { expect, test } from "vitest"
import { Counters } from "../../../node-agent/control/metrics/counters.ts"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"

function statusOf(owners: Readonly<Record<string, string>>, links: readonly number[]): NodeStatus {
  return {
    ...{ node: { name: "a1" }, events: [] },
    services: Object.entries(owners).map(([name, owner]) => ({ name, owner, failures: [] })),
    peers: [{ name: "a2", state: "alive", links: links.map((link) => ({ link, rtt_ms: 1 })) }],
  } as unknown as NodeStatus
}

test("[H21] the series of a service and a link end when a live change removes them", () => {
  const counters = new Counters()
  counters.see(statusOf({ web: "a1", db: "a1" }, [1, 2]))
  counters.see(statusOf({ web: "a2", db: "a2" }, [1, 2]))
  counters.see(statusOf({ web: "a2" }, [1]))
  expect([...counters.takeovers.values()]).toEqual([{ service: "web", cause: "other", count: 1 }])
  expect([...counters.roundTrips.values()]).toMatchObject([{ peer: "a2", link: 1, count: 3 }])
})
