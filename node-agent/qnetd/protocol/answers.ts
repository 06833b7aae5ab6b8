/** Messages from the server to corosync-qdevice. Options are in the same order as in corosync-qnetd. */
import { never } from "../../../protocol/assert.ts"
import { ByteWriter } from "../../../protocol/bytes.ts"
import {
  algorithms,
  type CorosyncRing,
  knownOptions,
  type ListKind,
  OptionWriter,
  optionNumbers as option,
} from "./options.ts"
import { type ErrorCode, knownMessages, messageNumbers } from "./requests.ts"

/** Clients refuse a server with a lower limit. */
export const messageBytesMax = 32_768

export type Vote = "ack" | "nack" | "ask-later" | "wait-for-reply" | "no-change"
const votes: Readonly<Record<Vote, number>> = {
  ack: 1,
  nack: 2,
  "ask-later": 3,
  "wait-for-reply": 4,
  "no-change": 5,
}
const listKinds: Readonly<Record<ListKind, number>> = {
  "initial-configuration": 0,
  "changed-configuration": 1,
  membership: 2,
  quorum: 3,
}

export type Answer =
  | {
      readonly kind: "preinit-reply"
      readonly sequence: number
      readonly tls: "unsupported" | "supported"
      readonly isCertificateRequired: boolean
    }
  | {
      readonly kind: "init-reply"
      readonly sequence: number
      readonly code: ErrorCode
      /** The client sent its own lists. */
      readonly withLists: boolean
    }
  | { readonly kind: "server-error"; readonly sequence: number | undefined; readonly code: ErrorCode }
  | {
      readonly kind: "set-option-reply"
      readonly sequence: number
      readonly heartbeat: number | undefined
      readonly keepsActivePartition: boolean | undefined
    }
  | { readonly kind: "echo-reply"; readonly body: Uint8Array }
  | {
      readonly kind: "node-list-reply"
      readonly sequence: number
      readonly listKind: ListKind
      readonly ring: CorosyncRing
      readonly vote: Vote
    }
  | {
      readonly kind: "ask-for-vote-reply" | "vote-info"
      readonly sequence: number
      readonly ring: CorosyncRing
      readonly vote: Vote
    }
  | {
      readonly kind: "heuristics-change-reply"
      readonly sequence: number
      readonly ring: CorosyncRing
      readonly vote: Vote
      readonly heuristics: "pass" | "fail"
    }

export function encodeAnswer(answer: Answer): Uint8Array {
  const body = new ByteWriter(messageBytesMax)
  const type = writeBody(answer, body, new OptionWriter(body))
  const bytes = body.finish()
  const message = new ByteWriter(messageBytesMax)
  message.u16(type)
  message.u32(bytes.length)
  message.bytes(bytes)
  return message.finish()
}

/** Returns the number of the message. */
function writeBody(answer: Answer, body: ByteWriter, options: OptionWriter): number {
  switch (answer.kind) {
    case "preinit-reply":
      options.u32(option.sequence, answer.sequence)
      options.u8(option.tlsSupport, Number(answer.tls === "supported"))
      options.u8(option.clientCertificateRequired, Number(answer.isCertificateRequired))
      return messageNumbers.preinitReply
    case "init-reply":
      options.u16(option.errorCode, answer.code)
      if (answer.withLists) {
        options.numbers(option.supportedMessages, knownMessages)
        options.numbers(option.supportedOptions, knownOptions)
      }
      options.u32(option.sequence, answer.sequence)
      options.u32(option.requestBytesMax, messageBytesMax)
      options.u32(option.replyBytesMax, messageBytesMax)
      options.numbers(option.supportedAlgorithms, [...algorithms.keys()])
      return messageNumbers.initReply
    case "server-error":
      if (answer.sequence !== undefined) options.u32(option.sequence, answer.sequence)
      options.u16(option.errorCode, answer.code)
      return messageNumbers.serverError
    case "set-option-reply":
      options.u32(option.sequence, answer.sequence)
      if (answer.heartbeat !== undefined) options.u32(option.heartbeat, answer.heartbeat)
      if (answer.keepsActivePartition !== undefined)
        options.u8(option.keepsActivePartition, Number(answer.keepsActivePartition))
      return messageNumbers.setOptionReply
    case "echo-reply":
      body.bytes(answer.body)
      return messageNumbers.echoReply
    case "node-list-reply":
      options.u32(option.sequence, answer.sequence)
      options.u8(option.listKind, listKinds[answer.listKind])
      options.ring(answer.ring)
      options.u8(option.vote, votes[answer.vote])
      return messageNumbers.nodeListReply
    case "ask-for-vote-reply":
      writeVote(answer, options)
      return messageNumbers.askForVoteReply
    case "vote-info":
      writeVote(answer, options)
      return messageNumbers.voteInfo
    case "heuristics-change-reply":
      writeVote(answer, options)
      options.u8(option.heuristics, answer.heuristics === "pass" ? 1 : 2)
      return messageNumbers.heuristicsChangeReply
    default:
      return never(answer)
  }
}

function writeVote(
  { sequence, vote, ring }: { readonly sequence: number; readonly vote: Vote; readonly ring: CorosyncRing },
  options: OptionWriter,
): void {
  options.u32(option.sequence, sequence)
  options.u8(option.vote, votes[vote])
  options.ring(ring)
}
