/**
 * The options of corosync-qdevice's messages: type, length and value, in any order. Unknown types are
 * skipped, and a repeated option replaces the earlier one, as the original server does. Pure.
 */
import { ByteReader, type ByteWriter } from "../../../protocol/bytes.ts"

/** Identifies one Corosync membership. */
export interface CorosyncRing {
  /** The ring's representative. */
  readonly node: number
  readonly sequence: bigint
}

export type TieBreaker =
  { readonly kind: "lowest" | "highest" } | { readonly kind: "node"; readonly node: number }

export interface NodeEntry {
  readonly node: number
  /** Only in quorum node lists. */
  readonly state: "member" | "dead" | "leaving" | undefined
}

/** The options of a message. A missing option is `undefined`. */
export interface Options {
  sequence?: number
  clusterName?: string
  supportedMessages?: readonly number[]
  supportedOptions?: readonly number[]
  node?: number
  algorithm?: Algorithm
  heartbeat?: number
  ring?: CorosyncRing
  /** `totem.config_version` of corosync.conf. */
  version?: bigint
  tieBreaker?: TieBreaker
  listKind?: ListKind
  nodes: NodeEntry[]
  quorate?: boolean
  heuristics?: "pass" | "fail"
  keepsActivePartition?: boolean
}

export type Algorithm = (typeof algorithms)[number]
/** Indexed by their wire codes. */
export const algorithms = ["test", "ffsplit", "2nodelms", "lms"] as const

export type ListKind = (typeof listKinds)[number]
const listKinds = ["initial-configuration", "changed-configuration", "membership", "quorum"] as const

const nodeStates = [undefined, "member", "dead", "leaving"] as const

/** Numbers of the options that are read or written. */
export const optionNumbers = {
  sequence: 0,
  clusterName: 1,
  tlsSupport: 2,
  clientCertificateRequired: 3,
  supportedMessages: 4,
  supportedOptions: 5,
  errorCode: 6,
  requestBytesMax: 7,
  replyBytesMax: 8,
  node: 9,
  supportedAlgorithms: 10,
  algorithm: 11,
  heartbeat: 12,
  ring: 13,
  version: 14,
  nodeState: 16,
  nodeEntry: 17,
  listKind: 18,
  vote: 19,
  quorate: 20,
  tieBreaker: 21,
  heuristics: 22,
  keepsActivePartition: 23,
} as const

/** All options of the current protocol version. The server advertises them as supported. */
export const knownOptions: readonly number[] = Array.from({ length: 24 }, (_, number) => number)

/** Returns `undefined` if any option is malformed, or if there is none. */
export function readOptions(body: Uint8Array): Options | undefined {
  const options: Options = { nodes: [] }
  const isRead =
    body.length > 0 && eachOption(body, (number, reader, length) => read(options, number, reader, length))
  return isRead ? options : undefined
}

function eachOption(
  bytes: Uint8Array,
  handle: (number: number, value: ByteReader, length: number) => boolean,
): boolean {
  const reader = new ByteReader(bytes)
  while (reader.at < bytes.length) {
    const number = reader.u16()
    const length = reader.u16()
    const value = reader.bytes(length)
    if (reader.failed || !handle(number, new ByteReader(value), length)) return false
  }
  return true
}

/** Stores one option. Returns `false` if its length or its value is wrong. */
function read(options: Options, number: number, value: ByteReader, length: number): boolean {
  switch (number) {
    case optionNumbers.sequence:
      options.sequence = value.u32()
      break
    case optionNumbers.clusterName:
      options.clusterName = new TextDecoder().decode(value.bytes(length))
      break
    case optionNumbers.supportedMessages:
      options.supportedMessages = numbers(value, length)
      break
    case optionNumbers.supportedOptions:
      options.supportedOptions = numbers(value, length)
      break
    case optionNumbers.node:
      options.node = value.u32()
      break
    case optionNumbers.algorithm:
      options.algorithm = oneOf(algorithms, value, value.u16())
      break
    case optionNumbers.heartbeat:
      options.heartbeat = value.u32()
      break
    case optionNumbers.ring:
      options.ring = { node: value.u32(), sequence: u64(value) }
      break
    case optionNumbers.version:
      options.version = u64(value)
      break
    case optionNumbers.tieBreaker:
      options.tieBreaker = tieBreaker(value)
      break
    case optionNumbers.listKind:
      options.listKind = oneOf(listKinds, value, value.u8())
      break
    case optionNumbers.quorate:
      options.quorate = value.within(value.u8(), 0, 1) === 1
      break
    case optionNumbers.heuristics:
      options.heuristics = value.within(value.u8(), 1, 2) === 1 ? "pass" : "fail"
      break
    case optionNumbers.keepsActivePartition:
      options.keepsActivePartition = value.within(value.u8(), 0, 1) === 1
      break
    case optionNumbers.nodeEntry:
      return readEntry(options, value.bytes(length))
    default:
      return true
  }
  return value.finish(undefined).kind === "ok"
}

function u64(value: ByteReader): bigint {
  return (BigInt(value.u32()) << 32n) | BigInt(value.u32())
}

function numbers(value: ByteReader, length: number): readonly number[] {
  if (length % 2 !== 0) value.refuse("truncated")
  return Array.from({ length: Math.floor(length / 2) }, () => value.u16())
}

function oneOf<T>(names: readonly T[], value: ByteReader, number: number): T {
  return names[value.within(number, 0, names.length - 1)] as T
}

function tieBreaker(value: ByteReader): TieBreaker {
  const mode = value.within(value.u8(), 1, 3)
  const node = value.u32()
  return mode === 3 ? { kind: "node", node } : { kind: mode === 1 ? "lowest" : "highest" }
}

function readEntry(options: Options, bytes: Uint8Array): boolean {
  let node = 0
  let state: NodeEntry["state"]
  const isRead = eachOption(bytes, (number, value) => {
    if (number === optionNumbers.node) node = value.u32()
    else if (number === optionNumbers.nodeState) state = nodeStates[value.within(value.u8(), 1, 3)]
    else return true
    return value.finish(undefined).kind === "ok"
  })
  if (node !== 0) options.nodes.push({ node, state })
  return isRead && node !== 0
}

/** Writes the options of one message. */
export class OptionWriter {
  readonly #writer: ByteWriter

  constructor(writer: ByteWriter) {
    this.#writer = writer
  }

  u8(option: number, value: number): void {
    this.#begin(option, 1)
    this.#writer.u8(value)
  }

  u16(option: number, value: number): void {
    this.#begin(option, 2)
    this.#writer.u16(value)
  }

  u32(option: number, value: number): void {
    this.#begin(option, 4)
    this.#writer.u32(value)
  }

  numbers(option: number, values: readonly number[]): void {
    this.#begin(option, 2 * values.length)
    for (const value of values) this.#writer.u16(value)
  }

  ring({ node, sequence }: CorosyncRing): void {
    this.#begin(optionNumbers.ring, 12)
    this.#writer.u32(node)
    this.#writer.u32(Number(sequence >> 32n))
    this.#writer.u32(Number(sequence & 0xffff_ffffn))
  }

  #begin(option: number, length: number): void {
    this.#writer.u16(option)
    this.#writer.u16(length)
  }
}
