/**
 * Causes the faults of `Faults`. Runs in the switch's network namespace, above every other real-time priority. A fault is a
 * few system calls, so its instant does not depend on what else wants a core.
 */
import { indexOfName } from "../../../node-agent/host/kernel/interface.ts"
import { loadNative } from "../../../node-agent/host/kernel/native.ts"
import {
  acknowledgeFlag,
  NetlinkSocket,
  netlinkMessage,
  netlinkRoute,
  requestFlag,
} from "../../../node-agent/host/kernel/netlink.ts"
import { addressBytes } from "../../../protocol/configuration/address.ts"
import { signalAll } from "../../support/cluster/child.ts"
import { now } from "../../support/cluster/waiting.ts"

export interface Order {
  /** The victim's port at the switch, and its own address. */
  readonly port: string
  readonly address: string
  /** Milliseconds from its next packet to the fault. */
  readonly delay: number
  /** Without a signal, the cable is pulled. */
  readonly signal: NodeJS.Signals | undefined
  readonly processes: readonly number[]
}

/** linux/socket.h, linux/if_ether.h, linux/rtnetlink.h and linux/if.h */
const [familyPacket, datagrams, allProtocols, setLink, upFlag] = [17, 2, 3, 19, 1]

const loaded = await loadNative()
if (loaded.kind === "error") throw new Error(loaded.error)
const native = loaded.value
const socket = native.declare("socket", "int", ["int", "int", "int"])
const bind = native.declare("bind", "int", ["int", "bytes", "unsigned"])
const receive = native.declare("recv", "long", ["int", "bytes", "size", "int"])
const close = native.declare("close", "int", ["int"])
const routes = new NetlinkSocket(native, netlinkRoute)
const neverSet = new Int32Array(new SharedArrayBuffer(4))

process.on("message", ({ port, address, delay, signal, processes }: Order) => {
  const index = indexOfName(native, port)
  const down = linkDown(index)
  const tap = tapOf(index)
  awaitPacketFrom(tap, address)
  Atomics.wait(neverSet, 0, 0, delay)
  const at = now()
  if (signal === undefined) routes.request(down)
  else signalAll(processes, signal)
  // Closing a packet socket takes milliseconds.
  close(tap)
  process.send?.(at)
})
process.send?.(now())

function linkDown(index: number): Uint8Array {
  // `struct ifinfomsg`: family and type, index, flags, and the mask of the flags to change.
  const link = Buffer.alloc(16)
  link.writeInt32LE(index, 4)
  link.writeUInt32LE(upFlag, 12)
  return netlinkMessage(setLink, requestFlag | acknowledgeFlag, [link])
}

/** A packet socket that receives everything on the port, without the Ethernet header. */
function tapOf(index: number): number {
  const tap = socket(familyPacket, datagrams, 0)
  // `struct sockaddr_ll`: family, protocol, index, and what only a sender needs.
  const link = Buffer.alloc(20)
  link.writeUInt16LE(familyPacket, 0)
  link.writeUInt16BE(allProtocols, 2)
  link.writeInt32LE(index, 4)
  bind(tap, link, link.length)
  return tap
}

function awaitPacketFrom(tap: number, address: string): void {
  const [header, source] = [Buffer.alloc(20), addressBytes(address)]
  do receive(tap, header, header.length, 0)
  while (header.readUInt8(0) >> 4 !== 4 || !header.subarray(12, 16).equals(source))
}
