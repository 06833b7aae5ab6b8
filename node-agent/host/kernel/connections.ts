/** Finds this host's TCP connections that have only just begun, with sock_diag (linux/inet_diag.h). */
import { addressText } from "../../../protocol/configuration/address.ts"
import type { Native } from "./native.ts"
import {
  attributesOf,
  dumpFlags,
  headerLength,
  NetlinkSocket,
  netlinkMessage,
  requestFlag,
} from "./netlink.ts"
import { readOptional } from "./optional-files.ts"

/**
 * The kernel does not tell a connection's age. So one is considered new if its client has sent at most this
 * many segments with data, which is enough for a TLS handshake and a request, and has not been silent for
 * `silenceMax` ms.
 */
const segmentsMax = 8
const silenceMax = 100
/** Listing more sockets would delay the control process. Some of them are very likely new. */
const socketsMax = 1_000

const netlinkSocketDiagnostics = 4
/** TCPDIAG_GETSOCK lists both IP versions in one walk of the kernel's table, which takes about 1 ms. */
const getSockets = 18
const inet = 2
const infoAttribute = 2
const synReceived = 3
/** ESTABLISHED, SYN_RECV, FIN_WAIT1, CLOSE_WAIT, LAST_ACK, CLOSING: the client may still lack an answer. */
const states = [1, synReceived, 4, 8, 9, 11].reduce((mask, state) => mask | (1 << state), 0)
/** Offsets in `struct inet_diag_msg` and `struct tcp_info`. */
const message = { state: 1, retransmissions: 3, source: 8, length: 72 } as const
const info = { lastDataReceived: 52, dataSegmentsIn: 152 } as const
const mappedPrefix = Buffer.from("00000000000000000000ffff", "hex")

/** Their local addresses. `undefined` if there are too many sockets. Throws if the kernel does not answer. */
export function addressesWithNewConnections(native: Native): ReadonlySet<string> | undefined {
  if (socketsInUse("sockstat") + socketsInUse("sockstat6") > socketsMax) return undefined
  const socket = new NetlinkSocket(native, netlinkSocketDiagnostics)
  try {
    const all = socket.ask(question())
    return new Set(all.filter(isNew).map(localAddress))
  } finally {
    socket.close()
  }
}

function socketsInUse(file: string): number {
  // A kernel without IPv6 has no `sockstat6`.
  return Number(/^TCP6?: inuse (\d+)/m.exec(readOptional(`/proc/self/net/${file}`) ?? "")?.[1] ?? 0)
}

/** `struct inet_diag_req`: family, two lengths, extensions, the socket's id, states, tables. */
function question(): Uint8Array {
  const request = Buffer.alloc(60)
  request.set([inet, 0, 0, 1 << (infoAttribute - 1)])
  request.writeUInt32LE(states, 52)
  return netlinkMessage(getSockets, requestFlag | dumpFlags, [request])
}

function isNew(answer: Uint8Array): boolean {
  if (answer[headerLength + message.state] === synReceived)
    return answer[headerLength + message.retransmissions] === 0
  const bytes = attributesOf(answer, message.length).get(infoAttribute)
  if (bytes === undefined) return true
  const read = (offset: number) => Buffer.from(bytes).readUInt32LE(offset)
  return read(info.dataSegmentsIn) <= segmentsMax && read(info.lastDataReceived) <= silenceMax
}

function localAddress(answer: Uint8Array): string {
  const bytes = answer.subarray(headerLength + message.source).subarray(0, 16)
  if (answer[headerLength] === inet) return addressText(bytes.subarray(0, 4))
  return addressText(mappedPrefix.equals(bytes.subarray(0, 12)) ? bytes.subarray(12) : bytes)
}
