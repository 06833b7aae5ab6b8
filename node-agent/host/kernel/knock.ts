/**
 * Tests whether a TCP port accepts connections, without making one. A raw socket sends the SYN, and this
 * kernel answers the SYN-ACK with a reset. The server's `accept` never returns it, so the server logs
 * nothing, and counts nothing towards a ban of this host.
 */
import { randomBytes } from "node:crypto"
import { closeSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { addressBytes, unzoned } from "../../../protocol/configuration/address.ts"
import { indexOfName, inet, inet6 } from "./interface.ts"
import { int32, type Native, unlessRefused, wouldBlock } from "./native.ts"
import { nextHopTo } from "./routes.ts"

export interface Knock {
  readonly outcome: "answered" | "refused" | "silent"
  /** This machine has the address itself, so the packet did not cross the network. */
  readonly isLocal: boolean
}

/** SOCK_STREAM and SOCK_RAW, with SOCK_NONBLOCK and SOCK_CLOEXEC. */
const types = { stream: 0x80801, raw: 0x80803 }
const protocols = { icmp: 1, tcp: 6, icmp6: 58 }
const flags = { syn: 0x02, reset: 0x04, ack: 0x10 }
/** In ms. */
const pollInterval = 10
/** The socket also gets this machine's other traffic from that address. */
const packetsPerPoll = 1_000

/** Port 0 sends an ICMP echo request instead. `timeout` is in ms. Rejects without CAP_NET_RAW. */
export async function knock(native: Native, host: string, port: number, timeout: number): Promise<Knock> {
  const { address, device } = unzoned(host)
  const to = addressBytes(address)
  const isV6 = to.length === 16
  const opened: number[] = []
  const open = (type: number, protocol: number): number => {
    const descriptor = native.declare("socket", "int", ["int", "int", "int"])(
      isV6 ? inet6 : inet,
      type,
      protocol,
    )
    opened.push(descriptor)
    return descriptor
  }
  try {
    const raw = open(types.raw, port > 0 ? protocols.tcp : protocols[isV6 ? "icmp6" : "icmp"])
    // Reserves the source port, so that the reset cannot hit a real connection.
    const reserved = open(types.stream, 0)
    let isLocal = unlessRefused(() => nextHopTo(native, to)?.isLocal) === true
    // A missing route, or a rule of this machine, makes these calls fail.
    const judge = unlessRefused(() => {
      attach(native, "connect", raw, to, device === undefined ? 0 : indexOfName(native, device))
      attach(native, "bind", reserved, new Uint8Array(to.length), 0)
      const from = nameOf(native, raw).subarray(isV6 ? 8 : 4, isV6 ? 24 : 8)
      isLocal ||= from.equals(to)
      const { packet, judge } =
        port > 0 ? syn(from, nameOf(native, reserved).readUInt16BE(2), to, port) : echo(isV6)
      native.declare("send", "long", ["int", "bytes", "size", "int"])(raw, packet, packet.length, 0)
      return judge
    })
    return { outcome: judge ? await awaitReply(native, raw, isV6, judge, timeout) : "silent", isLocal }
  } finally {
    for (const descriptor of opened) closeSync(descriptor)
  }
}

interface Request {
  readonly packet: Buffer
  /** Undefined for a packet that is no reply to this one. */
  readonly judge: (reply: Buffer) => Knock["outcome"] | undefined
}

async function awaitReply(
  native: Native,
  raw: number,
  isV6: boolean,
  judge: Request["judge"],
  timeout: number,
): Promise<Knock["outcome"]> {
  const receive = native.declare("recv", "long", ["int", "bytes", "size", "int"], wouldBlock)
  const buffer = Buffer.alloc(128)
  for (const deadline = performance.now() + timeout; performance.now() < deadline;) {
    await sleep(pollInterval)
    for (let count = 0; count < packetsPerPoll; count += 1) {
      // An ICMP error, which may concern another packet, makes the call fail once.
      if (unlessRefused(() => receive(raw, buffer.fill(0), buffer.length, 0)) === -1) break
      // Only IPv4 sockets deliver the IP header.
      const outcome = judge(buffer.subarray(isV6 ? 0 : 4 * (buffer.readUInt8(0) & 15)))
      if (outcome !== undefined) return outcome
    }
  }
  return "silent"
}

/** RFC 9293, section 3.1. It has the option MSS, because some firewalls drop a SYN without one. */
function syn(from: Uint8Array, fromPort: number, to: Uint8Array, port: number): Request {
  const sequence = randomBytes(4).readUInt32BE() >>> 1
  const packet = Buffer.alloc(24)
  packet.writeUInt16BE(fromPort, 0)
  packet.writeUInt16BE(port, 2)
  packet.writeUInt32BE(sequence, 4)
  packet.set([(packet.length / 4) << 4, flags.syn, 0xff, 0xff], 12)
  packet.set([2, 4, 0x04, 0xc4], 20)
  packet.writeUInt16BE(
    checksum(Buffer.concat([from, to, Buffer.of(0, protocols.tcp, 0, packet.length), packet])),
    16,
  )
  return {
    packet,
    judge(reply) {
      if (reply.readUInt16BE(2) !== fromPort || reply.readUInt32BE(8) !== sequence + 1) return undefined
      const set = reply.readUInt8(13)
      if (set & flags.reset) return "refused"
      return set & flags.syn && set & flags.ack ? "answered" : undefined
    },
  }
}

/** RFC 792 and RFC 4443. The kernel computes the checksum of ICMPv6. */
function echo(isV6: boolean): Request {
  const id = randomBytes(4)
  const packet = Buffer.concat([Buffer.of(isV6 ? 128 : 8, 0, 0, 0), id])
  if (!isV6) packet.writeUInt16BE(checksum(packet), 2)
  return {
    packet,
    judge: (reply) =>
      reply[0] === (isV6 ? 129 : 0) && id.equals(reply.subarray(4, 8)) ? "answered" : undefined,
  }
}

function checksum(bytes: Buffer): number {
  let sum = 0
  for (let at = 0; at < bytes.length; at += 2) sum += bytes.readUInt16BE(at)
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16)
  return sum ^ 0xffff
}

/** The size of `sockaddr_in6`. The kernel accepts it for a `sockaddr_in` too. */
const nameLength = 28

function attach(
  native: Native,
  call: "bind" | "connect",
  socket: number,
  address: Uint8Array,
  scope: number,
): void {
  const name = Buffer.alloc(nameLength)
  name.writeUInt16LE(address.length === 16 ? inet6 : inet)
  name.set(address, address.length === 16 ? 8 : 4)
  name.writeUInt32LE(scope, 24)
  native.declare(call, "int", ["int", "bytes", "unsigned"])(socket, name, nameLength)
}

function nameOf(native: Native, socket: number): Buffer {
  const name = Buffer.alloc(nameLength)
  native.declare("getsockname", "int", ["int", "bytes", "bytes"])(socket, name, int32(nameLength))
  return name
}
