/**
 * Derived values are kept until a part of the state is replaced or an instant is reached. Work that is due at
 * that instant is not late because of it.
 */
import { describe, expect, test, vi } from "vitest"
import { coordinate, nextCoordination } from "../../../../node-agent/core/coordinator.ts"
import type { View } from "../../../../node-agent/core/quorum/state.ts"
import type { ServiceRecord } from "../../../../node-agent/core/replicated/state.ts"
import { type Derived, memoized } from "../../../../node-agent/core/step/derived.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { epoch, incarnation, nodeId } from "../../../../protocol/units.ts"
import { service } from "../../../support/config-builder.ts"
import { configOf, selfLease } from "../../../support/layouts.ts"
import { at, main, nodeInView, pendingOf, stepAt, type TestNode, ticketOf } from "../node-builder.ts"

describe("a derivation", () => {
  function counted(until?: number) {
    const calls: number[] = []
    const derive = ({ wall }: TestNode, now: number): Derived<string> => {
      calls.push(now)
      return { value: `${wall} at ${now}`, until: until === undefined ? undefined : at(until) }
    }
    return { calls, look: memoized({ parts: ({ wall, ordered }: TestNode) => [wall, ordered], derive }) }
  }

  test("is computed once while its parts are the same, whatever else is replaced", () => {
    const node = nodeInView(configOf("1x3"), [1, 2, 3])
    const { calls, look } = counted()
    const first = look(node, at(1000))
    node.tickets = new Map(node.tickets)
    expect(look(node, at(9_000_000))).toBe(first)
    expect(calls).toEqual([1000])
  })

  test("is computed again when a part is replaced, even by an equal one, or when `now` is outside its time", () => {
    const node = nodeInView(configOf("1x3"), [1, 2, 3])
    const { calls, look } = counted(2000)
    for (const now of [1000, 1999.9, 2000]) look(node, at(now))
    node.ordered = { ...node.ordered }
    look(node, at(2001))
    look(node, at(1500))
    expect(calls).toEqual([1000, 2000, 2001, 1500])
  })

  test("is kept for each node on its own", () => {
    const { calls, look } = counted()
    look(nodeInView(configOf("1x3"), [1]), at(1000))
    look(nodeInView(configOf("1x3"), [1]), at(1000))
    expect(calls).toHaveLength(2)
  })
})

interface Situation {
  readonly config?: ClusterConfig
  readonly members?: readonly number[]
  readonly record?: Partial<ServiceRecord>
  readonly view?: Partial<View>
}

/** A coordinator whose lease does not end. */
function coordinator({ config = configOf("1x3"), members = [1, 2, 3], record, view }: Situation): TestNode {
  const node = nodeInView(config, members, view)
  node.ordered = {
    ...node.ordered,
    services: node.ordered.services.map((each) => ({ ...each, ...record })),
  }
  if (node.ring !== undefined) node.ring = { ...node.ring, lease: at(1e9) }
  return node
}

const owned = (owner: number, mandate = 0) => ({
  owner: nodeId(owner),
  incarnation: incarnation(1),
  epoch: `${mandate}.0.7.3`,
  revoked: false,
})

const kinds = (node: TestNode) =>
  pendingOf(node).map((message) => (message as { readonly kind: string }).kind)

/** Runs the coordinator several times and returns what it orders, before `instant` and at it. */
function ordersAt(
  node: TestNode,
  instant: number,
): { readonly before: readonly string[]; readonly due: readonly string[] } {
  for (const now of [1200, 1300, instant - 60, instant - 1, instant - 0.001])
    if (now >= 1200) coordinate(stepAt(node, now))
  expect(nextCoordination(node)).toBe(instant)
  const before = kinds(node)
  coordinate(stepAt(node, instant))
  return { before, due: kinds(node) }
}

describe("[Q5] on time, although no part was replaced since the last run", () => {
  test("[S2] [S4] a service is assigned when the fencing of its old owner is complete", () => {
    const node = coordinator({ members: [1, 2], record: { assignment: owned(3) } })
    coordinate(stepAt(node, 1001))
    const due = node.view?.lookAgain
    if (due === undefined) throw new Error("the coordinator waits for no fencing")
    expect(due).toBeGreaterThan(1020)
    coordinate(stepAt(node, due - 0.001))
    expect(nextCoordination(node)).toBe(due)
    expect(kinds(node)).toEqual([])
    coordinate(stepAt(node, due))
    expect(kinds(node)).toEqual(["assign"])
  })

  test("[S10] failures are forgotten at the age that the configuration names", () => {
    const config = configOf("1x3", { service: [service("ledger", { ...selfLease, failure_timeout_s: 3 })] })
    const node = coordinator({
      config,
      record: { assignment: owned(1), failures: [{ node: nodeId(2), count: 1 }] },
    })
    expect(ordersAt(node, 4200)).toEqual({ before: [], due: ["forget"] })
  })

  test("[S19] a service moves back to a better node that has been able to run it for `failback_after_s`", () => {
    const config = configOf("1x3", { service: [service("ledger", { ...selfLease, failback_after_s: 5 })] })
    const node = coordinator({ config, record: { assignment: owned(2) } })
    expect(ordersAt(node, 6200)).toEqual({ before: [], due: ["revoke"] })
  })

  test("[S2] [M1] nothing is assigned from the instant at which the ticket expires", () => {
    const config = configOf("2x2")
    const assignedAt = (now: number) => {
      const node = coordinator({ config, members: [1, 2] })
      const until = at(5000)
      const votes = new Map(
        ["north", "south"].map((voter) => [voter, { epoch: epoch(3), until, own: true }] as const),
      )
      const ticket = {
        ...ticketOf(node),
        epoch: epoch(3),
        gainedAt: at(1100),
        releasedEpoch: epoch(2),
        votes,
      }
      node.tickets = new Map([[main, { ...ticket, nextClaim: at(1e9) }]])
      // An operator's stop keeps the service from being assigned until `now`, when it is taken back.
      const [record] = node.ordered.services
      if (record === undefined) throw new Error("no service")
      const stopped = { ...node.ordered, services: [{ ...record, wanted: "stopped" as const }] }
      const running = node.ordered
      node.ordered = stopped
      coordinate(stepAt(node, 1200))
      node.ordered = running
      coordinate(stepAt(node, now))
      return kinds(node)
    }
    expect(assignedAt(4999)).toContain("assign")
    expect(assignedAt(5000)).not.toContain("assign")
  })
})

test("a health sample does not make the coordinator place its services again", () => {
  const config = configOf("1x3")
  const node = nodeInView({ ...config, services: [...config.services] }, [1, 2, 3])
  const passes = vi.spyOn(node.config.services, "map")
  const passesAfter = (change: Partial<TestNode["health"]>): number => {
    node.health = { ...node.health, ...change }
    node.peers = new Map(node.peers)
    passes.mockClear()
    coordinate(stepAt(node, 1100))
    return passes.mock.calls.length
  }
  // The first steps assign the service.
  for (let step = 0; step < 3; step += 1) passesAfter({})
  expect(passesAfter({ cpuLoadPercent: 77 })).toBe(0)
  expect(passesAfter({ disk: "failing" })).toBeGreaterThan(0)
})
