/** A witness that lies (SPEC I8): it has every earlier reply, and changes each new one before it is signed. */

import { createRandom, draw, type Random } from "../../../node-agent/core/step/random.ts"
import { epoch, millis, nodeId, siteId } from "../../../protocol/units.ts"
import { formatEnvelope } from "../../../protocol/witness/envelope.ts"
import { type LeaseAnswer, type LeaseSummary, quorumLease } from "../../../protocol/witness/lease.ts"
import type { Reply } from "../../../protocol/witness/summaries.ts"
import { service } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import type { World } from "../world/world.ts"
import { documentOf, readDocument, type Tables } from "./documents.ts"

interface Means {
  /** Rises with each reply. */
  readonly count: number
  readonly earlier: Reply
  /** Not the site of the node that gets the reply. */
  readonly otherSite: string
  /** A valid configuration that no node has ordered. */
  readonly forged: NonNullable<Reply["configuration"]>
  readonly pick: <T>(...from: readonly [T, ...T[]]) => T
}

type Lie = (reply: Reply, means: Means) => Reply

export const hostileText = "\u001b]0;forged\u0007\u009b2J\nforged: \u202e"

const withLeases = (reply: Reply, change: (lease: LeaseSummary) => Partial<LeaseSummary>): Reply => ({
  ...reply,
  leases: reply.leases.map((lease) => ({ ...lease, ...change(lease) })),
})

const huge = ({ pick }: Means) => epoch(pick(2 ** 47, 2 ** 48 - 1, 2 ** 52, 2 ** 53 - 1))

function viewOf(reply: Reply, sequence: number, members: readonly number[]): LeaseSummary["holder"] {
  const ring = { sequence, representative: reply.node, incarnation: reply.incarnation }
  return { kind: "view", ring, members: members.map(nodeId) }
}

function grantOf(
  { node, incarnation, counter }: Reply,
  { name, seq }: LeaseSummary,
  at: number,
): LeaseAnswer {
  const claim = { node, incarnation, counter }
  return { kind: "granted", name, epoch: epoch(at), seq, ttl: millis(3_600_000), claim, memo: undefined }
}

function withMemos(reply: Reply, change: (text: string) => string): Reply {
  const changed = <T extends Pick<LeaseSummary, "memo">>(each: T): T => ({
    ...each,
    memo: { version: each.memo?.version || 1, text: change(each.memo?.text ?? "") },
  })
  const answers = reply.answers.map((answer) => ("claim" in answer ? changed(answer) : answer))
  return { ...reply, leases: reply.leases.map(changed), answers }
}

/** Newer than anything that the site has ordered, and puts it into maintenance. */
const forgedMemo = JSON.stringify({
  state: {
    forged: true,
    maintenance: true,
    voiceEpoch: 9999,
    changed: { voice: 9999, ring: 1, representative: 1, seq: 1 },
    services: [],
    standby: [],
    confirmations: [],
  },
  pledges: [],
  tickets: [],
  plans: [],
  mandateTtl: 1000,
})

const inEnvelope = (sealed: string): string => formatEnvelope({ label: "1-1-1-1", sealed })

/** These withhold the vote at most, so all invariants hold under any other faults. */
const withHonestVotes = {
  "forged documents": (reply, { forged }) => ({ ...reply, configuration: forged }),
  "false, replayed and oversized envelopes": (reply, { forged, earlier, pick }) => {
    const memo = earlier.answers.find((answer) => "claim" in answer)?.memo?.text
    const replayed = earlier.configuration?.document ?? memo
    const document = pick(inEnvelope(forged.document ?? ""), replayed, "A".repeat(100_000))
    return { ...reply, configuration: { ...forged, document } }
  },
  "huge epochs": (reply, means) => withLeases(reply, () => ({ epoch: huge(means) })),
  "huge sequence numbers": (reply, means) => withLeases(reply, () => ({ seq: huge(means) + 1 })),
  "releases of the future": (reply) =>
    withLeases(reply, (lease) => ({ releasedEpoch: epoch(lease.epoch + 9) })),
  "huge grants": (reply, means) => ({
    ...reply,
    answers: reply.leases.map((lease) => grantOf(reply, lease, huge(means))),
  }),
  "huge ring sequences": (reply, means) => ({
    ...reply,
    answers: reply.leases.map((lease) => {
      const current = { ...lease, holder: viewOf(reply, huge(means), [reply.node]) }
      return { kind: "refused", name: lease.name, reason: "ring-sequence-not-greater", current }
    }),
  }),
  "unknown leases and nodes": (reply, { count }) => ({
    ...reply,
    leases: reply.leases.flatMap((lease, index) => [
      lease,
      {
        ...lease,
        name: quorumLease(siteId(`forged-${count}-${index}`.padEnd(63, "x"))),
        epoch: epoch(count),
      },
    ]),
    copies: Array.from({ length: 64 }, (_, index) => nodeId(60_000 + index)),
  }),
  "hostile texts": (reply, { pick }) => ({
    ...reply,
    ...pick<Partial<Reply>>(
      { witness: "forged" },
      { witness: `01234567${hostileText}` },
      { restored: hostileText },
      { configuration: { version: 1, checksum: hostileText } },
    ),
  }),
} satisfies Record<string, Lie>

/** These may amount to a second vote or a lost memo, so only a cluster with a majority is safe from them. */
const withFalseVotes = {
  "forged memos": (reply) => withMemos(reply, () => forgedMemo),
  "damaged memos": (reply, { pick }) =>
    withMemos(reply, (text) =>
      pick(text.slice(0, -2), inEnvelope(forgedMemo), "[null]", hostileText, "A".repeat(100_000)),
    ),
  "creeping epochs": (reply, { count }) => withLeases(reply, () => ({ epoch: epoch(2 ** 32 - 64 + count) })),
  "grants without claims": (reply, { count }) => ({
    ...reply,
    answers: reply.leases.map((lease) => grantOf(reply, lease, lease.epoch + count)),
  }),
  "refusals of everything": (reply, { count }) => ({
    ...reply,
    answers: reply.leases.map((lease) => {
      const current = { ...lease, holder: viewOf(reply, 1000 * count, [reply.node]) }
      return { kind: "refused", name: lease.name, reason: "epoch-too-low", current }
    }),
  }),
  "other holders": (reply, { count, otherSite }) =>
    withLeases(reply, ({ name }) => ({
      seq: 1_000_000 + count,
      ttl: millis(3_600_000),
      holder: name.startsWith("voice:")
        ? viewOf(
            reply,
            1,
            [1, 2, 3, 4].filter((id) => id !== reply.node),
          )
        : { kind: "site", site: siteId(otherSite) },
    })),
  "false releases": (reply) => withLeases(reply, (lease) => ({ releasedEpoch: lease.epoch })),
  "replayed replies": ({ node, incarnation, counter }, { earlier }) => ({
    ...earlier,
    node,
    incarnation,
    counter,
  }),
  "extreme intervals": (reply, { pick }) => ({
    ...reply,
    interval: millis(pick(1, 3_600_000)),
    quiet: millis(pick(1, 3_600_000)),
  }),
} satisfies Record<string, Lie>

const lies: Readonly<Record<LieName, Lie>> = { ...withHonestVotes, ...withFalseVotes }

export type LieName = keyof typeof withHonestVotes | keyof typeof withFalseVotes
export const lieNames = Object.keys(lies) as readonly LieName[]
export const liesWithHonestVotes = Object.keys(withHonestVotes) as readonly LieName[]

export class Liar {
  /** Each reply gets one of these. */
  lies: readonly LieName[] = []
  /** Number of replies that were changed. */
  count = 0
  readonly #replies: Reply[] = []
  readonly #random: Random
  readonly #nodes: readonly { readonly id: number; readonly site: string }[]
  readonly #forge: () => Means["forged"]

  constructor(
    random: Random,
    nodes: readonly { readonly id: number; readonly site: string }[],
    forge: () => Means["forged"],
  ) {
    this.#random = random
    this.#nodes = nodes
    this.#forge = forge
  }

  change(reply: Reply): Reply {
    this.#replies.push(reply)
    const pick: Means["pick"] = (...from) => from[Math.floor(draw(this.#random) * from.length)] ?? from[0]
    const [first, ...others] = this.lies
    if (first === undefined) return reply
    this.count += 1
    const site = this.#nodes.find(({ id }) => id === reply.node)?.site
    const otherSite = this.#nodes.find((each) => each.site !== site)?.site ?? "elsewhere"
    const earlier = pick(reply, ...this.#replies.slice(-1000))
    return lies[pick(first, ...others)](reply, {
      count: this.count,
      earlier,
      otherSite,
      forged: this.#forge(),
      pick,
    })
  }
}

/** Puts a liar in front of the world's witness. `tables` is the cluster's first file. */
export function liarIn(world: World, tables: Tables, seed: number): Liar {
  const services = Array.isArray(tables.service) ? tables.service : []
  const ticket = world.config.tickets[0]?.name
  const liar = new Liar(createRandom(Math.imul(seed, 0x7feb352d) ^ 0x846ca68b), world.config.nodes, () => {
    const version = world.newest.version + 1
    const document = documentOf({
      ...tables,
      version,
      service: [...services, service("forged", { ...selfLease, ticket })],
    })
    const config = readDocument(document)
    if (config === undefined) throw new Error("expected a valid forged configuration")
    return { version, checksum: config.checksum, document }
  })
  world.uplink.tamper = (reply) => liar.change(reply)
  return liar
}

/** Nodes that have taken something forged into their configuration, their ordered state or their record. */
export function deceivedIn(world: World): readonly string[] {
  return [...world.hosts.values()].flatMap(({ id, node, disk }) => {
    const kept = JSON.stringify([node?.config.services, node?.ordered, disk])
    const found = /forged|"(\w*[eE]poch|ringSequence)":\d{14}/.exec(kept)
    return found === null ? [] : [`I8: node ${id} has kept ${found[0]}`]
  })
}
