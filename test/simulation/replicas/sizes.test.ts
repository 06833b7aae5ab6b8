/** What is said about replicas has to fit into memos and datagrams, also in large clusters. */
import { expect, test } from "vitest"
import { fits } from "../../../node-agent/core/link/site-messages.ts"
import { shortened } from "../../../node-agent/core/service/replicas/other-sites.ts"
import { update } from "../../../node-agent/core/service/replicas/state.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { epoch, nodeId, serviceName, siteId } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { isActive, ledger, setAt, settled, started } from "./setup.ts"

const forks = [1, 2, 3].map((each) => [`0.0.0.100000${each}`, 5e12] as const)
const ids = (count: number) => Array.from({ length: count }, (_, index) => nodeId(index + 1))

function pair() {
  const world = started(calmConfigOf("1x2"))
  return settled(world, () => setAt(world, 1).length === 2, 2_000)
}

test.each([
  ["memo", 180],
  ["report", 260],
])("[RS38] forks that overflow the %s do not block a failover", (_, count) => {
  const world = pair()
  // One set takes the room of many services, which would be slow to simulate.
  const large = { service: serviceName("removed"), forks: ids(count).flatMap(() => forks) }
  for (const node of [world.core(1), world.core(2)]) {
    const inSync = node.ordered.inSync?.flatMap((set) => [set, { ...set, ...large }])
    Object.assign(node, { ordered: { ...node.ordered, inSync } })
  }
  world.powerOff(1)
  expect(world.runUntil(() => isActive(world, 2), 40_000)).toBe(true)
})

test("lags that do not fit into the primary's report are unknown", () => {
  const world = pair()
  const replicas = () => statusOf(world.core(2), world.core(2).steppedAt).services[0]?.replicas ?? []
  expect(replicas()[1]?.behind).toBe(0)
  update(world.core(1), ledger, { behind: ids(50).map((id) => [id, 2 ** 30]) })
  const told = { kind: "details", details: { timeline: 2 } } as const
  world.event(nodeId(1), { kind: "replica-told", service: ledger, told })
  expect(world.runUntil(() => replicas()[0]?.timeline === 2, 2_000)).toBe(true)
  expect(replicas()[1]?.behind).toBeUndefined()
})

test("[RS38] the report of a large site reaches the other sites", () => {
  const [service, number, nodes] = [serviceName("customer-accounts-production"), "12.34.567.1234567", ids(30)]
  const floor = { epoch: number, offset: 5e12 }
  const rules = { voters: "databases:@witness,amsterdam,frankfurt", lineage: `2535673501/${number}` }
  const set = { service, number, nodes, joining: [], floor, forks, data: "1abcdef", history: 18e8, ...rules }
  const report = {
    kind: "replicas",
    site: siteId("amsterdam"),
    service,
    through: epoch(12),
    counts: true,
    set,
    readiness: { kind: "unready", cause: "not-in-sync", reason: "x".repeat(160), nodes },
    ability: { able: nodes, readyFor: number, standings: { epoch: number, promotable: nodes, unusable: [] } },
  } as const
  expect([fits(report), fits(shortened(report))]).toEqual([false, true])
  expect(shortened(report)).toMatchObject({ set, ability: report.ability })
})
