/**
 * Filters for UDP sockets in classic BPF. The kernel drops a datagram that the filter does not pass before it
 * is queued. Reading beyond the end of a datagram also drops it.
 */
import { isIPv6 } from "node:net"
import { ipv6Groups, unzoned } from "../../../protocol/configuration/address.ts"
import type { UdpAddress } from "../../../protocol/configuration/cluster.ts"

/** Consecutive instructions, each a `struct sock_filter` of linux/filter.h. */
export type FilterProgram = Buffer

export const instructionBytes = 8

const loadWord = 0x20
const loadHalf = 0x28
const jumpEqual = 0x15
const jumpGreater = 0x25
const returnConstant = 0x06
/** Offsets are relative to the UDP header, or to the IP header if this constant (SKF_NET_OFF) is added. */
const networkHeader = 0xfff0_0000
const udpHeader = 8

/** The value loaded from the datagram must equal `value`. */
export interface FilterCondition {
  readonly load: Buffer
  readonly value: number
}

export const passAll: FilterProgram = keep(0xffff_ffff)
export const passNone: FilterProgram = keep(0)

/** Loads four bytes of the datagram. */
export function word(offset: number): Buffer {
  return instruction(loadWord, 0, 0, udpHeader + offset)
}

/** Runs `then` if all conditions are met, otherwise `otherwise`. */
export function decide(
  conditions: readonly FilterCondition[],
  then: FilterProgram,
  otherwise: FilterProgram,
): FilterProgram {
  const body = conditions.flatMap(({ load, value }, index) => {
    const after = 2 * (conditions.length - index - 1) + then.length / instructionBytes
    return [load, instruction(jumpEqual, 0, after, value)]
  })
  return Buffer.concat([...body, then, otherwise])
}

/** Passes a datagram if the loaded value is above `least` and at most `most`. */
export function passBetween(load: Buffer, least: number, most: number): FilterProgram {
  const above = instruction(jumpGreater, 0, 2, least)
  const beyond = instruction(jumpGreater, 1, 0, most)
  return Buffer.concat([load, above, beyond, passAll, passNone])
}

/** For a raw socket: passes a packet if its four bytes at `offset` are one of the values. */
export function passAnyOf(offset: number, values: readonly number[]): FilterProgram {
  const tests = values.flatMap((value) => [instruction(jumpEqual, 0, 1, value), passAll])
  return Buffer.concat([instruction(loadWord, 0, 0, offset), ...tests, passNone])
}

/** Conditions that match datagrams from this address and, if given, from this port. */
export function sentFrom({ host }: UdpAddress, port: number | undefined): readonly FilterCondition[] {
  const address = unzoned(host).address
  const groups = isIPv6(address) ? ipv6Groups(address) : undefined
  const source = groups === undefined ? sourceOfIpv4(address) : sourceOfIpv6(groups)
  if (port === undefined) return source
  return [{ load: instruction(loadHalf, 0, 0, 0), value: port }, ...source]
}

function sourceOfIpv4(address: string): readonly FilterCondition[] {
  const value = Buffer.from(address.split(".").map(Number)).readUInt32BE()
  return [{ load: instruction(loadWord, 0, 0, networkHeader + 12), value }]
}

function sourceOfIpv6(groups: readonly number[]): readonly FilterCondition[] {
  return [0, 2, 4, 6].map((index) => ({
    load: instruction(loadWord, 0, 0, networkHeader + 8 + 2 * index),
    value: (groups[index] ?? 0) * 0x1_0000 + (groups[index + 1] ?? 0),
  }))
}

function keep(bytes: number): Buffer {
  return instruction(returnConstant, 0, 0, bytes)
}

function instruction(code: number, ifTrue: number, ifFalse: number, value: number): Buffer {
  const bytes = Buffer.alloc(instructionBytes)
  bytes.writeUInt16LE(code, 0)
  bytes.writeUInt8(ifTrue, 2)
  bytes.writeUInt8(ifFalse, 3)
  bytes.writeUInt32LE(value, 4)
  return bytes
}
