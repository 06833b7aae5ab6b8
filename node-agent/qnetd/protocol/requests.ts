/** Messages from corosync-qdevice: a six-byte header followed by options. Pure. */
import { type ListKind, type NodeEntry, type Options, readOptions } from "./options.ts"

/** Wire codes of the message types, in both directions. */
export const messageNumbers = {
  preinit: 0,
  preinitReply: 1,
  startTls: 2,
  init: 3,
  initReply: 4,
  serverError: 5,
  setOption: 6,
  setOptionReply: 7,
  echoRequest: 8,
  echoReply: 9,
  nodeList: 10,
  nodeListReply: 11,
  askForVote: 12,
  askForVoteReply: 13,
  voteInfo: 14,
  voteInfoReply: 15,
  heuristicsChange: 16,
  heuristicsChangeReply: 17,
} as const

/** All messages of the current protocol version. The server advertises them as supported. */
export const knownMessages: readonly number[] = Object.values(messageNumbers)

/** Wire codes of the errors with which a message can be answered. */
export const errorCodes = {
  none: 0,
  unsupportedMessage: 4,
  preinitRequired: 6,
  missingOption: 7,
  unexpectedMessage: 8,
  malformed: 9,
  initRequired: 11,
  unsupportedAlgorithm: 12,
  invalidHeartbeat: 13,
  invalidConfigurationList: 18,
  invalidMembershipList: 19,
} as const

export type ErrorCode = (typeof errorCodes)[keyof typeof errorCodes]

type Has<Name extends keyof Options> = { readonly [Key in Name]-?: NonNullable<Options[Key]> }

export type Request =
  | ({ readonly kind: "preinit"; readonly sequence: number } & Has<"clusterName">)
  | { readonly kind: "start-tls" }
  | ({ readonly kind: "init"; readonly sequence: number } & Pick<
      Options,
      "supportedMessages" | "supportedOptions"
    > &
      Partial<Has<"node" | "algorithm" | "heartbeat" | "tieBreaker" | "ring">>)
  | ({ readonly kind: "set-option"; readonly sequence: number } & Pick<
      Options,
      "heartbeat" | "keepsActivePartition"
    >)
  /** The reply echoes the body. */
  | { readonly kind: "echo"; readonly body: Uint8Array }
  | NodeListRequest
  | { readonly kind: "ask-for-vote"; readonly sequence: number }
  | { readonly kind: "vote-info-reply" }
  | { readonly kind: "heuristics-change"; readonly sequence: number; readonly heuristics: "pass" | "fail" }

export interface NodeListRequest extends Pick<Options, "ring" | "version" | "quorate" | "heuristics"> {
  readonly kind: "node-list"
  readonly sequence: number
  readonly listKind: ListKind
  readonly nodes: readonly NodeEntry[]
}

/** An unusable message, with the fields needed for the error reply. */
export interface Refusal {
  readonly kind: "refused"
  readonly code: ErrorCode
  readonly sequence: number | undefined
}

/** Reads one message. Any input yields a request or a refusal. */
export function readRequest(type: number, body: Uint8Array): Request | Refusal {
  if (!knownMessages.includes(type)) return refused(errorCodes.unsupportedMessage)
  const options = readOptions(body)
  if (options === undefined) return refused(errorCodes.malformed)
  const { sequence } = options
  const request = requestOf(type, body, options)
  return (
    request ?? refused(isFromClient(type) ? errorCodes.missingOption : errorCodes.unexpectedMessage, sequence)
  )
}

function refused(code: ErrorCode, sequence?: number): Refusal {
  return { kind: "refused", code, sequence }
}

const fromClient: readonly number[] = [
  messageNumbers.preinit,
  messageNumbers.startTls,
  messageNumbers.init,
  messageNumbers.setOption,
  messageNumbers.echoRequest,
  messageNumbers.nodeList,
  messageNumbers.askForVote,
  messageNumbers.voteInfoReply,
  messageNumbers.heuristicsChange,
]

function isFromClient(type: number): boolean {
  return fromClient.includes(type)
}

/** Returns `undefined` if an option is missing, or if only servers send such a message. */
function requestOf(type: number, body: Uint8Array, options: Options): Request | undefined {
  const { sequence, clusterName, heuristics, listKind } = options
  if (type === messageNumbers.echoRequest) return { kind: "echo", body }
  if (type === messageNumbers.startTls) return { kind: "start-tls" }
  if (sequence === undefined) return undefined
  switch (type) {
    case messageNumbers.preinit:
      return clusterName === undefined ? undefined : { kind: "preinit", sequence, clusterName }
    case messageNumbers.init:
      return { ...options, kind: "init", sequence }
    case messageNumbers.setOption:
      return { ...options, kind: "set-option", sequence }
    case messageNumbers.nodeList:
      return listKind === undefined || !isComplete(listKind, options)
        ? undefined
        : { ...options, kind: "node-list", sequence, listKind }
    case messageNumbers.askForVote:
      return { kind: "ask-for-vote", sequence }
    case messageNumbers.voteInfoReply:
      return { kind: "vote-info-reply" }
    case messageNumbers.heuristicsChange:
      return heuristics === undefined ? undefined : { kind: "heuristics-change", sequence, heuristics }
    default:
      return undefined
  }
}

function isComplete(listKind: ListKind, { ring, quorate }: Options): boolean {
  if (listKind === "membership") return ring !== undefined
  return listKind !== "quorum" || quorate !== undefined
}
