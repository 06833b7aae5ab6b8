/**
 * Adds network delay: every packet that is routed into the TUN device `wan` comes out of it again later, in the same order.
 * Many kernels for containers do not have `tc netem`.
 *
 * Started in the namespace of the router, with the delay in milliseconds. The device must exist.
 */
import "../runner/keep-compiled.ts"
import { openSync, readSync, writeSync } from "node:fs"
import { loadNative } from "../../../node-agent/host/kernel/native.ts"

const delay = BigInt(Math.round(Number(process.argv[2]) * 1e6))
/** From linux/if_tun.h and poll.h. */
const [TUNSETIFF, IFF_TUN, IFF_NO_PI, POLLIN] = [0x4004_54ca, 0x1, 0x1000, 0x1]
const second = 1_000_000_000n

const native = await loadNative()
if (native.kind === "error") throw new Error(native.error)
const ioctl = native.value.declare("ioctl", "int", ["int", "size", "bytes"])
const ppoll = native.value.declare("ppoll", "int", ["bytes", "size", "bytes", "bytes"])

const device = openSync("/dev/net/tun", "r+")
const request = Buffer.alloc(40)
request.write("wan")
request.writeUInt16LE(IFF_TUN | IFF_NO_PI, 16)
ioctl(device, TUNSETIFF, request)

const watched = Buffer.alloc(8)
watched.writeInt32LE(device)
watched.writeInt16LE(POLLIN, 4)
const timeout = Buffer.alloc(16)
const received = Buffer.alloc(65_536)
const underWay: { readonly due: bigint; readonly packet: Buffer }[] = []

for (;;) {
  const [next] = underWay
  const wait = next === undefined ? second : next.due - process.hrtime.bigint()
  if (next !== undefined && wait <= 0n) {
    underWay.shift()
    writeSync(device, next.packet)
  } else if (isReadableWithin(wait)) {
    const packet = Buffer.from(received.subarray(0, readSync(device, received)))
    underWay.push({ due: process.hrtime.bigint() + delay, packet })
  }
}

/** Node's timers count whole milliseconds, which is too coarse for a delay of five. */
function isReadableWithin(nanoseconds: bigint): boolean {
  timeout.writeBigInt64LE(nanoseconds / second)
  timeout.writeBigInt64LE(nanoseconds % second, 8)
  return ppoll(watched, 1, timeout, null) > 0
}
