/**
 * One connection of a corosync-qdevice. One pure function: state, event -> state, effects.
 *
 *   greeting --PREINIT--> named --INIT--> ready
 *
 * Votes are always pushed, so a list is answered with `no-change`, which leaves corosync-qdevice waiting. If
 * it repeats the list of a ring that already has a vote, the reply carries that vote.
 *
 * A client that gets an error exits, and systemd stops restarting it after a few attempts. So errors are sent
 * only for messages that no corosync-qdevice sends. Any other problem closes the connection, and the client
 * reconnects.
 */
import { never } from "../../../protocol/assert.ts"
import type { Answer, Vote } from "../protocol/answers.ts"
import type { Frame } from "../protocol/frames.ts"
import type { Algorithm, CorosyncRing, TieBreaker } from "../protocol/options.ts"
import {
  type ErrorCode,
  errorCodes,
  type NodeListRequest,
  type Request,
  readRequest,
} from "../protocol/requests.ts"
import { sameCorosyncRing } from "../vote/state.ts"

export interface SessionOptions {
  /** Names of the clusters that this service knows. */
  readonly clusters: ReadonlySet<string>
  readonly tls: "unsupported" | "supported"
  readonly isCertificateRequired: boolean
}

/** What a corosync-qdevice has reported about itself and its cluster. */
export interface Device {
  readonly cluster: string
  readonly node: number
  readonly algorithm: Exclude<Algorithm, "test">
  readonly tieBreaker: TieBreaker
  /** Interval between its echo requests, in milliseconds. */
  readonly heartbeat: number
  /** The process has not been connected before, so it has probably just read its settings. */
  readonly isFirstConnection: boolean
  readonly keepsActivePartition: boolean
  readonly ring: CorosyncRing
  readonly configured: readonly number[]
  /** `totem.config_version` of corosync.conf, if it has one. */
  readonly version: bigint | undefined
  /** Undefined until it has sent its first membership list. */
  readonly members: readonly number[] | undefined
  readonly heuristics: "pass" | "fail" | "undefined"
  readonly quorate: boolean
  /** The last vote, and the ring that it is for. */
  readonly answered: { readonly ring: CorosyncRing; readonly vote: "ack" | "nack" } | undefined
}

export type Session =
  | { readonly phase: "greeting"; readonly isSecure: boolean }
  | { readonly phase: "named"; readonly isSecure: boolean; readonly cluster: string }
  | { readonly phase: "ready"; readonly isSecure: boolean; readonly device: Device; readonly pushes: number }

export type SessionEvent =
  | { readonly kind: "received"; readonly frame: Frame }
  | { readonly kind: "secured" }
  | { readonly kind: "decided"; readonly ring: CorosyncRing; readonly vote: "ack" | "nack" }

export type SessionEffect =
  | { readonly kind: "send"; readonly answer: Answer }
  /** The connection switches to TLS. */
  | { readonly kind: "start-tls" }
  | { readonly kind: "close"; readonly reason: CloseReason }
  /** The client has identified itself. */
  | { readonly kind: "introduced"; readonly device: Device }
  /** Both lists have arrived, and one of them or the result of the heuristics has changed. */
  | { readonly kind: "partition-reported"; readonly device: Device }
  | { readonly kind: "quorum-reported"; readonly quorate: boolean }

export type CloseReason = "unknown-cluster" | "tls-not-configured"

export interface SessionStep {
  readonly session: Session
  readonly effects: readonly SessionEffect[]
}

export const newSession: Session = { phase: "greeting", isSecure: false }

/** Limits of the original server, in milliseconds. */
const heartbeatMin = 1_000
const heartbeatMax = 120_000

export function step(session: Session, event: SessionEvent, options: SessionOptions): SessionStep {
  switch (event.kind) {
    case "secured":
      return { session: { ...session, isSecure: true }, effects: [] }
    case "decided":
      return decided(session, event)
    case "received": {
      const request = readRequest(event.frame.type, event.frame.body)
      return request.kind === "refused"
        ? { session, effects: [serverError(request.code, request.sequence)] }
        : received(session, request, options)
    }
    default:
      return never(event)
  }
}

/** Pushes the vote, unless the client has moved to another ring meanwhile. */
function decided(session: Session, { ring, vote }: Extract<SessionEvent, { kind: "decided" }>): SessionStep {
  if (session.phase !== "ready" || !sameCorosyncRing(session.device.ring, ring))
    return { session, effects: [] }
  const pushes = session.pushes + 1
  return {
    session: { ...session, pushes, device: { ...session.device, answered: { ring, vote } } },
    effects: [send({ kind: "vote-info", sequence: pushes, ring, vote })],
  }
}

function received(session: Session, request: Request, options: SessionOptions): SessionStep {
  switch (request.kind) {
    case "preinit":
      return greeted(session, request, options)
    case "start-tls":
      if (session.phase !== "named") return refuse(session, errorCodes.preinitRequired)
      return options.tls === "unsupported"
        ? close(session, "tls-not-configured")
        : { session, effects: [{ kind: "start-tls" }] }
    case "init":
      return introduced(session, request)
    default:
      return session.phase === "ready"
        ? reported(session, request)
        : refuse(session, errorCodes.initRequired, "sequence" in request ? request.sequence : undefined)
  }
}

function greeted(
  session: Session,
  { clusterName, sequence }: Extract<Request, { kind: "preinit" }>,
  { clusters, tls, isCertificateRequired }: SessionOptions,
): SessionStep {
  if (session.phase === "ready") return refuse(session, errorCodes.unexpectedMessage, sequence)
  if (!clusters.has(clusterName)) return close(session, "unknown-cluster")
  return {
    session: { phase: "named", isSecure: session.isSecure, cluster: clusterName },
    effects: [send({ kind: "preinit-reply", sequence, tls, isCertificateRequired })],
  }
}

function introduced(session: Session, request: Extract<Request, { kind: "init" }>): SessionStep {
  const withLists = request.supportedMessages !== undefined
  const reply = (code: ErrorCode): SessionEffect =>
    send({ kind: "init-reply", sequence: request.sequence, code, withLists })
  const refused = (code: ErrorCode): SessionStep => ({ session, effects: [reply(code)] })
  const { node, algorithm, heartbeat, tieBreaker, ring } = request
  if (session.phase !== "named") return refused(errorCodes.preinitRequired)
  if (node === undefined || algorithm === undefined || heartbeat === undefined)
    return refused(errorCodes.missingOption)
  if (tieBreaker === undefined || ring === undefined) return refused(errorCodes.missingOption)
  if (!isHeartbeat(heartbeat)) return refused(errorCodes.invalidHeartbeat)
  if (algorithm === "test") return refused(errorCodes.unsupportedAlgorithm)
  const device: Device = {
    cluster: session.cluster,
    node,
    algorithm,
    heartbeat,
    tieBreaker,
    ring,
    keepsActivePartition: false,
    configured: [],
    version: undefined,
    members: undefined,
    heuristics: "undefined",
    quorate: false,
    answered: undefined,
    // A process numbers its messages from 1, across connections: PREINIT, perhaps STARTTLS, and INIT.
    isFirstConnection: request.sequence === (session.isSecure ? 3 : 2),
  }
  return {
    session: { phase: "ready", isSecure: session.isSecure, device, pushes: 0 },
    effects: [reply(errorCodes.none), { kind: "introduced", device }],
  }
}

type Ready = Extract<Session, { phase: "ready" }>

function reported(
  session: Ready,
  request: Exclude<Request, { kind: "preinit" | "start-tls" | "init" }>,
): SessionStep {
  const { device } = session
  const { ring } = device
  switch (request.kind) {
    case "echo":
      return { session, effects: [send({ kind: "echo-reply", body: request.body })] }
    case "vote-info-reply":
      return { session, effects: [] }
    case "set-option": {
      const { sequence, heartbeat, keepsActivePartition } = request
      if (heartbeat !== undefined && !isHeartbeat(heartbeat))
        return refuse(session, errorCodes.invalidHeartbeat, sequence)
      const changed = {
        ...device,
        heartbeat: heartbeat ?? device.heartbeat,
        keepsActivePartition: keepsActivePartition ?? device.keepsActivePartition,
      }
      const answer = send({ kind: "set-option-reply", sequence, heartbeat, keepsActivePartition })
      return { session: { ...session, device: changed }, effects: [answer] }
    }
    case "node-list":
      return listed(session, request)
    case "ask-for-vote": {
      const answer = { kind: "ask-for-vote-reply", sequence: request.sequence, ring } as const
      return { session, effects: [send({ ...answer, vote: knownVote(device) ?? "ask-later" })] }
    }
    case "heuristics-change": {
      const { sequence, heuristics } = request
      const answer = {
        kind: "heuristics-change-reply",
        sequence,
        ring,
        vote: "no-change",
        heuristics,
      } as const
      const changed = { ...device, heuristics }
      return { session: { ...session, device: changed }, effects: [send(answer), ...report(changed)] }
    }
    default:
      return never(request)
  }
}

function listed(session: Ready, request: NodeListRequest): SessionStep {
  const { sequence, listKind, quorate = false } = request
  const nodes = request.nodes.map(({ node }) => node)
  const before = session.device
  if (listKind !== "quorum" && !nodes.includes(before.node)) {
    const isMembership = listKind === "membership"
    const code = isMembership ? errorCodes.invalidMembershipList : errorCodes.invalidConfigurationList
    return refuse(session, code, sequence)
  }
  const device = noted(before, request, nodes)
  const vote = listKind === "membership" ? (knownVote(device) ?? "no-change") : "no-change"
  const answer = send({ kind: "node-list-reply", sequence, listKind, ring: device.ring, vote })
  const news: readonly SessionEffect[] =
    listKind === "quorum" ? [{ kind: "quorum-reported", quorate }] : report(device)
  return { session: { ...session, device }, effects: [answer, ...news] }
}

function noted(device: Device, request: NodeListRequest, nodes: readonly number[]): Device {
  const { listKind, ring = device.ring, quorate = false, heuristics = "undefined" } = request
  if (listKind === "quorum") return { ...device, quorate }
  return listKind === "membership"
    ? { ...device, ring, members: nodes, heuristics }
    : { ...device, configured: nodes, version: request.version }
}

function report(device: Device): readonly SessionEffect[] {
  const isComplete = device.members !== undefined && device.configured.length > 0
  return isComplete ? [{ kind: "partition-reported", device }] : []
}

/** The vote that was sent to corosync-qdevice for its current ring. */
function knownVote({ answered, ring }: Device): Vote | undefined {
  return answered !== undefined && sameCorosyncRing(answered.ring, ring) ? answered.vote : undefined
}

function isHeartbeat(heartbeat: number): boolean {
  return heartbeat >= heartbeatMin && heartbeat <= heartbeatMax
}

function send(answer: Answer): SessionEffect {
  return { kind: "send", answer }
}

function serverError(code: ErrorCode, sequence?: number): SessionEffect {
  return send({ kind: "server-error", code, sequence })
}

function refuse(session: Session, code: ErrorCode, sequence?: number): SessionStep {
  return { session, effects: [serverError(code, sequence)] }
}

function close(session: Session, reason: CloseReason): SessionStep {
  return { session, effects: [{ kind: "close", reason }] }
}
