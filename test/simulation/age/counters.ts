/**
 * Every number that keeps rising in the core (`node`), the arbiter and the quorum device (`device`).
 * `counters.test.ts` finds such numbers by itself, and fails for one that is not listed here.
 *
 * To list a new one, find the narrowest field, schema or comparison that it passes through. That is its limit.
 */

import { followedSequenceMax } from "../../../node-agent/core/recovery/forgotten.ts"
import { ringProbeBase, unreadMax } from "../../../node-agent/core/ring/peers.ts"
import { requestsOfStart } from "../../../node-agent/core/ticket/ticket-lease.ts"
import { u16Max, u32Max, u48Max } from "../../../protocol/bytes.ts"
import { queuedEventsMax } from "../../../protocol/events/queue.ts"
import { counterMax } from "../../../protocol/witness/lease.ts"
import * as set from "./setters.ts"

interface Listed {
  readonly name: string
  /** The counter's own path, then those of its copies. `**` stands for any part of a path. */
  readonly paths: readonly [string, ...string[]]
}

export type Counter = Listed &
  (
    | {
        /** It stays below `limit` for 100 years. */
        readonly kind: "lasts"
        readonly limit: number
        /** Its value in a new cluster, if that is not about 0. */
        readonly from?: number
        /** Its rise in a second is at most this. The test measures the rise, and fails if it is higher. */
        readonly perSecond: number
        /** Missing if the number follows from the clocks or from other counters. */
        readonly setter?: set.Setter
      }
    /** It begins again after `last`. */
    | { readonly kind: "wraps"; readonly last: number; readonly setter: set.Setter }
    /** It only rises until a list is full, or an average has settled. */
    | { readonly kind: "bounded"; readonly most: number }
    /** It is drawn, hashed or measured, and rises only by chance. */
    | { readonly kind: "random" }
  )

const exact = Number.MAX_SAFE_INTEGER

/** 2027, as a Unix time. */
export const today = 1_800_000_000

/** A new membership, epoch or start in each second, day and night. */
const eachSecond = 1

/** A busy ring of the fastest profile stays below this, with its tokens, frames and messages. */
const atRingSpeed = 10_000

/** Whatever waits for a disk, the witness or an operator stays below this. */
const atRequestSpeed = 100

export const counters: readonly Counter[] = [
  {
    name: "incarnation",
    paths: ["node.incarnation", "**.incarnation", "**.incarnations.*", "node.oldLeases.*.key.2"],
    kind: "lasts",
    // Frames have 32 bits for it. It begins at the Unix time of the installation.
    limit: u32Max,
    from: today,
    perSecond: eachSecond / 2,
  },
  {
    name: "ring sequence",
    paths: [
      "node.sequence",
      "**.ring.sequence",
      "node.ring.id.sequence",
      "node.durable.{reserved,state.ringSequence}",
      "node.{voiceRing,oldLeases.*.key.0}",
      "node.ordered.{number,changed}.ring",
      "**.{epoch,ended}.2",
      "device.sent.*.claimed.sequence",
    ],
    kind: "lasts",
    // Above this, a node that lost its record waits for a lease that it could have taken over (SPEC W26.3).
    limit: followedSequenceMax,
    // Each start skips the sequences that were reserved on the disk.
    perSecond: 256 * eachSecond,
    setter: set.ringSequence,
  },
  {
    name: "quorum epoch",
    paths: ["node.ordered.voiceEpoch", "**.{voiceEpoch,voice}", "**.{epoch,ended}.1"],
    kind: "lasts",
    // Above this, a claim no longer names the leap of a forced quorum (`epochToExceed`).
    limit: 2 ** 31,
    perSecond: eachSecond / 2,
    setter: set.quorumEpoch,
  },
  {
    name: "ticket epoch",
    paths: [
      "node.tickets.*.knownEpoch",
      "**.{epoch,heardEpoch,releasedEpoch,memoEpoch,givenUp,provenAt}",
      "**.{epoch,ended}.0",
    ],
    kind: "lasts",
    // Above this, a node believes only small steps of the witness (SPEC W26).
    limit: 2 ** 32,
    perSecond: eachSecond,
    setter: set.ticketEpoch,
  },
  {
    name: "vote number",
    paths: ["node.tickets.*.pledgeNumber", "**.{pledgeNumber,pledge.number,pledges.*.number}"],
    kind: "lasts",
    // It leaps with the quorum epoch and the ring sequence up to 2^53 - 2^34, and then counts votes (SPEC M5).
    limit: 2 ** 34,
    perSecond: eachSecond,
  },
  {
    name: "renewals of a lease at the witness",
    paths: ["arbiter.leases.*.seq", "**.{watches.*,lease,renewals.*,rest,seen}.seq"],
    kind: "lasts",
    limit: counterMax,
    perSecond: atRequestSpeed,
    setter: set.leaseRenewals,
  },
  {
    name: "version of a memo",
    paths: ["arbiter.leases.*.memo.version", "node.memoVersion"],
    kind: "lasts",
    limit: counterMax,
    perSecond: atRequestSpeed,
    setter: set.memoVersion,
  },
  {
    name: "version of the orders at the witness",
    paths: ["arbiter.orders.envelopes.*.version", "node.orders.atWitness.base"],
    kind: "lasts",
    limit: counterMax,
    perSecond: atRequestSpeed,
  },
  {
    name: "posts to the witness",
    paths: ["node.witness.counter", "device.counter", "arbiter.**.counter"],
    kind: "lasts",
    limit: exact,
    perSecond: atRequestSpeed,
    setter: set.field((node) => node.witness, "counter"),
  },
  {
    name: "writes of the record",
    paths: ["node.durable.ordered", "node.durable.{written,pledgeWrite,voiceWrite}", "node.orders.write"],
    kind: "lasts",
    limit: exact,
    perSecond: atRequestSpeed,
    setter: set.writes,
  },
  {
    name: "events",
    paths: ["node.nextEvent"],
    kind: "lasts",
    limit: exact,
    perSecond: atRequestSpeed,
    setter: set.field((node) => node, "nextEvent"),
  },
  {
    name: "operations",
    paths: ["node.nextOperation"],
    kind: "lasts",
    limit: exact,
    perSecond: atRequestSpeed,
    setter: set.field((node) => node, "nextOperation"),
  },
  {
    name: "commands",
    paths: ["node.operator.nextNumber", "node.ordered.commands.*.number"],
    kind: "lasts",
    limit: exact,
    perSecond: atRequestSpeed,
    setter: set.field((node) => node.operator, "nextNumber"),
  },
  {
    name: "token number",
    paths: ["node.ring.handled", "node.links.handled", "**.token.number"],
    kind: "lasts",
    limit: u48Max,
    perSecond: atRingSpeed,
    setter: set.tokenNumber,
  },
  {
    name: "messages of a ring",
    paths: [
      "node.ring.received",
      "node.ring.{delivered,aruSent}",
      "**.token.{seq,aru}",
      "node.ordered.{number,changed}.seq",
      "**.{epoch,ended}.3",
    ],
    kind: "lasts",
    limit: u48Max,
    perSecond: atRingSpeed,
    setter: set.messageNumber,
  },
  {
    name: "frames of a session",
    paths: ["node.sessions.peers.*.proven.framesSent", "**.framesSeen.highest"],
    kind: "lasts",
    limit: exact,
    perSecond: atRingSpeed,
    setter: set.sessionFrames,
  },
  {
    name: "hellos",
    paths: ["node.sessions.peers.*.hellosSent", "**.hellosSeen"],
    kind: "lasts",
    limit: exact,
    perSecond: atRingSpeed,
    setter: set.fields((node) => node.sessions.peers.values(), "hellosSent"),
  },
  {
    name: "frames of a link",
    paths: [
      "node.links.peers.*.links.*.sent",
      "**.links.*.{received,receivedAtLook,compared.sent,compared.received}",
    ],
    kind: "lasts",
    limit: u48Max,
    perSecond: atRingSpeed,
    setter: set.linkFrames,
  },
  {
    name: "checks of the links",
    paths: ["node.links.looks", "node.links.{turnOn,turnOff,sizeRounds}"],
    kind: "lasts",
    limit: exact,
    perSecond: atRingSpeed,
    setter: set.field((node) => node.links, "looks"),
  },
  {
    name: "requests for votes",
    paths: ["node.nextRequest"],
    kind: "wraps",
    last: requestsOfStart - 1,
    setter: set.field((node) => node, "nextRequest"),
  },
  {
    name: "rounds of Gather",
    paths: ["node.gatherRound"],
    kind: "wraps",
    last: u16Max,
    setter: set.field((node) => node, "gatherRound"),
  },
  {
    name: "probes of a peer",
    paths: ["node.peers.*.probe", "node.peers.*.lastAnswered"],
    kind: "wraps",
    last: ringProbeBase - 1,
    setter: set.fields((node) => node.peers.values(), "probe"),
  },
  {
    name: "probes of a link",
    paths: ["node.links.nextId", "**.links.*.probe.id"],
    kind: "wraps",
    last: u32Max,
    setter: set.field((node) => node.links, "nextId"),
  },
  {
    name: "pings",
    paths: ["node.links.peers.*.pings", "**.links.*.pinged.*"],
    kind: "wraps",
    last: u32Max,
    setter: set.fields((node) => node.links.peers.values(), "pings"),
  },
  {
    name: "id of the ring key",
    paths: ["node.sessions.keyRing.active", "**.{keyRing.accepted.*,keyHeard,keys.key.0,floor.key.0}"],
    kind: "wraps",
    last: 255,
    setter: set.ringKeyId,
  },
  {
    name: "id of a question",
    paths: ["node.links.lastQuestion", "node.links.{asked,answered}.*.id"],
    kind: "lasts",
    // It is the uptime in ms. Frames have its lowest 32 bits, which wrap when the uptime passes 2^32 ms.
    limit: exact,
    perSecond: 2_000,
  },
  { name: "recent events", paths: ["node.recent.length"], kind: "bounded", most: 50 },
  { name: "events to post", paths: ["node.unsent.length"], kind: "bounded", most: queuedEventsMax },
  {
    name: "open posts",
    paths: ["node.witness.sent.length", "device.sent.length"],
    kind: "bounded",
    most: 17,
  },
  { name: "unread probes of a peer", paths: ["node.peers.*.unread"], kind: "bounded", most: unreadMax },
  { name: "breaks of a peer", paths: ["node.steadiness.*.breaks.length"], kind: "bounded", most: 99 },
  { name: "requests to a peer", paths: ["node.steadiness.*.{requests,answers}"], kind: "bounded", most: 410 },
  { name: "remembered pings", paths: ["**.links.*.pinged.length"], kind: "bounded", most: 32 },
  { name: "round trips of a link", paths: ["**.links.*.samples.length"], kind: "bounded", most: 16 },
  {
    name: "frames that loss is measured over",
    paths: ["**.links.*.expected"],
    kind: "bounded",
    most: 20_000,
  },
  {
    name: "keys, generators and round trips",
    paths: [
      "**.samples.*",
      "**.links.*.{rtt,jitter}",
      "**.basis.{left,right}",
      "node.{random.state,startId}",
      "arbiter.lastDocuments.*.start",
    ],
    kind: "random",
  },
]

const patterns = counters.map((counter) => {
  const alternatives = counter.paths.map((path) =>
    path.replace(
      /\*\*|[*.{},]/g,
      (sign) => ({ "**": ".+", "{": "(", "}": ")", ",": "|" })[sign] ?? `\\${sign}`,
    ),
  )
  return { counter, pattern: new RegExp(`^(${alternatives.join("|")})$`) }
})

/** The first entry that has this path. */
export function counterAt(path: string): Counter | undefined {
  return patterns.find(({ pattern }) => pattern.test(path))?.counter
}

const century = 100 * 365.25 * 86_400

/** The highest value of a counter in 100 years. */
export function reachOf(counter: Counter & { readonly kind: "lasts" }): number {
  return (counter.from ?? 0) + counter.perSecond * century
}
