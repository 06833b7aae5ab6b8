/** SPEC S10, S23: what stops a node from running a service, and how long it backs off after a failure. */
import { describe, expect, test } from "vitest"
import { step } from "../../../../node-agent/core/node.ts"
import type { Message } from "../../../../node-agent/core/replicated/messages.ts"
import { nextObstacleCheck } from "../../../../node-agent/core/service/ability.ts"
import { reconcileActivations } from "../../../../node-agent/core/service/activations.ts"
import { notePhase } from "../../../../node-agent/core/service/phases.ts"
import type { NodeEvent } from "../../../../node-agent/core/step/events.ts"
import type { Obstacle } from "../../../../node-agent/core/step/obstacle.ts"
import { incarnation, nodeId, serviceName } from "../../../../protocol/units.ts"
import { resource, service } from "../../../support/config-builder.ts"
import { configOf, selfLease } from "../../../support/layouts.ts"
import { at, nodeInView, pendingOf, stepAt, type TestNode } from "../node-builder.ts"
import { failures, phase, placed } from "./placement-situation.ts"

const ledger = serviceName("ledger")
const unplugged: Obstacle = { cause: "no-carrier", detail: "eth1 has no carrier" }

const tell = (node: TestNode, now: number, event: NodeEvent) => step(node, event, at(now))
const tick = (node: TestNode, now: number) => tell(node, now, { kind: "deadline-reached" })
const kinds = (node: TestNode) => node.recent.map(({ kind }) => kind)

/** The service is assigned to node 1, which starts it. */
function starting(): { readonly node: TestNode; readonly operation: number } {
  const node = nodeInView(configOf("1x3"), [1, 2, 3], { coordinator: nodeId(2) })
  const found = [{ service: ledger, state: "stopped", epoch: undefined, reason: undefined }] as const
  tell(node, 1010, { kind: "control-connected", found })
  const assignment = { owner: nodeId(1), incarnation: incarnation(1), epoch: "0.0.7.3", revoked: false }
  const services = node.ordered.services.map((record) => ({ ...record, assignment }))
  node.ordered = { ...node.ordered, services }
  reconcileActivations(stepAt(node, 1015))
  tick(node, 1020)
  return { node, operation: operationOf(node) }
}

function operationOf(node: TestNode): number {
  const activation = node.activations.get(ledger)
  return activation !== undefined && "operation" in activation ? activation.operation : -1
}

/** A start that an obstacle prevented, and its stop. */
function unable(obstacle = unplugged): TestNode {
  const { node, operation } = starting()
  const reason = obstacle.detail
  tell(node, 1030, { kind: "service-start-failed", service: ledger, operation, reason, obstacle })
  tell(node, 1040, { kind: "service-stopped", service: ledger, operation: operationOf(node) })
  return node
}

const lookedAt = (obstacle?: Obstacle): NodeEvent => ({
  kind: "service-looked-at",
  service: ledger,
  obstacle,
})
const looksAt = (node: TestNode, now: number) =>
  tick(node, now).filter(({ kind }) => kind === "look-at-service").length

describe("a node that an obstacle keeps from running a service", () => {
  test("[S23] reports that it is unable, and no failure", () => {
    const node = unable()
    expect(pendingOf(node).at(-1)).toMatchObject({
      ...{ kind: "phase", phase: "stopped", epoch: "0.0.7.3", failed: false },
      ...{ cause: "no-carrier", detail: "eth1 has no carrier", reason: "nobody to start it" },
    })
    expect(kinds(node)).toEqual(["service-unable"])
  })

  test("[R16] the report fits into one message, whatever the obstacle is called", () => {
    const node = unable({ cause: "address-in-use", detail: "ü".repeat(600) })
    const report = pendingOf(node).at(-1)
    expect(report).toMatchObject({ detail: expect.stringMatching(/^ü{10,}$/) })
    expect(node.recent.at(-1)?.detail.length).toBe(512)
  })

  test("[S23] does so as well if the obstacle stopped a running service", () => {
    const { node, operation } = starting()
    tell(node, 1030, { kind: "service-started", service: ledger, operation })
    const died = { kind: "service-died", service: ledger, resource: "address", reason: "gone" } as const
    tell(node, 1040, { ...died, obstacle: unplugged })
    tell(node, 1050, { kind: "service-stopped", service: ledger, operation: operationOf(node) })
    expect(pendingOf(node).at(-1)).toMatchObject({ phase: "stopped", failed: false, cause: "no-carrier" })
  })

  test("[S23] looks again after 1 s, then after waits that double to 10 s", () => {
    const node = unable()
    expect(nextObstacleCheck(node)).toBe(2030)
    expect(looksAt(node, 2029)).toBe(0)
    let now = 2030
    for (const wait of [2_000, 4_000, 8_000, 10_000, 10_000]) {
      expect(looksAt(node, now)).toBe(1)
      expect(looksAt(node, now)).toBe(0)
      tell(node, now, lookedAt(unplugged))
      expect(nextObstacleCheck(node)).toBe(now + wait)
      now += wait
    }
    expect(kinds(node).filter((kind) => kind === "service-unable")).toHaveLength(1)
  })

  test("[S23] reports that it is eligible once the obstacle is gone", () => {
    const node = unable()
    // All members have received the report.
    notePhase(stepAt(node, 1050), nodeId(1), pendingOf(node).at(-1) as Message & { readonly kind: "phase" })
    tell(node, 1060, lookedAt())
    expect(pendingOf(node).at(-1)).toMatchObject({ phase: "stopped" })
    expect(pendingOf(node).at(-1)).not.toMatchObject({ cause: "no-carrier" })
    expect(kinds(node)).toEqual(["service-unable", "service-able"])
    expect(nextObstacleCheck(node)).toBeUndefined()
  })

  test("[S23] is eligible although another node has the virtual IP, if that node runs the service", () => {
    const inUse: Obstacle = { cause: "address-in-use", detail: "duplicate address" }
    const node = unable()
    tell(node, 2030, lookedAt(inUse))
    expect(node.obstacles.get(ledger), "nobody runs the service").toMatchObject({ isGone: false })
    const assignment = { owner: nodeId(2), incarnation: incarnation(1), epoch: "0.0.7.9", revoked: false }
    const services = node.ordered.services.map((record) => ({ ...record, assignment }))
    node.ordered = { ...node.ordered, services }
    tell(node, 4030, lookedAt(inUse))
    expect(node.obstacles.get(ledger)).toMatchObject({ isGone: true })
  })

  test("[S23] does not look while there is no control process", () => {
    const node = unable()
    tell(node, 1100, { kind: "control-lost" })
    expect(looksAt(node, 5000)).toBe(0)
    expect(nextObstacleCheck(node)).toBeUndefined()
  })

  test("[S23] a start that ended with the control process is no failure", () => {
    const { node, operation } = starting()
    const obstacle = { cause: "no-control", detail: "the control process ended" } as const
    tell(node, 1030, { kind: "service-start-failed", service: ledger, operation, reason: "away", obstacle })
    expect(node.activations.get(ledger)?.failure).toBeUndefined()
    expect(nextObstacleCheck(node)).toBeUndefined()
  })

  test("[S23] is passed over, and named if no other node is able", () => {
    const reported = {
      phase: "stopped",
      epoch: undefined,
      reason: "",
      cause: "no-carrier",
      detail: "eth1 down",
    } as const
    const phases = (...ids: readonly number[]) => ({
      phases: new Map([
        ...phase({}).phases,
        ...ids.map((id) => [nodeId(id), new Map([[ledger, reported]])] as const),
      ]),
    })
    expect(placed({ view: phases(1) })).toBe("assign 2")
    expect(placed({ view: phases(1, 2) })).toBe(
      "nowhere: no node able to run it: n1 is unable: eth1 down, n2 is unable: eth1 down, n3 is offline",
    )
  })
})

describe("after a failure", () => {
  const config = configOf("1x3", {
    service: [service("ledger", { ...selfLease, resource: [resource("one", { restart_limit: 2 })] })],
  })

  /** When node 2 may be tried again after that many failures, the last one at 1100. */
  function pause(count: number, found?: string): number {
    const node = nodeInView(config, [1, 2, 3])
    const record = { failures: [{ node: nodeId(2), count }] }
    const services = node.ordered.services.map((each) => ({ ...each, ...record }))
    node.ordered = { ...node.ordered, services }
    const message = {
      kind: "phase",
      service: ledger,
      phase: "stopped",
      epoch: "0.0.7.3",
      reason: "",
    } as const
    notePhase(stepAt(node, 1100), nodeId(2), { ...message, failed: true, resource: found })
    return (node.pauses.get(ledger)?.get(nodeId(2)) ?? 1100) - 1100
  }

  test("[S10] a node is left alone for 5 s, doubling to 5 min", () => {
    expect([1, 2, 3, 7, 20].map((count) => pause(count))).toEqual([5_000, 10_000, 20_000, 300_000, 300_000])
  })

  test("[S10] a service that a monitor found failed may be restarted immediately, as often as its limit says", () => {
    expect([1, 2, 3].map((count) => pause(count, "one"))).toEqual([0, 0, 20_000])
    expect([1, 2].map((count) => pause(count, "other"))).toEqual([0, 10_000])
  })

  test("[S10] the next node is tried immediately, and then the service waits", () => {
    const until =
      (...ends: readonly number[]) =>
      (node: TestNode) => {
        node.pauses = new Map([[ledger, new Map(ends.map((end, index) => [nodeId(index + 1), at(end)]))]])
      }
    expect(placed({ record: failures(1, 0), change: until(6000) })).toBe("assign 2")
    expect(placed({ record: failures(1, 1), change: until(6000, 6200) })).toBe(
      "nowhere: no node able to run it: n1 failed once and is tried again in 5 s, " +
        "n2 failed once and is tried again in 5 s, n3 is offline",
    )
    expect(placed({ record: failures(1, 1), change: until(6000, 6200), now: 6000 })).toBe("assign 1")
    // An operator cleaned up.
    expect(placed({ record: failures(), change: until(6000, 6200) })).toBe("assign 1")
  })
})
