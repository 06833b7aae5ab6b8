/** SPEC QD10 to QD14: nodes whose corosync.conf differs, with the real decisions of nodes and witness. */
import { describe, expect, test } from "vitest"
import { type Enrolment, nodeKeyOf } from "../../../../node-agent/qnetd/host/enrolment.ts"
import { registrationFor, rho, site } from "../../../../node-agent/qnetd/host/registration.ts"
import { checksumOf, nodelistIn, nodelistOf } from "../../../../node-agent/qnetd/vote/nodelist.ts"
import type { Partition } from "../../../../node-agent/qnetd/vote/partition.ts"
import { registeredSettings } from "../../../../node-agent/qnetd/vote/state.ts"
import { startVote, step, type VoteEvent, type VoteState } from "../../../../node-agent/qnetd/vote/vote.ts"
import { incarnation, instant, millis, nodeId, wallTime } from "../../../../protocol/units.ts"
import { encodeSummary, parseSummary, type Summary } from "../../../../protocol/witness/summaries.ts"
import { newRecord, receive } from "../../../../worker/cluster/record.ts"
import {
  parseConfiguration,
  type WitnessConfiguration,
} from "../../../../worker/portable/arbiter/configuration.ts"

const enrolment: Enrolment = {
  ...{ format: 1, corosync_cluster: "pve", cluster: "pve", url: "https://witness.example", witness: "w" },
  ...{ public_key: "A".repeat(43), version: 1, checksum: "", secret: "B".repeat(43) },
}
/** Longer than the lease and the wait of a rival. */
const long = 120_000

type File = Pick<Partition, "configured"> & Partial<Partition>

/** The machine 102 has the node id 2. */
const idOf = (machine: number): number => machine % 100

/** A witness that answers at once, and the services of the nodes that are on. */
class Cluster {
  configuration: WitnessConfiguration
  record = newRecord(enrolment.witness, wallTime(0))
  /** Nodes that do not reach the witness. */
  readonly offline = new Set<number>()
  /** Nodes with a service of 0.2.0, which adopts each version of the witness and registers nothing. */
  readonly outdated = new Set<number>()
  /** Machines with a service of 0.3.0, which sends no machine id. */
  readonly anonymous = new Set<number>()
  /** The names in corosync.conf. */
  named: readonly { id: number; name: string }[] | undefined
  /** Every vote, as `node vote`. */
  votes: string[] = []
  /** How often two rings had the vote at the same time. */
  overlaps = 0
  readonly #token: VoteState["configuration"]
  readonly #states = new Map<number, VoteState>()
  readonly #on = new Set<number>()
  #now = 0
  #sequence = 0

  constructor({ configured, version }: File, checksum = checksumOf(nodelistOf(configured, version))) {
    const nodes = configured.map((node) => ({ node, site, public_key: nodeKeyOf(enrolment, node).publicKey }))
    this.#token = { version: 1, checksum }
    const content = { ...this.#token, sites: [site], tickets: [], nodes, ...registeredSettings }
    const parsed = parseConfiguration(JSON.stringify(content))
    if (parsed.kind === "error") throw new Error(parsed.error.detail)
    this.configuration = parsed.value
  }

  /** These nodes form a ring. Those that were off start with what they had stored. */
  ring(members: readonly number[], file: File): this {
    this.#sequence += 4
    const ring = { node: idOf(members[0] ?? 0), sequence: BigInt(this.#sequence) }
    for (const node of members) {
      if (!this.#on.has(node)) this.#start(node)
      const usual = { algorithm: "ffsplit", tieBreaker: { kind: "lowest" }, heuristics: "undefined" } as const
      this.#report({ cluster: "pve", node, ring, members: members.map(idOf), ...usual, ...file })
    }
    return this.pass(3_000)
  }

  /** `corosync-cfgtool -R`: the ring stays. */
  reload(members: readonly number[], file: File): this {
    for (const node of members) {
      const partition = this.#states.get(node)?.partition
      if (partition !== undefined) this.#report({ ...partition, ...file, node })
    }
    return this.pass(3_000)
  }

  off(...nodes: readonly number[]): this {
    for (const node of nodes) this.#on.delete(node)
    return this
  }

  pass(duration: number): this {
    for (const end = this.#now + duration; this.#now < end; this.#now += 250) {
      for (const node of this.#on) this.#tell(node, { kind: "deadline-reached" })
      const rings = this.holders.map((node) => this.#states.get(node)?.ring?.sequence)
      if (new Set(rings).size > 1) this.overlaps += 1
    }
    return this
  }

  get holders(): readonly number[] {
    return [...this.#on].filter((node) => this.#states.get(node)?.decision === "ack").toSorted()
  }

  #start(node: number): void {
    const { configuration = this.#token, agreed } = this.#states.get(node) ?? {}
    const ids = { cluster: "pve", site, node: nodeId(idOf(node)), incarnation: incarnation(this.#sequence) }
    const options = {
      ...ids,
      machine: this.anonymous.has(node) || this.outdated.has(node) ? undefined : `machine ${node}`,
      witness: enrolment.witness,
      configuration,
      agreed,
      rho,
      unheard: millis(16_000),
    }
    this.#states.set(node, startVote(options, instant(this.#now)))
    this.#on.add(node)
  }

  #report(partition: Partition): void {
    this.#tell(partition.node, {
      kind: "partition-reported",
      partition: { ...partition, node: idOf(partition.node) },
    })
  }

  #tell(node: number, event: VoteEvent): void {
    const before = this.#states.get(node)
    if (before === undefined) return
    const { state, effects } = step(before, event, instant(this.#now))
    const isOutdated = this.outdated.has(node)
    this.#states.set(node, state)
    for (const effect of effects) {
      if (effect.kind === "answer") {
        this.votes.push(`${node} ${effect.vote}`)
        continue
      }
      const registration = effect.proposal && registrationFor(enrolment, effect.proposal, this.named)
      const adopted = { configuration: { version: state.configuration.version, checksum: "" } }
      const answer = this.#answer({ ...effect.summary, ...(isOutdated ? adopted : { registration }) })
      this.#tell(node, answer)
    }
  }

  #answer(summary: Summary): VoteEvent {
    const { node, counter: post } = summary
    if (this.offline.has(node)) return { kind: "witness-failed", post, reason: "timeout" }
    if (!this.configuration.nodes.some((each) => each.node === node))
      return { kind: "witness-failed", post, reason: "refused:unknown-key" }
    const parsed = parseSummary(encodeSummary(summary))
    if (parsed.kind === "error") throw new Error(parsed.error.detail)
    const receipt = receive(this.configuration, this.record, [parsed.value], wallTime(this.#now))
    this.record = receipt.record
    this.configuration = receipt.configuration ?? this.configuration
    const [outcome] = receipt.outcomes
    if (outcome?.kind === "refused" && outcome.reason === "unknown-key")
      return { kind: "witness-failed", post, reason: "refused:unknown-key" }
    if (outcome?.kind !== "reply") throw new Error("the witness has refused a document")
    const unread = { configuration: { version: this.configuration.version, checksum: "" } }
    return {
      kind: "witness-replied",
      post,
      reply: { ...outcome.reply, ...(this.outdated.has(node) && unread) },
    }
  }
}

describe.each([
  { how: "with config_version", versions: [2n, 3n] },
  { how: "without config_version", versions: [] },
])("$how", ({ versions: [first, second] }) => {
  const two = { configured: [1, 2], version: first }
  const three = { configured: [1, 2, 3], version: second }
  /** Node 2 is off, and node 1 lives on the vote. */
  const survivor = (cluster = new Cluster(two)): Cluster => cluster.ring([1, 2], two).off(2).ring([1], two)

  test.each([
    { by: "this release", checksum: undefined },
    { by: "0.2.0", checksum: "c0ffee" },
  ])("[QD10] a node that has missed an added node gets no vote, registered by $by", ({ checksum }) => {
    const cluster = survivor(new Cluster(two, checksum)).reload([1], three).ring([1, 3], three)
    expect(cluster.ring([2], two).pass(long)).toMatchObject({ holders: [1, 3], overlaps: 0 })
    expect(cluster.record.leases["voice:main"]?.grant).toBeUndefined()
    expect(cluster.ring([1, 2, 3], three).off(1).ring([2, 3], three).holders).toEqual([2, 3])
  })

  test("[QD10] a deleted node gets no vote, and the last node keeps it", () => {
    const cluster = survivor()
    cluster.votes = []
    cluster
      .reload([1], { configured: [1], version: second })
      .ring([2], two)
      .pass(long)
    expect(cluster.votes).toEqual(["2 nack"])
    expect(cluster.holders).toEqual([1])
    expect(cluster.configuration.nodes.map(({ node }) => node)).toEqual([1])
  })

  const later = { ...two, version: second && second + 1n }

  test.each([[[]], [[2]], [[102]], [[1, 2, 102]]])(
    "[QD20] a deleted machine gets no vote once its id is reused, with 0.3.0 on %j",
    (anonymous: number[]) => {
      const cluster = new Cluster(two)
      for (const machine of anonymous) cluster.anonymous.add(machine)
      survivor(cluster)
        .reload([1], { configured: [1], version: second })
        .reload([1], later)
      expect(cluster.off(1).ring([2], two).pass(long).holders).toEqual([])
      cluster.off(2).ring([1, 102], later).ring([2], two)
      expect(cluster.pass(long)).toMatchObject({ holders: [1, 102], overlaps: 0 })
      expect(cluster.off(1, 102).ring([102], later).pass(long).holders).toEqual([102])
    },
  )

  test("[QD20] a machine that was replaced without any edit gets no vote", () => {
    const cluster = survivor().ring([1, 102], two).ring([2], two)
    expect(cluster.pass(long)).toMatchObject({ holders: [1, 102], overlaps: 0 })
  })

  test("[QD20] a node that missed a replacement gets the vote with the new machine, not with the old one", () => {
    const four = { configured: [1, 2, 3, 4], version: first }
    const cluster = new Cluster(four).ring([1, 2, 3, 4], four).off(3, 4).ring([1, 2, 104], four)
    cluster.ring([3], four).ring([3, 4], four)
    expect(cluster.pass(long)).toMatchObject({ holders: [1, 104, 2], overlaps: 0 })
    expect(cluster.off(1, 2, 4).ring([3, 104], four).pass(long).holders).toEqual([104, 3])
  })

  test("[QD20] a survivor keeps its vote through an upgrade, and after a rolling downgrade", () => {
    const cluster = new Cluster(two)
    cluster.anonymous.add(1)
    survivor(cluster).anonymous.clear()
    expect(cluster.off(1).ring([1], two).holders).toEqual([1])
    cluster.anonymous.add(1)
    expect(survivor(cluster.off(1)).holders).toEqual([1])
  })

  test("[QD11] a majority by a list that the witness does not have does not get the vote beside an absent node", () => {
    const cluster = survivor()
    cluster.offline.add(1).add(3)
    cluster.reload([1], three).ring([1, 3], three).ring([2], two).pass(long)
    expect(cluster).toMatchObject({ holders: [2], overlaps: 0 })
    cluster.offline.clear()
    expect(cluster.pass(long)).toMatchObject({ holders: [2], overlaps: 0 })
    expect(cluster.off(2).pass(long).holders).toEqual([1, 3])
  })

  test("[QD11] a list that an operator has registered waits for the lease of another partition", () => {
    const cluster = new Cluster(two).ring([1, 2], two).off(1).ring([2], two)
    const checksum = checksumOf(nodelistOf([1], second))
    cluster.configuration = { ...cluster.configuration, version: 9, checksum }
    cluster.ring([1], { configured: [1], version: second }).pass(long)
    expect(cluster).toMatchObject({ holders: [1], overlaps: 0 })
  })

  test("[QD11] a whole cluster keeps the vote while a node is added, also without the witness", () => {
    const cluster = new Cluster(two).ring([1, 2], two)
    cluster.offline.add(1).add(2)
    expect(cluster.reload([1, 2], three).pass(long).votes).toEqual(["1 ack", "2 ack"])
    cluster.offline.clear()
    expect(cluster.pass(long).configuration.nodes).toHaveLength(3)
  })

  test("[QD11] a majority that starts without the witness has the vote by the list that it has stored", () => {
    const cluster = new Cluster(two).ring([1, 2], two).reload([1, 2], three).ring([1, 2, 3], three)
    cluster.offline.add(1).add(3)
    expect(cluster.off(1, 2, 3).ring([1, 3], three).holders).toEqual([1, 3])
  })

  test("[QD11] a whole ring of other nodes registers its list with the lease, and gives it back", () => {
    const cluster = new Cluster(two).ring([1, 2], two).off(2)
    cluster.ring([1, 3], { configured: [1, 3], version: second })
    expect(cluster.configuration.nodes.map(({ node }) => node)).toEqual([1, 3])
    expect(cluster.record.leases["voice:main"]).toMatchObject({ epoch: 1, grant: undefined })
  })

  test("[QD12] a service of 0.2.0 gets the vote with the current list only", () => {
    const cluster = new Cluster(two)
    cluster.outdated.add(2)
    survivor(cluster).reload([1], three).ring([1, 3], three)
    expect(cluster.ring([2], two).pass(long)).toMatchObject({ holders: [1, 3], overlaps: 0 })
    cluster.off(1, 3).ring([2], { ...three, algorithm: "lms" })
    expect(cluster.pass(30_000).holders).toEqual([2])
  })

  test("[QD12] a service of 0.2.0 takes over as before while the list has never changed", () => {
    const cluster = new Cluster(two, "c0ffee")
    cluster.outdated.add(2)
    expect(cluster.ring([1, 2], two).off(1).ring([2], two).holders).toEqual([2])
  })
})

test.each([
  { missed: "a setting", names: ["n2", "n2"], holders: [2] },
  { missed: "its new address", names: ["192.0.2.2", "192.0.2.3"], holders: [2] },
  { missed: "its replacement in one edit", names: ["n2", "n3"], holders: [] },
])("[QD20] a node boots alone, and has missed $missed", ({ names, holders }) => {
  const two = { configured: [1, 2], version: 2n }
  const cluster = new Cluster(two).ring([1, 2], two).off(2).ring([1], two)
  for (const [index, name] of names.entries()) {
    cluster.named = [{ id: 2, name }]
    cluster.reload([1], { ...two, version: BigInt(3 + index) })
  }
  expect(cluster.off(1).ring([2], two).pass(long).holders).toEqual(holders)
})

test("[QD10] a majority by a list that is known to be older gets no vote", () => {
  const three = { configured: [1, 2, 3], version: 2n }
  const cluster = new Cluster(three).ring([1, 2, 3], three)
  cluster.configuration = { ...cluster.configuration, version: 9, checksum: "nodelist 1,4 config_version 3" }
  expect(cluster.off(1).ring([2, 3], three).holders).toEqual([])
})

test("[QD10] deleted nodes that are a majority by their own list get no vote", () => {
  const three = { configured: [1, 2, 3], version: 2n }
  const cluster = new Cluster(three).ring([1, 2, 3], three).reload([1], { configured: [1], version: 3n })
  expect(cluster.ring([1], { configured: [1], version: 3n }).ring([2, 3], three).holders).toEqual([1])
  cluster.offline.add(2).add(3)
  expect(cluster.pass(long).holders).toEqual([1])
})

test("[QD11] a majority by an agreed list that the witness has replaced needs the lease", () => {
  const three = { configured: [1, 2, 3], version: 2n }
  const six = { configured: [1, 2, 3, 4, 5, 6], version: 3n }
  const cluster = new Cluster(three).ring([1, 2, 3], three).off(1, 2)
  cluster.ring([3, 4, 5], six).pass(long)
  expect(cluster.ring([1, 2], { ...three, version: 4n }).pass(long)).toMatchObject({
    holders: [3, 4, 5],
    overlaps: 0,
  })
})

test("[QD10] the witness follows config_version, so that a list of the past never looks newer", () => {
  const two = { configured: [1, 2], version: 2n }
  const cluster = new Cluster(two).ring([1, 2], two).reload([1, 2], { ...two, version: 7n })
  expect(cluster.configuration.checksum).toBe("nodelist 1,2 config_version 7")
  expect(cluster.record.leases).toEqual({})
})

test("[QD10] the longest list fits a checksum", () => {
  const ids = Array.from({ length: 64 }, (_, index) => 65_535 - index)
  const longest = nodelistOf(ids, 2n ** 64n - 1n)
  expect(checksumOf(longest).length).toBeLessThanOrEqual(128)
  expect(nodelistIn(checksumOf(longest))).toEqual(longest)
  expect(nodelistOf(ids.toReversed()).ids).toBe(longest.ids)
  expect(nodelistOf(ids.slice(1)).ids).not.toBe(longest.ids)
})

test("[QD13] a node whose corosync.conf names another witness withdraws the vote and claims nothing", () => {
  const two = { configured: [1, 2] }
  const cluster = new Cluster(two).ring([1, 2], two).reload([1], { ...two, isOtherWitness: true })
  expect(cluster.holders).toEqual([2])
  cluster.off(2).ring([1], { ...two, isOtherWitness: true })
  expect(cluster.pass(long).holders).toEqual([])
  expect(cluster.record.leases).toEqual({})
})

test.each([
  { algorithm: "2nodelms", waitsForAll: false, holders: [] },
  { algorithm: "lms", waitsForAll: true, holders: [] },
  { algorithm: "lms", waitsForAll: false, holders: [2] },
  { algorithm: "ffsplit", waitsForAll: true, holders: [2] },
] as const)(
  "[QD14] $algorithm, wait_for_all $waitsForAll: the vote of a silent holder goes to $holders",
  ({ holders, ...device }) => {
    const two = { configured: [1, 2], ...device }
    const cluster = new Cluster(two).ring([1, 2], two).off(2).ring([1], two)
    expect(cluster.holders).toEqual([1])
    expect(cluster.ring([2], two).off(1).pass(long).holders).toEqual(holders)
  },
)

describe("[QD14] a holder that keeps the vote, although corosync.conf no longer says so", () => {
  const file = { configured: [1, 2, 3], algorithm: "lms" } as const
  const stale = { ...file, waitsForAll: true, isKeepingUnlisted: true }

  test("loses it to no rival that has restarted with the file", () => {
    const cluster = new Cluster(file).ring([1], stale)
    expect(cluster.holders).toEqual([1])
    expect(cluster.off(1).ring([2], file).pass(4_000_000).holders).toEqual([])
  })

  test("has it no longer than usual without the witness", () => {
    const cluster = new Cluster(file).ring([1], stale)
    cluster.offline.add(1)
    expect(cluster.pass(14_000).holders).toEqual([])
  })

  test("can be replaced again after a restart of its corosync-qdevice", () => {
    const cluster = new Cluster(file).ring([1], stale).reload([1], { ...stale, waitsForAll: false })
    expect(cluster.off(1).ring([2], file).pass(long).holders).toEqual([2])
  })

  test("gets no vote beside a member whose claims would shorten the lease", () => {
    expect(new Cluster(file).ring([1, 2], file).reload([1], stale).holders).toEqual([2])
  })
})
