/** SPEC QD3 and QD6: partitions of a Corosync cluster, whose members each claim separately. */
import { expect, test } from "vitest"
import { incarnation, nodeId } from "../../../../protocol/units.ts"
import type { PartitionRank } from "../../../../protocol/witness/lease.ts"
import { submission, TestArbiter, tag, voice, waited } from "./builder.ts"

const plain: PartitionRank = { heuristics: "undefined", tieBreaker: false }
const member = (members: readonly number[], sequence: number, more: Parameters<typeof voice>[2] = {}) =>
  voice(members, sequence, { partition: plain, ...more })
const granted = (answers: readonly (readonly { readonly kind: string }[])[]) =>
  answers.map(([answer]) => answer?.kind)

test("[QD3] every member of the partition gets the lease, and measures it from its own claim", () => {
  const arbiter = new TestArbiter()
  expect(arbiter.claim(1, member([1, 2], 4))).toMatchObject({
    kind: "granted",
    claim: { node: 1, counter: 1 },
  })
  expect(arbiter.claim(2, member([1, 2], 4))).toMatchObject({
    kind: "renewed",
    claim: { node: 2, counter: 2 },
  })
  const again = member([1, 2], 4, { seen: tag(1, 1) })
  expect(arbiter.claim(1, again)).toMatchObject({ kind: "renewed", claim: { node: 1, counter: 3 } })
})

test("[QD3] [W4] a member without the reply to its last renewal raises nothing", () => {
  const arbiter = new TestArbiter()
  arbiter.claim(1, member([1, 2], 4))
  arbiter.claim(2, member([1, 2], 4))
  expect(arbiter.claim(1, member([1, 2], 4))).toMatchObject({
    kind: "repeated",
    claim: { node: 1, counter: 1 },
  })
  expect(arbiter.claim(2, member([1, 2], 4, { seen: tag(1, 1) }))).toMatchObject({ kind: "repeated", seq: 2 })
})

test("[QD3] a new holder starts without the renewals of the previous one", () => {
  const arbiter = new TestArbiter()
  arbiter.claim(1, member([1, 2], 4))
  arbiter.claim(2, member([1, 2], 4))
  expect(arbiter.claim(2, member([2], 8))).toMatchObject({ kind: "granted", epoch: 2 })
  expect(arbiter.claim(1, member([1], 8))).toMatchObject({ kind: "refused", reason: "no-former-member" })
  expect(arbiter.claim(1, member([1, 2], 12))).toMatchObject({ kind: "refused" })
})

test("[QD3] [W11] a rival waits from the last renewal of any member", () => {
  const arbiter = new TestArbiter()
  arbiter.claim(1, member([1, 2], 4))
  arbiter.claim(2, member([1, 2], 4))
  const rival = (seq: number, watched = 1) => {
    const ring = { sequence: 4, representative: nodeId(watched), incarnation: incarnation(1) }
    const claim = { waited: waited(tag(1, seq), 10_021), partition: { ...plain, watched: ring } }
    return arbiter.claim(3, member([3, 4], 4, claim))
  }
  expect(rival(1)).toMatchObject({ kind: "refused", reason: "not-waited" })
  expect(rival(2, 2)).toMatchObject({ kind: "refused", reason: "not-waited" })
  expect(rival(2)).toMatchObject({ kind: "granted", epoch: 2 })
})

test.each([
  { what: "more claiming members", third: [], ranks: [{}, { tieBreaker: true }], winner: "1,2@4" },
  { what: "passed heuristics", third: [3], ranks: [{}, { heuristics: "pass" }], winner: "3,4@4" },
  { what: "heuristics that did not fail", third: [3], ranks: [{ heuristics: "fail" }, {}], winner: "3,4@4" },
  { what: "the tie-breaker", third: [3], ranks: [{}, { tieBreaker: true }], winner: "3,4@4" },
] as const)("[QD6] the witness prefers $what", ({ third, ranks: [first, second], winner }) => {
  const arbiter = new TestArbiter()
  const claims = [
    submission(1, 1, [member([1, 2], 4, { partition: { ...plain, ...first } })]),
    submission(2, 1, [member([1, 2], 4)]),
    submission(4, 1, [member([3, 4], 4, { partition: { ...plain, ...second } })]),
    ...third.map((node) => submission(node, 1, [member([3, 4], 4, { partition: { ...plain, ...second } })])),
  ]
  const answers = arbiter.together(claims)
  expect(arbiter.holder("voice:a")).toBe(winner)
  expect(granted(answers).filter((kind) => kind !== "refused")).toEqual(["granted", "renewed"])
})
