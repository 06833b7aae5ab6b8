/**
 * The frames that nodes exchange, in decoded form. The core works only on these records, and `frames.ts`
 * gives each kind its fixed binary layout. `frameLimits` bounds each list, `datagramBytesMax` a whole
 * datagram.
 */
import type { Incarnation, Millis, NodeId, RingId } from "../units.ts"

/** Length of a datagram with header and seal: fits every path without fragmentation (SPEC K1). */
export const datagramBytesMax = 1200

/** Length of a sealed body: without header (32 bytes) and tag (16 bytes). */
export const bodyBytesMax = datagramBytesMax - 48

/** Ring links of one node. */
export const linksMax = 8

/** Characters of a configuration that a witness keeps, and sends to nodes that missed it (SPEC LC1). */
export const documentCharactersMax = 16_000

/** 100 % loss, in parts per million. */
export const lossMax = 1_000_000

/**
 * Bounds of every list. The `...Bytes` of the four lists of a token count encoded bytes with the framing of
 * each entry (`tokenLists` in `token.ts` has the sizes). Together with the 37 fixed bytes of a token, the
 * four lists fill `bodyBytesMax` exactly (SPEC F4). So no list can displace another one.
 */
export const frameLimits = {
  /** Members of one ring. */
  members: 32,
  /** Ordered messages on one token. */
  messages: 16,
  /**
   * All ordered messages on one token, with 10 bytes of framing each. Further messages wait for the next
   * visit (flow control).
   */
  messageBytes: 710,
  /** Payload of one ordered message. A payload of this length fills the messages' share alone. */
  payloadBytes: 700,
  rights: 20,
  /**
   * 13 bytes plus the name each: the quorum lease and the three votes for a ticket of two sites. Further
   * entries take turns.
   */
  rightBytes: 150,
  watches: 20,
  /** 19 bytes plus the name each: the quorum lease and three tickets with short names. Others take turns. */
  watchBytes: 130,
  health: 32,
  /**
   * All health entries on one token, with 3 bytes of framing each: room for the largest and a small one.
   * Further entries take turns.
   */
  healthBytes: 125,
  /** Name of a right or a lease: `vote:`, a ticket and a voter of 31 characters each. */
  nameBytes: 68,
  /** Text of one frame between sites, of a question, or of one part of an answer. */
  textBytes: 1000,
  /** Parts of one answer. */
  answerParts: 250,
} as const

/**
 * An ordered message stays on the token until the token is back at the message's origin. By then every member
 * has the message. `payload` is printable ASCII (JSON of `core/replicated/messages.ts`).
 */
export interface OrderedMessage {
  readonly seq: number
  readonly origin: NodeId
  readonly payload: string
}

/**
 * A right that one member has learnt of, sent to the others as its remaining time (SPEC L8). `right` is its
 * name (`voice`, `vote:<ticket>:<voter>`). The owner rewrites or removes its entry at each visit of the
 * token.
 */
export interface RightEntry {
  readonly owner: NodeId
  readonly right: string
  readonly epoch: number
  readonly remaining: Millis
}

/**
 * The tag of a lease at the witness, as its reader last saw it. The tag is spread so that all members watch
 * the lease (SPEC W11).
 */
export interface WatchEntry {
  readonly owner: NodeId
  readonly name: string
  /** Identifies the witness object: the first 8 hex digits of its incarnation id. */
  readonly witness: string
  readonly epoch: number
  readonly seq: number
}

/** A member's report about itself. It is opaque to the ring; `health.ts` has the layout. */
export interface HealthSlot {
  readonly owner: NodeId
  readonly bytes: Uint8Array
}

export interface TokenFrame {
  readonly kind: "token"
  readonly ring: RingId
  /**
   * Increases by one each time a member handles the token. A member handles only a higher number than before
   * on this ring.
   */
  readonly number: number
  /** The last sequence number given to an ordered message on this ring. */
  readonly seq: number
  /**
   * All members have received, and stored where needed, all messages up to this one (Totem's
   * all-received-up-to).
   */
  readonly aru: number
  /** The member that lowered `aru`; 0 if no member did. */
  readonly aruBy: number
  readonly messages: readonly OrderedMessage[]
  readonly rights: readonly RightEntry[]
  readonly watches: readonly WatchEntry[]
  readonly health: readonly HealthSlot[]
}

/** The successor's answer to each token that it receives, whether it handles that token or not. */
export interface TokenAckFrame {
  readonly kind: "token-ack"
  readonly ring: RingId
  readonly number: number
}

/** A member with something to send asks the representative to release the token immediately. */
export interface TokenWantedFrame {
  readonly kind: "token-wanted"
  readonly ring: RingId
}

/**
 * "Are you there?" Sent to the predecessor when the token is overdue, and to nodes off the ring. The answer
 * has the same id.
 */
export interface ProbeFrame {
  readonly kind: "probe" | "probe-ack"
  readonly id: number
}

/**
 * "Does this link work in both directions, and how well?" The answer uses the same link. Each side also sends
 * how many frames it has sent there, and how well frames reach it from the other side (SPEC LN).
 */
export interface LinkProbeFrame {
  readonly kind: "link-probe" | "link-answer"
  readonly id: number
  /**
   * The link that the frame is sent over, from 0. The receiver compares it with where the frame arrives,
   * because two links may share a network by mistake.
   */
  readonly link: number
  /** Frames that the sender has sent to the receiver over this link since it started, this one included. */
  readonly sent: number
  readonly report: LinkReport
}

/** A node's measurements of the frames that reach it over one link. */
export interface LinkReport {
  readonly state: LinkState
  /** Share of frames lost, in millionths. */
  readonly loss: number
  readonly jitter: Millis
}

export type LinkState = "up" | "suspect" | "down"

/**
 * An operator measures a link (SPEC LN12). The answer uses the same link and has the same length.
 *
 * `at` and `before` are 0 in a `ping`.
 */
export interface PingFrame {
  readonly kind: "ping" | "ping-answer"
  readonly id: number
  /** The link that the frame is sent over, from 0. */
  readonly link: number
  /** When the ping arrived, by the clock of the node that answers, in microseconds. */
  readonly at: number
  /** Which pings before this one arrived over this link: bit n stands for the id `id - 1 - n`. */
  readonly before: number
  /** Zero bytes that pad the frame to the size that the operator requested. */
  readonly padding: number
}

/** Bytes of the datagram that carries a ping without padding. */
export const pingBytesMin = datagramBytesMax - bodyBytesMax + 18

/**
 * An operator's agent asks another one (SPEC LN13). The answer may have many parts, and the asking node
 * requests each of them separately.
 */
export interface QuestionFrame {
  readonly kind: "question"
  readonly id: number
  /** The requested part of the answer, from 0. */
  readonly part: number
  /** JSON in printable ASCII. Empty after the first part has arrived. */
  readonly text: string
}

export interface AnswerFrame {
  readonly kind: "answer"
  readonly id: number
  readonly part: number
  /** Number of parts of the whole answer. */
  readonly parts: number
  readonly text: string
}

/** Sent to nodes off the ring with each probe and each answer: the sender's view of the network. */
export interface ReachabilityFrame {
  readonly kind: "reachability"
  /** Nodes that the sender reaches both ways, as far as it knows. */
  readonly reaches: readonly NodeId[]
  /** The members of the sender's ring; empty while the sender gathers. */
  readonly ring: readonly NodeId[]
}

export interface Accusation {
  readonly by: NodeId
  readonly of: NodeId
}

/** Sent with a join if a node is accused, so that all nodes learn whether the two still hear each other. */
export interface EvidenceFrame {
  readonly kind: "evidence"
  /**
   * How many times the sender has started to gather. A node that echoes this round or a later one has heard
   * the sender.
   */
  readonly round: number
  /** The latest round that the sender has heard from each node. */
  readonly echoes: readonly Echo[]
  /** Accusations of other nodes that the sender has heard of. */
  readonly relayed: readonly Accusation[]
}

export interface Echo {
  readonly node: NodeId
  readonly round: number
}

export interface PeerIncarnation {
  readonly node: NodeId
  readonly incarnation: Incarnation
}

/** Sent while gathering: which peers the sender hears, and with which nodes it would form a ring. */
export interface JoinFrame {
  readonly kind: "join"
  /** The highest ring sequence the sender has stored or seen. */
  readonly sequence: number
  /** Peers whose frames arrive from their current incarnation, and the sender itself. */
  readonly hears: readonly PeerIncarnation[]
  /** Peers that left `misses` consecutive transmissions unanswered. */
  readonly accuses: readonly NodeId[]
  /** The nodes with which the sender would form a ring, given what it knows now. */
  readonly proposal: readonly NodeId[]
  /** The sender runs at least one service. Of two equal halves, the one with an owner wins. */
  readonly owner: boolean
  /** The configuration in use. */
  readonly configuration: ConfigurationMark
}

/** Identifies a configuration (SPEC LC6). */
export interface ConfigurationMark {
  readonly version: number
  /** The first 8 hex digits of its checksum. */
  readonly checksum: string
  /** A ring has ordered this configuration. Otherwise the sender only read it from its own file. */
  readonly confirmed: boolean
  /**
   * The sender has lost its record since, so it does not know whether a ring has ordered the configuration of
   * its file.
   */
  readonly forgot?: boolean
}

/**
 * Passes each agreed member once, and each member notes that it has committed. Back at the representative,
 * this frame starts the ring.
 */
export interface CommitFrame {
  readonly kind: "commit"
  readonly ring: RingId
  readonly members: readonly PeerIncarnation[]
  /** How many members have committed, in ring order from the representative. */
  readonly committed: number
}

export interface CommitAckFrame {
  readonly kind: "commit-ack"
  readonly ring: RingId
  readonly committed: number
}

/** From site to site: JSON in printable ASCII. */
export interface SiteFrame {
  readonly kind: "site"
  readonly text: string
}

export type Frame =
  | TokenFrame
  | TokenAckFrame
  | TokenWantedFrame
  | ProbeFrame
  | LinkProbeFrame
  | PingFrame
  | QuestionFrame
  | AnswerFrame
  | ReachabilityFrame
  | EvidenceFrame
  | JoinFrame
  | CommitFrame
  | CommitAckFrame
  | SiteFrame

/** Why a datagram was dropped. Each reason is counted. Cheap checks come before decryption. */
export type DropReason =
  | "too-short"
  | "too-long"
  | "not-ours"
  | "version"
  | "wrong-cluster"
  | "unknown-node"
  | "not-for-us"
  | "unknown-key"
  | "no-session"
  | "stale-incarnation"
  | "replayed"
  | "forged"
  | "malformed"
