/** SPEC R5, R6: a large site evaluates joins together, and probes no peer that has joined. */
import { describe, expect, test } from "vitest"
import { nextDeadline, step } from "../../../../node-agent/core/node.ts"
import { enterGather, onJoin } from "../../../../node-agent/core/ring/membership.ts"
import { nextPeerWork, tickPeers } from "../../../../node-agent/core/ring/peers.ts"
import type { Gather } from "../../../../node-agent/core/ring/state.ts"
import type { JoinFrame } from "../../../../protocol/frames/frame.ts"
import { incarnation, type NodeId, nodeId } from "../../../../protocol/units.ts"
import { oneSite } from "../../../support/config-builder.ts"
import { configOf } from "../../../support/layouts.ts"
import { at, nodeInView, stepAt, type TestNode } from "../node-builder.ts"

const start = incarnation(1)
const numbers = (count: number): readonly number[] => Array.from({ length: count }, (_, index) => index + 1)

/** Node 1 in a ring with all others, all of which were heard at 2000. */
function nodeOf(count: number, timings = {}): TestNode {
  const node = nodeInView(configOf("1x3", { ...oneSite(count), timings }), numbers(count))
  for (const links of node.links.peers.values()) Object.assign(links, { heard: at(2000), incarnation: start })
  return node
}

/** The join of a node that hears all nodes and proposes `proposal`. */
function joinOf(count: number, proposal: readonly number[] = []): JoinFrame {
  const hears = numbers(count).map((id) => ({ node: nodeId(id), incarnation: start }))
  return {
    ...{ kind: "join", sequence: 7, hears, accuses: [], proposal: proposal.map(nodeId), owner: false },
    configuration: { version: 1, checksum: "00000000", confirmed: false },
  }
}

/** Frames of all senders are numbered in the order of the tests, unless one was overtaken. */
function joined(node: TestNode, from: number, join: JoinFrame, now: number, counter = ++frames): void {
  onJoin(stepAt(node, now), { node: nodeId(from), incarnation: start, counter }, join)
}

let frames = 0

function hear(node: TestNode, from: number, join: JoinFrame, now: number): Gather {
  joined(node, from, join, now)
  return gatherOf(node)
}

function gatherOf(node: TestNode): Gather {
  if (node.membership.kind !== "gather") throw new Error(`it is ${node.membership.kind}`)
  return node.membership
}

const proposed = (node: TestNode): readonly NodeId[] | undefined => gatherOf(node).sent?.proposal

describe("[R6] thirty nodes", () => {
  const count = 30
  const pace = count - 1

  test("joins are evaluated together, one pace after the node's own first join", () => {
    const node = nodeOf(count)
    for (const from of numbers(20).slice(1))
      expect(hear(node, from, joinOf(count), 2000 + from / 10)).toMatchObject({
        lookedAt: 2000.2,
        lookAt: 2000.2 + pace,
      })
    expect(nextDeadline(node)).toBeLessThanOrEqual(2000.2 + pace)
    step(node, { kind: "deadline-reached" }, at(2000.2 + pace))
    expect(gatherOf(node)).toMatchObject({ lookedAt: 2000.2 + pace, lookAt: undefined })
  })

  test("a join that comes later than one pace is evaluated immediately", () => {
    const node = nodeOf(count)
    hear(node, 2, joinOf(count), 2000)
    expect(hear(node, 3, joinOf(count), 2000 + pace).lookedAt).toBe(2000 + pace)
  })

  test("a proposal that only grew is not sent while the node waits for a peer, but afterwards", () => {
    const node = nodeOf(count)
    for (const from of numbers(20).slice(1)) hear(node, from, joinOf(count), 2000)
    const { nextJoin, waitUntil } = gatherOf(node)
    step(node, { kind: "deadline-reached" }, at(2000 + pace))
    expect(gatherOf(node)).toMatchObject({ lookedAt: 2000 + pace, nextJoin })
    expect(proposed(node)).toEqual([1])
    step(node, { kind: "deadline-reached" }, waitUntil)
    expect(gatherOf(node).nextJoin).toBeGreaterThan(nextJoin)
    expect(proposed(node)).toEqual(numbers(20))
  })

  test("an accusation is sent immediately, together with the current proposal", () => {
    const node = nodeOf(count)
    for (const from of numbers(20).slice(1)) hear(node, from, joinOf(count), 2000)
    enterGather(stepAt(node, 2001), "predecessor-silent", nodeId(count))
    expect(proposed(node)).toEqual(numbers(20))
  })

  test("the join of the last expected peer is evaluated immediately, and a repeat of it is not", () => {
    const node = nodeOf(count)
    for (const from of numbers(count - 1).slice(1)) hear(node, from, joinOf(count), 2000)
    expect(proposed(node)).toEqual([1])
    hear(node, count, joinOf(count), 2003)
    expect(proposed(node)).toEqual(numbers(count))
    expect(hear(node, count, joinOf(count), 2004)).toMatchObject({ lookedAt: 2003, lookAt: 2003 + pace })
  })

  test("[R7] a ring that all agree on is formed with the last join", () => {
    const node = nodeOf(count)
    for (const from of numbers(count).slice(1)) hear(node, from, joinOf(count), 2000)
    const whole = joinOf(count, numbers(count))
    for (const from of numbers(count - 1).slice(1)) hear(node, from, whole, 2001)
    expect(node.membership.kind).toBe("gather")
    joined(node, count, whole, 2002)
    expect(node.membership.kind).toBe("commit")
  })

  test("[R7] the end of the wait is one evaluation, and later datagrams are not evaluated one by one", () => {
    const node = nodeOf(count)
    hear(node, 2, joinOf(count), 2000)
    const { waitUntil } = gatherOf(node)
    step(node, { kind: "deadline-reached" }, waitUntil)
    expect(gatherOf(node).lookedAt).toBe(waitUntil)
    step(node, { kind: "deadline-reached" }, at(waitUntil + 1))
    expect(gatherOf(node).lookedAt).toBe(waitUntil)
  })

  test("the join after which all nodes hear each other is evaluated immediately", () => {
    const node = nodeOf(count)
    const deaf = { ...joinOf(count), hears: [{ node: nodeId(1), incarnation: start }] }
    for (const from of numbers(count).slice(1)) hear(node, from, deaf, 2000)
    for (const from of numbers(count - 1).slice(1)) hear(node, from, joinOf(count), 2001)
    expect(proposed(node)).toEqual([1])
    hear(node, count, joinOf(count), 2002)
    expect(proposed(node)).toEqual(numbers(count))
  })

  test("the node does not wait for a peer that a member accuses", () => {
    const node = nodeOf(count)
    hear(node, 2, { ...joinOf(count), accuses: [nodeId(count)] }, 2000)
    for (const from of numbers(count - 2).slice(2)) hear(node, from, joinOf(count), 2001)
    expect(proposed(node)).toEqual([1])
    hear(node, count - 1, joinOf(count), 2002)
    expect(proposed(node)).toEqual(numbers(count - 1))
  })

  test("joins are repeated every 145 ms and kept for four repeats", () => {
    // The back-off begins only after a lease.
    const node = nodeOf(count, { lease_ms: 800 })
    expect(hear(node, 2, joinOf(count), 2000).nextJoin).toBe(2145)
    hear(node, 3, joinOf(count), 2000 + 580)
    expect(gatherOf(node).joins.size).toBe(2)
    step(node, { kind: "deadline-reached" }, at(2000 + 580 + 145))
    expect([...gatherOf(node).joins.keys()]).toEqual([3])
  })

  test("[R20] after a lease the repeats slow down, and a join from before that is still dropped", () => {
    const node = nodeOf(count)
    hear(node, 2, joinOf(count), 2000)
    const now = 2000 + node.config.timings.lease + 2 * 145
    step(node, { kind: "deadline-reached" }, at(now))
    expect(gatherOf(node).nextJoin).toBe(now + 2 * 145)
    expect(gatherOf(node).joins.size).toBe(0)
  })

  test("[R5] peers that have joined are not probed, and others only after the wait, every 580 ms at most", () => {
    const node = nodeOf(count)
    const { waitUntil } = hear(node, 2, joinOf(count), 2000)
    tickPeers(stepAt(node, 2000))
    expect(node.peers.get(nodeId(2))).toMatchObject({ probe: 0, nextProbe: 2580 })
    expect(node.peers.get(nodeId(3))).toMatchObject({ probe: 0, nextProbe: waitUntil })
    tickPeers(stepAt(node, waitUntil))
    expect(node.peers.get(nodeId(2))).toMatchObject({ probe: 0, nextProbe: 2580 })
    expect(node.peers.get(nodeId(3))).toMatchObject({ probe: 1, nextProbe: waitUntil + 580 })
    expect(nextPeerWork(node)).toBeGreaterThan(waitUntil)
  })

  test("a member is treated as heard for one turn of the links' probes, and other peers for three probes", () => {
    const node = nodeInView(configOf("1x3", oneSite(count)), numbers(28))
    const [current, probes] = [29 * 200 * 1.5, 3 * 580]
    for (const [id, heard] of [
      [27, 9000 - current],
      [28, 9000 - current - 1],
      [29, 9000 - probes],
      [30, 9000 - probes - 1],
    ] as const)
      Object.assign(node.links.peers.get(nodeId(id)) ?? {}, { heard: at(heard), incarnation: start })
    enterGather(stepAt(node, 9000), "token-lost", undefined)
    expect(gatherOf(node).sent?.hears.map((each) => each.node)).toEqual([27, 29, 1])
  })
})

test("[R6] a join that a later one overtook is dropped, but not if it comes from a later start", () => {
  const node = nodeOf(3)
  joined(node, 2, joinOf(3, [1, 2, 3]), 2000, 9)
  joined(node, 2, joinOf(3, [2]), 2001, 8)
  expect(gatherOf(node).joins.get(nodeId(2))).toMatchObject({ counter: 9, proposal: [1, 2, 3] })
  const later = { node: nodeId(2), incarnation: incarnation(2), counter: 1 }
  onJoin(stepAt(node, 2002), later, joinOf(3, [2]))
  expect(gatherOf(node).joins.get(nodeId(2))).toMatchObject({ counter: 1, proposal: [2] })
})

test("[R6] five nodes evaluate joins together, and four nodes evaluate each join when it comes", () => {
  expect(hear(nodeOf(5), 2, joinOf(5), 2000).lookAt).toBe(2004)
  expect(hear(nodeOf(4), 2, joinOf(4), 2000).lookAt).toBeUndefined()
})

describe("[R6] four nodes", () => {
  const count = 4

  test("each join is evaluated when it comes, and repeated after `retransmit_ms`", () => {
    const node = nodeOf(count)
    for (const from of numbers(count - 1).slice(1)) {
      expect(hear(node, from, joinOf(count), 2000 + from)).toMatchObject({
        lookedAt: 2000 + from,
        lookAt: undefined,
      })
      expect(proposed(node)).toEqual(numbers(from))
    }
    expect(gatherOf(node).nextJoin).toBe(2000 + count - 1 + node.config.timings.retransmit)
  })

  test("[R5] peers that have joined are probed like others", () => {
    const node = nodeOf(count)
    hear(node, 2, joinOf(count), 2000)
    tickPeers(stepAt(node, 2000))
    expect(node.peers.get(nodeId(2))).toMatchObject({ probe: 1, nextProbe: 2200 })
  })
})

test("[R5] a ring of 28 of thirty nodes probes the other two as often as a small site", () => {
  const node = nodeInView(configOf("1x3", oneSite(30)), numbers(28))
  tickPeers(stepAt(node, 2000))
  expect(node.peers.get(nodeId(29))).toMatchObject({ probe: 1, nextProbe: 2200 })
  expect(node.peers.get(nodeId(28))).toMatchObject({ probe: 0 })
})
