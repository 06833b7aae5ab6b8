/** SPEC W6: which witness object is trusted. */
import { describe, expect, test } from "vitest"
import { acceptUnknown, adoptPin, endWait, isTrusted } from "../../../../node-agent/core/quorum/pin.ts"
import { noteWatch } from "../../../../node-agent/core/quorum/watch.ts"
import { epoch, millis, siteId } from "../../../../protocol/units.ts"
import { type LeaseSummary, quorumLease } from "../../../../protocol/witness/lease.ts"
import type { Reply } from "../../../../protocol/witness/summaries.ts"
import { configOf } from "../../../support/layouts.ts"
import { at, nodeInView, pendingOf, startedNode, stepAt, type TestNode } from "../node-builder.ts"

const config = configOf("1x2")
const [pinned, other] = ["a".repeat(32), "b".repeat(32)]
const name = quorumLease(siteId("north"))

const lease = (of: number, seq: number): LeaseSummary => {
  return { name, holder: undefined, epoch: epoch(of), seq, ttl: millis(10_000), releasedEpoch: epoch(0) }
}

function reply(node: TestNode, witness: string, leases: readonly LeaseSummary[] = [], counter = 1): Reply {
  const { name: cluster } = node.config
  const id = { node: node.self.id, incarnation: node.incarnation, counter }
  return { ...id, cluster, witness, leases, answers: [], interval: millis(2000), quotaPercent: 0 }
}

/** A node that trusts `pinned` and saw (2, 5) at 1000, having sent document 1 at `sentAt`. */
function believing(sentAt = 1100): TestNode {
  const node = nodeInView(config, [1, 2])
  isTrusted(stepAt(node, 1000), reply(node, pinned))
  noteWatch(stepAt(node, 1000), name, lease(2, 5), pinned, lease(2, 5))
  node.witness = {
    ...node.witness,
    sent: new Map([[1, { at: at(sentAt), ring: undefined, waited: false, memo: undefined, events: [] }]]),
  }
  return node
}

test("[W6] the first object met is pinned, stored, and sent to the members", () => {
  const node = nodeInView(config, [1, 2])
  expect(isTrusted(stepAt(node, 1000), reply(node, pinned))).toBe(true)
  expect(node.witness.pin).toBe(pinned)
  expect(node.durable.state.witness?.incarnation).toBe(pinned)
  expect(pendingOf(node)).toEqual([{ kind: "pin", witness: pinned }])
})

describe("[W6] first contact is for a membership that has quorum alone, and may use it", () => {
  test.each([
    { what: "half of the site", node: () => nodeInView(config, [1]), now: 1000 },
    { what: "no ring lease", node: () => nodeInView(config, [1, 2]), now: 1400 },
    { what: "not yet active", node: () => nodeInView(config, [1, 2], { activateAt: at(1300) }), now: 1200 },
  ])("$what: not pinned, no alert is raised, an operator may accept it", ({ node: make, now }) => {
    const node = make()
    const step = stepAt(node, now)
    expect(isTrusted(step, reply(node, pinned))).toBe(false)
    expect(isTrusted(step, reply(node, pinned))).toBe(false)
    expect(node.witness).toMatchObject({ pin: undefined, quarantine: undefined, reason: "first-contact" })
    expect(node.unsent).toEqual([])
    expect(pendingOf(node)).toEqual([])
    expect(acceptUnknown(stepAt(node, now + 1000))).toBe(true)
    expect(node.witness).toMatchObject({ pin: pinned, believeFrom: now + (10_000 * 1.001) / 0.999 })
  })

  test("a member that has the pin sends it to half of the site", () => {
    const node = nodeInView(config, [1])
    isTrusted(stepAt(node, 1000), reply(node, other))
    adoptPin(stepAt(node, 1000), pinned)
    expect(isTrusted(stepAt(node, 1100), reply(node, pinned))).toBe(true)
    expect(isTrusted(stepAt(node, 1100), reply(node, other))).toBe(false)
  })
})

test("[W6] a node that lost its record trusts none until a member sends it the pin", () => {
  const node = startedNode(config, 1, "lost")
  expect(isTrusted(stepAt(node, 1000), reply(node, pinned))).toBe(false)
  expect(node.witness.quarantine).toBe("no-pin")
  adoptPin(stepAt(node, 1100), pinned)
  expect(isTrusted(stepAt(node, 1200), reply(node, pinned))).toBe(true)
  expect(isTrusted(stepAt(node, 1300), reply(node, other))).toBe(false)
})

test("[W6] a pin is not changed by what a member sends", () => {
  const node = believing()
  adoptPin(stepAt(node, 1200), other)
  expect(node.witness.pin).toBe(pinned)
})

test("[W6] another object is quarantined, reported once, and forgotten when the true one answers again", () => {
  const node = believing()
  const step = stepAt(node, 1200)
  expect(isTrusted(step, reply(node, other))).toBe(false)
  expect(isTrusted(step, reply(node, other))).toBe(false)
  expect(
    step.effects.filter((each) => each.kind === "log" && each.event === "witness-quarantined"),
  ).toHaveLength(1)
  expect(isTrusted(step, reply(node, pinned, [lease(2, 6)]))).toBe(true)
})

describe("set back", () => {
  test.each([
    { what: "the same tag", tag: [2, 5], sentAt: 1100, ok: true },
    { what: "a higher one", tag: [2, 6], sentAt: 1100, ok: true },
    { what: "a lower seq, asked before the higher was seen: overtaken", tag: [2, 4], sentAt: 999, ok: true },
    { what: "a lower seq, asked after it", tag: [2, 4], sentAt: 1100, ok: false },
    { what: "a lower epoch, asked after it", tag: [1, 9], sentAt: 1100, ok: false },
  ] as const)("[W6] $what: trusted is $ok", ({ tag: [of, seq], sentAt, ok }) => {
    const node = believing(sentAt)
    expect(isTrusted(stepAt(node, 1200), reply(node, pinned, [lease(of, seq)]))).toBe(ok)
  })

  test("[W6] the tag that was seen, now with another holder: not trusted, whenever it was asked", () => {
    const node = believing(999)
    const forked = { ...lease(2, 5), holder: { kind: "site", site: siteId("south") } as const }
    expect(isTrusted(stepAt(node, 1200), reply(node, pinned, [forked]))).toBe(false)
    expect(node.witness.quarantine).toBe(`set-back:${name}`)
  })

  test("[W6] an answer from another object in between does not end the quarantine", () => {
    const node = believing()
    isTrusted(stepAt(node, 1200), reply(node, pinned, [lease(2, 4)]))
    isTrusted(stepAt(node, 1300), reply(node, other))
    expect(isTrusted(stepAt(node, 1400), reply(node, pinned, [lease(2, 9)]))).toBe(false)
    expect(node.witness.unknownWitness).toBe(pinned)
  })

  test("[W6] the record makes a restarted agent wait, even if an earlier wait is over", () => {
    const node = believing()
    node.witness = { ...node.witness, believeFrom: at(1000) }
    isTrusted(stepAt(node, 1200), reply(node, pinned, [lease(2, 4)]))
    endWait(stepAt(node, 1300))
    expect(node.durable.state.witness?.waits).toBe(true)
  })

  test("[W6] it stays quarantined, whatever it says later, until an operator accepts it", () => {
    const node = believing()
    isTrusted(stepAt(node, 1200), reply(node, pinned, [lease(1, 1)]))
    expect(isTrusted(stepAt(node, 1300), reply(node, pinned, [lease(9, 9)]))).toBe(false)
    expect(acceptUnknown(stepAt(node, 1400))).toBe(true)
    expect(isTrusted(stepAt(node, 1500), reply(node, pinned, [lease(1, 2)]))).toBe(true)
  })
})

test("[W6] an accepted object is not claimed from before TTL' has passed since it was first seen", () => {
  const node = believing()
  expect(acceptUnknown(stepAt(node, 1100))).toBe(false)
  isTrusted(stepAt(node, 1200), reply(node, other))
  expect(acceptUnknown(stepAt(node, 3000))).toBe(true)
  expect(node.witness).toMatchObject({ pin: other, believeFrom: 1200 + (10_000 * 1.001) / 0.999 })
})
