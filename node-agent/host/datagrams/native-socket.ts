/**
 * A UDP socket from the C library, passed to `dgram` with `bind({ fd })`. Some options must be set
 * before the socket is bound, and Node cannot set others at all.
 *
 * Only creating and binding the socket must succeed. Each option is tried, read back and reported.
 */

import { closeSync } from "node:fs"
import { isIPv6 } from "node:net"
import { ipv6Groups } from "../../../protocol/configuration/address.ts"
import type { UdpAddress } from "../../../protocol/configuration/cluster.ts"
import { attempt } from "../../../protocol/result.ts"
import type { SocketOption } from "../../status/report/host-status.ts"
import { indexOfName } from "../kernel/interface.ts"
import type { InterfaceId } from "../kernel/interface-watch.ts"
import { int32, type Native, NativeFailure } from "../kernel/native.ts"
import { type FilterProgram, instructionBytes } from "./socket-filter.ts"

/** The DSCP class that routers see: EF for links within a site, CS6 for links between sites. */
export type TrafficClass = "EF" | "CS6"

export interface SocketSettings {
  readonly trafficClass: TrafficClass
  /** Send and receive only through this interface. `undefined`: through any. */
  readonly device: InterfaceId | undefined
  /** Receive only from this peer. Another socket with the same address receives from everyone else. */
  readonly peer?: UdpAddress
}

export interface NativeSocket {
  readonly descriptor: number
  readonly options: readonly SocketOption[]
}

/** Room for a few thousand frames while the loop is late. The kernel doubles the requested size. */
export const socketBufferBytes = 1 << 20

/** Linux constants, the same on x64 and arm64. */
const inet = 2
const inet6 = 10
const datagram = 2
const nonBlocking = 0x800
const closeOnExec = 0x8_0000
const levelSocket = 1
const reusePort = 15
const attachFilter = 26
const detachFilter = 27
const levelIp = 0
const levelIpv6 = 41
const ipTos = 1
const ipv6Only = 26
const ipv6TrafficClass = 67
const sendBuffer = 7
const receiveBuffer = 8
const socketPriority = 12
const deviceBound = 25
const sendBufferForce = 32
const receiveBufferForce = 33

/** The class is in the upper six bits of the byte. */
const codePoints: Readonly<Record<TrafficClass, number>> = { EF: 0xb8, CS6: 0xc0 }
/** The highest priority that needs no privilege. */
const priority = 6
const deviceNameMax = 16

/** Closes the socket and throws the kernel's error if the address cannot be bound. */
export function openNativeSocket(native: Native, own: UdpAddress, settings: SocketSettings): NativeSocket {
  const isV6 = isIPv6(own.host.split("%")[0] ?? "")
  const calls = callsOf(native)
  const descriptor = calls.socket(isV6 ? inet6 : inet, datagram | nonBlocking | closeOnExec, 0)
  try {
    if (isV6) calls.set(descriptor, levelIpv6, ipv6Only, int32(1), 4)
    const options = [
      trafficClass(calls, descriptor, isV6, settings.trafficClass),
      // After the traffic class, because setting the class also sets a priority.
      numeric(calls, descriptor, "priority", { set: [socketPriority], get: socketPriority, asked: priority }),
      numeric(calls, descriptor, "receive-buffer", {
        set: [receiveBufferForce, receiveBuffer],
        get: receiveBuffer,
        asked: socketBufferBytes,
      }),
      numeric(calls, descriptor, "send-buffer", {
        set: [sendBufferForce, sendBuffer],
        get: sendBuffer,
        asked: socketBufferBytes,
      }),
      ...(settings.device === undefined ? [] : [device(calls, descriptor, settings.device)]),
    ]
    bind(native, calls, descriptor, own, settings.peer)
    return { descriptor, options }
  } catch (cause) {
    closeSync(descriptor)
    throw cause
  }
}

/**
 * Binds the socket so that peer sockets can share its address.
 *
 * The kernel lets sockets share an address only if all of them allow it and belong to one user. The link's
 * common socket allows it after it has bound the address, so a second agent with the same address fails with
 * EADDRINUSE. The kernel hands a datagram to the socket that is connected to its source, if there is one.
 */
function bind(
  native: Native,
  calls: Calls,
  descriptor: number,
  own: UdpAddress,
  peer: UdpAddress | undefined,
): void {
  const address = socketAddress(own, scopeId(native, own))
  const share = (): number => calls.set(descriptor, levelSocket, reusePort, int32(1), 4)
  if (peer !== undefined) share()
  calls.bind(descriptor, address, address.length)
  if (peer === undefined) {
    share()
    return
  }
  const source = socketAddress(peer, scopeId(native, peer))
  native.declare("connect", "int", ["int", "bytes", "unsigned"])(descriptor, source, source.length)
}

/**
 * Attaches a kernel filter to the socket; `undefined` removes the filter.
 *
 * Datagrams that have already arrived can still be read. If the kernel refuses the filter, the socket stays
 * open and the datagrams are read and rejected one by one.
 */
export function filterSocket(native: Native, descriptor: number, program: FilterProgram | undefined): void {
  const { set } = callsOf(native)
  attempt(() => {
    if (program === undefined) return set(descriptor, levelSocket, detachFilter, int32(0), 4)
    const filter = Buffer.alloc(16)
    filter.writeUInt16LE(program.length / instructionBytes, 0)
    filter.writeBigUInt64LE(native.addressOf(program), 8)
    return set(descriptor, levelSocket, attachFilter, filter, filter.length)
  })
}

/**
 * Returns `false` if Node must send instead, because Node can wait for buffer space and resolve interface
 * names. Throws on any other error.
 */
export type NativeSend = (to: UdpAddress, bytes: Uint8Array) => boolean

/**
 * Sends with a single system call. Node's `send` also allocates an object and a callback for each datagram
 * and runs the callback in a separate turn, which adds half the cost of the call itself.
 */
export function nativeSend(native: Native, descriptor: number): NativeSend {
  const sendTo = native.declare("sendto", "long", ["int", "bytes", "size", "int", "bytes", "unsigned"])
  const known = new WeakMap<UdpAddress, Uint8Array>()
  return (to, bytes) => {
    if (to.host.includes("%")) return false
    let address = known.get(to)
    if (address === undefined) {
      address = socketAddress(to, 0)
      known.set(to, address)
    }
    try {
      sendTo(descriptor, bytes, bytes.length, 0, address, address.length)
      return true
    } catch (cause) {
      if (cause instanceof NativeFailure && cause.code === "EAGAIN") return false
      throw cause
    }
  }
}

type Calls = ReturnType<typeof callsOf>

function callsOf(native: Native) {
  return {
    socket: native.declare("socket", "int", ["int", "int", "int"]),
    bind: native.declare("bind", "int", ["int", "bytes", "unsigned"]),
    set: native.declare("setsockopt", "int", ["int", "int", "int", "bytes", "unsigned"]),
    get: native.declare("getsockopt", "int", ["int", "int", "int", "bytes", "bytes"]),
  }
}

function trafficClass(calls: Calls, descriptor: number, isV6: boolean, wanted: TrafficClass): SocketOption {
  const level = isV6 ? levelIpv6 : levelIp
  const option = isV6 ? ipv6TrafficClass : ipTos
  const reason = attempt(() => calls.set(descriptor, level, option, int32(codePoints[wanted]), 4))
  const got = readInt(calls, descriptor, level, option)
  const names = Object.entries(codePoints).flatMap(([name, value]) => (value === got ? [name] : []))
  return { option: "dscp", asked: wanted, got: names[0] ?? String(got), reason: reason ?? "" }
}

/**
 * Tries each option in `set` until one works, then reads the value back, because the kernel may silently
 * grant less.
 */
function numeric(
  calls: Calls,
  descriptor: number,
  option: SocketOption["option"],
  { set, get, asked }: { readonly set: readonly number[]; readonly get: number; readonly asked: number },
): SocketOption {
  let reason: string | undefined = ""
  for (const way of set) {
    const refusal = attempt(() => calls.set(descriptor, levelSocket, way, int32(asked), 4))
    if (refusal === undefined) break
    reason = refusal
  }
  const got = readInt(calls, descriptor, levelSocket, get)
  return {
    option,
    asked: String(asked),
    got: String(got),
    reason: got >= asked ? "" : reason || "the kernel granted less",
  }
}

function device(calls: Calls, descriptor: number, { name }: InterfaceId): SocketOption {
  const bytes = Buffer.alloc(deviceNameMax)
  bytes.write(name)
  const reason = attempt(() => calls.set(descriptor, levelSocket, deviceBound, bytes, deviceNameMax))
  return { option: "device", asked: name, got: reason === undefined ? name : "any", reason: reason ?? "" }
}

function readInt(calls: Calls, descriptor: number, level: number, option: number): number {
  const value = int32(0)
  calls.get(descriptor, level, option, value, int32(4))
  return value.readInt32LE()
}

/**
 * `struct sockaddr_in` or `sockaddr_in6`: family in the machine's byte order, port and address in network
 * byte order.
 */
function socketAddress({ host, port }: UdpAddress, scope: number): Uint8Array {
  const [address = ""] = host.split("%")
  if (!isIPv6(address)) {
    const bytes = Buffer.alloc(16)
    bytes.writeUInt16LE(inet, 0)
    bytes.writeUInt16BE(port, 2)
    bytes.set(address.split(".").map(Number), 4)
    return bytes
  }
  const bytes = Buffer.alloc(28)
  bytes.writeUInt16LE(inet6, 0)
  bytes.writeUInt16BE(port, 2)
  ipv6Groups(address)?.forEach((group, index) => {
    bytes.writeUInt16BE(group, 8 + 2 * index)
  })
  bytes.writeUInt32LE(scope, 24)
  return bytes
}

/** Returns 0 for an unknown interface; `bind` then refuses the address. */
function scopeId(native: Native, { host }: UdpAddress): number {
  const [, scope] = host.split("%")
  return scope === undefined ? 0 : indexOfName(native, scope)
}
