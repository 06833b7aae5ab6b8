/** SPEC QD: what one node answers to corosync, and what it posts. */
import { describe, expect, test } from "vitest"
import { type Partition, roleOf } from "../../../../node-agent/qnetd/vote/partition.ts"
import {
  nextDeadline,
  startVote,
  step,
  type VoteEffect,
  type VoteEvent,
  type VoteState,
} from "../../../../node-agent/qnetd/vote/vote.ts"
import {
  epoch,
  type Instant,
  incarnation,
  instant,
  millis,
  nodeId,
  siteId,
} from "../../../../protocol/units.ts"
import type { LeaseAnswer, LeaseSummary } from "../../../../protocol/witness/lease.ts"
import { encodeSummary, parseSummary, type Reply } from "../../../../protocol/witness/summaries.ts"

const nodes = (count: number): readonly number[] => Array.from({ length: count }, (_, index) => index + 1)

const partition = (members: readonly number[], configured: number, sequence = 8): Partition => ({
  cluster: "pve",
  node: 1,
  ring: { node: members[0] ?? 1, sequence: BigInt(sequence) },
  members,
  configured: nodes(configured),
  algorithm: "ffsplit",
  tieBreaker: { kind: "lowest" },
  heuristics: "undefined",
})

class OneNode {
  state: VoteState
  now: Instant = instant(1_000_000)
  readonly votes: string[] = []
  posts: Extract<VoteEffect, { kind: "post-summary" }>[] = []

  constructor(unheard = 16_000) {
    const configuration = { version: 1, checksum: "" }
    const ids = { cluster: "pve", site: siteId("main"), node: nodeId(1), incarnation: incarnation(1) }
    const others = { witness: "object-1", configuration, rho: 0.001, unheard: millis(unheard) }
    this.state = startVote({ ...ids, ...others }, this.now)
  }

  tell(event: VoteEvent): this {
    const { state, effects } = step(this.state, event, this.now)
    this.state = state
    for (const effect of effects) {
      if (effect.kind === "answer") this.votes.push(effect.vote)
      else this.posts.push(effect)
    }
    return this
  }

  report(reported: Partition): this {
    return this.tell({ kind: "partition-reported", partition: reported })
  }

  /** Time passes, and the node wakes whenever it asked for it. */
  pass(duration: number): this {
    const end = instant(this.now + duration)
    for (
      let due = nextDeadline(this.state);
      due !== undefined && due <= end;
      due = nextDeadline(this.state)
    ) {
      this.now = instant(Math.max(due, this.now))
      this.tell({ kind: "deadline-reached" })
    }
    this.now = end
    return this
  }

  /** The witness answers the newest post. */
  reply(answers: readonly LeaseAnswer[], more: Partial<Reply> = {}): this {
    const post = this.posts.at(-1)
    if (post === undefined) throw new Error("nothing was posted")
    const { cluster, node, counter } = post.summary
    const ids = { cluster, node, counter, incarnation: incarnation(1), witness: "object-1" }
    const rest = { leases: [], answers, interval: millis(2_000), quotaPercent: 1 }
    return this.tell({ kind: "witness-replied", post: post.post, reply: { ...ids, ...rest, ...more } })
  }

  grant(counter = this.posts.at(-1)?.post ?? 0): this {
    const claim = { node: nodeId(1), incarnation: incarnation(1), counter }
    const tag = { epoch: epoch(1), seq: 1, ttl: millis(45_000) }
    return this.reply([{ kind: "granted", name: "voice:main", ...tag, claim, memo: undefined }])
  }
}

const lease = (more: Partial<LeaseSummary>): LeaseSummary => ({
  name: "voice:main",
  epoch: epoch(3),
  seq: 9,
  ttl: millis(45_000),
  releasedEpoch: epoch(0),
  holder: undefined,
  ...more,
})

describe("[QD2] the witness decides only where the vote does", () => {
  test.each([
    { algorithm: "ffsplit", standings: ["rival", "majority"] },
    { algorithm: "ffsplit", standings: ["minority", "majority", "majority"] },
    { algorithm: "ffsplit", standings: ["minority", "rival", "majority", "majority"] },
    { algorithm: "ffsplit", standings: ["minority", "minority", "majority", "majority", "majority"] },
    { algorithm: "lms", standings: ["rival", "rival", "majority"] },
    { algorithm: "2nodelms", standings: ["rival", "majority"] },
  ] as const)("$algorithm, $standings", ({ algorithm, standings }) => {
    const found = standings.map((_, index) =>
      roleOf({ ...partition(nodes(index + 1), standings.length), algorithm }),
    )
    expect(found).toEqual(standings)
  })

  test("corosync has its answer before the witness is asked", () => {
    expect(new OneNode().report(partition([1, 2], 2)).votes).toEqual(["ack"])
    expect(new OneNode().report(partition([1], 4)).votes).toEqual(["nack"])
  })
})

test("[QD4] the vote ends with the lease, less the time that corosync may count it", () => {
  const node = new OneNode().report(partition([1], 2))
  const asked = node.now
  node.pass(300).grant().pass(2_000)
  expect(node.votes).toEqual(["ack"])
  node.pass(45_000 - 16_000 - 2_300 - 1)
  expect(node.votes).toEqual(["ack"])
  node.pass(1)
  expect(node.votes).toEqual(["ack", "nack"])
  expect(node.now - asked).toBe(29_000)
})

test("[QD3] an answer that names an earlier claim is measured from that claim", () => {
  const node = new OneNode().report(partition([1], 2))
  const { post } = node.posts[0] ?? { post: 0 }
  const claimed = node.posts.at(-1)?.post ?? 0
  expect(claimed).toBeGreaterThan(post - 1)
  const asked = node.now
  node.pass(1_500).grant(claimed)
  expect(node.state.leaseUntil).toBe(asked + 29_000)
})

test("[QD3] a grant for an old ring is ignored", () => {
  const node = new OneNode().report(partition([1], 2))
  const previous = node.posts.at(-1)
  node.report(partition([1], 2, 12))
  const claim = { node: nodeId(1), incarnation: incarnation(1), counter: previous?.post ?? 0 }
  const tag = { epoch: epoch(1), seq: 1, ttl: millis(45_000) }
  node.reply([{ kind: "repeated", name: "voice:main", ...tag, claim, memo: undefined }]).pass(10_000)
  expect(node.votes).toEqual(["nack"])
})

test("[QD5] a node that was cut off says nack before its peer says ack", () => {
  const isolated = new OneNode().report(partition([1], 2)).pass(2_000)
  expect(isolated.votes).toEqual(["nack"])
  const survivor = new OneNode()
    .report(partition([1], 2))
    .grant()
    .pass(2_000)
  expect(survivor.votes).toEqual([])
  expect(survivor.pass(5).votes).toEqual(["ack"])
})

test("[QD6] a node whose partition was not chosen says nack immediately", () => {
  const node = new OneNode().report(partition([1], 2))
  node.reply([{ kind: "refused", name: "voice:main", reason: "lost-arbitration", current: undefined }])
  expect(node.votes).toEqual(["nack"])
})

test("[QD7] a node posts when its ring changes, and repeats a post that failed", () => {
  const node = new OneNode().report(partition([1, 2], 2)).reply([])
  node.posts = []
  expect(node.pass(90_000).posts).toHaveLength(0)
  node.report(partition([1], 2, 12))
  expect(node.posts.at(-1)?.summary.claims).toHaveLength(1)
  const [post] = node.posts
  node.tell({ kind: "witness-failed", post: post?.post ?? 0, reason: "reset" }).pass(500)
  expect(node.posts).toHaveLength(2)
})

test("[W17] refused posts slow down, but not while the vote is needed", () => {
  const node = new OneNode().report(partition([1, 2], 2))
  const postsWhileRefused = (seconds: number, reason = "cloudflare-quota"): number => {
    const before = node.posts.length
    for (let passed = 0; passed < seconds; passed += 0.5)
      node.tell({ kind: "witness-failed", post: node.posts.at(-1)?.post ?? 0, reason }).pass(500)
    return node.posts.length - before
  }
  postsWhileRefused(300)
  expect(postsWhileRefused(300)).toBeLessThanOrEqual(4)
  node.report(partition([1], 2, 12))
  postsWhileRefused(120)
  expect(postsWhileRefused(20)).toBeGreaterThanOrEqual(9)
  expect(postsWhileRefused(60, "refused:unknown-key")).toBeLessThanOrEqual(7)
})

test("[QD7] a service that was started again gets a lease of its own immediately", () => {
  const node = new OneNode().report(partition([1], 2))
  const claim = { node: nodeId(1), incarnation: incarnation(0), counter: 7 }
  const tag = { epoch: epoch(3), seq: 9, ttl: millis(45_000) }
  const ring = { sequence: 8, representative: nodeId(1), incarnation: incarnation(0) }
  const leases = [lease({ holder: { kind: "view", ring, members: [nodeId(1)] } })]
  node.reply([{ kind: "repeated", name: "voice:main", ...tag, claim, memo: undefined }], { leases })
  expect(node.posts.at(-1)?.summary.claims).toMatchObject([{ kind: "voice", seen: { epoch: 3, seq: 9 } }])
  expect(node.grant().pass(2_010).votes).toEqual(["ack"])
})

test("[QD7] a whole cluster gives back the lease of an old partition", () => {
  const node = new OneNode().report(partition([1, 2], 2, 12))
  const ring = { sequence: 8, representative: nodeId(1), incarnation: incarnation(0) }
  node.reply([], { leases: [lease({ holder: { kind: "view", ring, members: [nodeId(1)] } })] })
  expect(node.posts.at(-1)?.summary.claims).toMatchObject([{ kind: "release", epoch: 3 }])
})

test("[QD8] another object than the registered one is not trusted", () => {
  const node = new OneNode().report(partition([1], 2))
  const claim = { node: nodeId(1), incarnation: incarnation(1), counter: node.posts.at(-1)?.post ?? 0 }
  const tag = { epoch: epoch(1), seq: 1, ttl: millis(45_000) }
  const answer = { kind: "granted", name: "voice:main", ...tag, claim, memo: undefined } as const
  node.reply([answer], { witness: "object-2" }).pass(10_000)
  expect(node.votes).toEqual(["nack"])
  expect(node.state.trouble).toBe("another-witness")
})

test("[QD8] after a tag has fallen, nothing is claimed until the forgotten leases have ended", () => {
  const node = new OneNode().report(partition([1], 2))
  node.reply([], { leases: [lease({ ttl: millis(30_000) })] }).pass(15_000)
  node.reply([], { leases: [lease({ seq: 4 })] })
  node.posts = []
  node.pass(45_000)
  expect(node.posts.flatMap(({ summary }) => summary.claims)).toEqual([])
  node.pass(20_000)
  expect(node.posts.at(-1)?.summary.claims).toHaveLength(1)
})

test("[W5] the witness reads what a node posts", () => {
  const node = new OneNode().report(partition([1], 2))
  const { summary } = node.posts.at(-1) ?? {}
  if (summary === undefined) throw new Error("nothing was posted")
  expect(parseSummary(encodeSummary(summary))).toMatchObject({
    kind: "ok",
    value: { claims: [{ partition: { heuristics: "undefined", tieBreaker: true } }] },
  })
})

describe("[QD17] a ring of all nodes while the witness does not answer", () => {
  const whole = { ...partition([1, 2], 2), isWholeQuorate: true }
  const quorum = (quorate: boolean) => ({ kind: "quorum-reported", quorate }) as const

  test("withdraws the vote, and gives it back with the next answer", () => {
    const node = new OneNode().report(whole).tell(quorum(true)).reply([])
    expect(node.tell({ kind: "path-changed" }).pass(19_999).votes).toEqual(["ack"])
    expect(node.pass(1).votes).toEqual(["ack", "nack"])
    expect(node.posts.at(-1)?.summary.state.voice).toBe("held")
    const posted = node.posts.length
    expect(node.reply([]).votes).toEqual(["ack", "nack", "ack"])
    expect(node.posts).toHaveLength(posted)
  })

  test("withdraws it sooner if the witness has never answered", () => {
    expect(new OneNode().report(whole).tell(quorum(true)).pass(3_000).votes).toEqual(["ack", "nack"])
  })

  test("keeps it unless corosync.conf and corosync say that the ring is quorate", () => {
    expect(new OneNode().report(whole).pass(600_000).votes).toEqual(["ack"])
    const unknown = new OneNode().report(partition([1, 2], 2)).tell(quorum(true))
    expect(unknown.pass(600_000).votes).toEqual(["ack"])
    const twoOfThree = new OneNode().report({ ...whole, configured: [1, 2, 3] }).tell(quorum(true))
    expect(twoOfThree.pass(600_000).votes).toEqual(["ack"])
  })

  test("gives it back for good if that cost the quorum after all", () => {
    const node = new OneNode().report(whole).tell(quorum(true)).pass(3_000).tell(quorum(false))
    expect(node.tell(quorum(true)).pass(600_000).votes).toEqual(["ack", "nack", "ack"])
  })
})

test("[QD16] a partition claims no lease that its device timeout would use up", () => {
  const claimed = (members: readonly number[], unheard: number) =>
    new OneNode(unheard).report(partition(members, 2 * members.length)).posts.at(-1)?.summary.claims
  expect(claimed([1], 16_000)).toMatchObject([{ ttl: 30_000 }])
  expect(claimed([1], 48_000)).toMatchObject([{ ttl: 62_000 }])
  expect(claimed([1], 240_000)).toEqual([])
  expect(claimed([1, 2], 16_000)).toMatchObject([{ ttl: 45_000 }])
  expect(claimed([1, 2], 48_000)).toEqual([])
})

test("a refused node does not report the quorum of its previous ring", () => {
  const node = new OneNode().report(partition([1, 2], 2)).tell({ kind: "quorum-reported", quorate: true })
  node.report(partition([1], 2, 12))
  node.reply([{ kind: "refused", name: "voice:main", reason: "lost-arbitration", current: undefined }])
  expect(node.pass(15_000).posts.at(-1)?.summary.state.voice).toBe("not-held")
  // As after `pvecm expected 1`.
  node.tell({ kind: "quorum-reported", quorate: true })
  expect(node.posts.at(-1)?.summary.state.voice).toBe("held")
})

test("[QD19] a timeout that rises while the vote is held ends it, until a longer lease is granted", () => {
  const node = new OneNode()
    .report(partition([1], 2))
    .grant()
    .pass(3_000)
  const claimed = () => node.posts.at(-1)?.summary.claims[0]
  expect([node.votes, claimed()]).toMatchObject([["ack"], { ttl: 30_000 }])
  node.tell({ kind: "timeout-read", unheard: millis(96_000) })
  expect([node.votes, claimed()]).toMatchObject([["ack", "nack"], { ttl: 110_000 }])
  expect(node.grant().votes).toEqual(["ack", "nack"])
  node.tell({ kind: "timeout-read", unheard: millis(16_000) }).pass(10_000)
  expect(claimed()).toMatchObject({ ttl: 110_000 })
})
