/** The vote of a Corosync cluster in the real runtime: the decisions of two nodes, and the resulting alerts. */
import { afterEach, beforeEach, expect, test, vi } from "vitest"
import type { Partition } from "../../node-agent/qnetd/vote/partition.ts"
import { registeredSettings } from "../../node-agent/qnetd/vote/state.ts"
import {
  startVote,
  step,
  type VoteEffect,
  type VoteEvent,
  type VoteState,
} from "../../node-agent/qnetd/vote/vote.ts"
import { incarnation, instant, millis, nodeId, siteId } from "../../protocol/units.ts"
import { browse, signIn } from "./dashboard/browser.ts"
import { operatorCredential, readReply, TestCluster, type TestNode } from "./witness-client.ts"

const start = Date.UTC(2040, 0, 1)
beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"], now: start })
})
afterEach(() => {
  vi.useRealTimers()
})

/** The service on one node. Its clock is the simulated wall clock. */
class Service {
  readonly votes: string[] = []
  readonly #node: TestNode
  readonly #cluster: TestCluster
  #state: VoteState
  #posts: Extract<VoteEffect, { kind: "post-summary" }>[] = []

  constructor(cluster: TestCluster, id: number) {
    this.#cluster = cluster
    this.#node = cluster.node(id)
    const ids = { cluster: cluster.name, site: siteId("a"), node: nodeId(id), incarnation: incarnation(1) }
    const configuration = { version: 1, checksum: "c0ffee" }
    const others = { witness: cluster.witness, configuration, rho: 0.001, unheard: millis(16_000) }
    this.#state = startVote({ ...ids, ...others }, instant(Date.now()))
  }

  /** Tells the event, and posts until there is nothing more to post. */
  async tell(event: VoteEvent): Promise<void> {
    this.#step(event)
    for (let post = this.#posts.pop(); post !== undefined; post = this.#posts.pop()) {
      const [posted] = await this.#cluster.post([await this.#node.sign(post.summary)])
      const reply = await readReply(this.#cluster.name, posted)
      this.#step({ kind: "witness-replied", post: post.post, reply })
    }
  }

  async isIn(members: readonly number[], sequence: number): Promise<void> {
    const partition: Partition = {
      cluster: "pve",
      node: this.#node.id,
      ring: { node: members[0] ?? 0, sequence: BigInt(sequence) },
      members,
      configured: [1, 2],
      algorithm: "ffsplit",
      tieBreaker: { kind: "lowest" },
      heuristics: "undefined",
    }
    await this.tell({ kind: "partition-reported", partition })
  }

  #step(event: VoteEvent): void {
    const { state, effects } = step(this.#state, event, instant(Date.now()))
    this.#state = state
    for (const effect of effects) {
      if (effect.kind === "answer") this.votes.push(effect.vote)
      else this.#posts.push(effect)
    }
  }
}

test("[QD1] [QD6] of two nodes that lose each other one gets the vote, and an alert reports that the other is down", async () => {
  const cluster = await TestCluster.create(registeredSettings)
  await cluster.rules('group_wait = "0s"\n')
  const [first, second] = [new Service(cluster, 1), new Service(cluster, 2)]
  for (const service of [first, second]) {
    await service.isIn([1, 2], 4)
    await service.tell({ kind: "quorum-reported", quorate: true })
  }
  vi.setSystemTime(start + 60_000)
  await Promise.all([second.isIn([2], 8), first.isIn([1], 8)])
  expect(second.votes).toEqual(["ack", "nack"])
  await second.tell({ kind: "quorum-reported", quorate: false })
  expect(first.votes).toEqual(["ack"])
  vi.setSystemTime(start + 62_100)
  await first.tell({ kind: "deadline-reached" })
  expect(first.votes).toEqual(["ack", "ack"])

  const { leases, incidents, nodes } = await cluster.describe()
  expect(leases.find(({ name }) => name === "voice:a")).toMatchObject({ epoch: 1, holder: { members: [1] } })
  expect(incidents.map(({ kind, subject }) => `${kind} ${subject}`)).toEqual(["node-down node 2"])
  expect(nodes.slice(0, 2)).toMatchObject([{ state: "alive" }, { state: "down" }])
  const cookie = await signIn("", operatorCredential)
  const page = async (path: string): Promise<string> => (await browse(`/dashboard/${path}`, cookie)).text()
  expect(await page(`${cluster.name}/`)).toMatch(
    /data-condition="at-risk".*The partition of 1 has the witness/s,
  )
  await vi.waitFor(async () => expect(await page("")).toContain("for 1</span>"), 10_000)

  vi.setSystemTime(start + 120_000)
  await first.isIn([1, 2], 12)
  await second.isIn([1, 2], 12)
  expect([first.votes.at(-1), second.votes.at(-1)]).toEqual(["ack", "ack"])
  const healed = await cluster.describe()
  expect(healed.leases.find(({ name }) => name === "voice:a")?.holder).toBeUndefined()
  expect(healed.nodes.slice(0, 2)).toMatchObject([{ state: "alive" }, { state: "alive" }])
  expect(await page(`${cluster.name}/`)).toContain("No partition holds the witness")
})
