/**
 * The hidden command `quorumbeat gate-test`, for `doctor`: builds a gate in a new network namespace, which
 * runs its packet test, and prints the result as JSON. The namespace ends with the process.
 */
import { existsSync } from "node:fs"
import { attempt } from "../../protocol/result.ts"
import { serviceName } from "../../protocol/units.ts"
import { Gate } from "../host/kernel/gate/gate.ts"
import { loadNative, type Native } from "../host/kernel/native.ts"

export async function gateTest(): Promise<number> {
  const native = await loadNative()
  const result: GateTest =
    native.kind === "ok"
      ? test(native.value)
      : { kind: "failed", reason: `the C library cannot be called: ${native.error}` }
  process.stdout.write(`${JSON.stringify(result)}\n`)
  return 0
}

/** Synchronous, because only the calling thread enters the namespace. */
function test(native: Native): GateTest {
  const refusal = attempt(() => enterNewNetwork(native))
  if (refusal !== undefined)
    return { kind: "unknown", reason: `no network namespace for the test: ${refusal}` }
  const service = serviceName("test")
  const hasIpv6 = existsSync("/proc/sys/net/ipv6")
  const { state } = new Gate({
    addresses: new Map([[service, ["192.0.2.1", ...(hasIpv6 ? ["2001:db8::1"] : [])]]]),
    ports: new Map(),
    servicePorts: new Map([[service, [{ protocol: "tcp", port: 80 }]]]),
    nodes: [],
    own: [],
    lease: 400,
    native,
    changed: () => undefined,
    log: () => undefined,
  })
  return state.kind === "missing" ? { kind: "failed", reason: state.reason } : { kind: "passed", hasIpv6 }
}

const cloneNewNet = 0x4000_0000
const afInet = 2
const sockDgram = 2
const siocSetFlags = 0x8914
const iffUp = 1

/** Also brings up `lo` there. */
function enterNewNetwork(native: Native): void {
  native.declare("unshare", "int", ["int"])(cloneNewNet)
  const socket = native.declare("socket", "int", ["int", "int", "int"])(afInet, sockDgram, 0)
  // `struct ifreq`: the name in 16 bytes, then the flags.
  const request = Buffer.alloc(40)
  request.write("lo")
  request.writeUInt16LE(iffUp, 16)
  native.declare("ioctl", "int", ["int", "size", "bytes"])(socket, siocSetFlags, request)
}

export type GateTest =
  | { readonly kind: "passed"; readonly hasIpv6: boolean }
  | { readonly kind: "failed" | "unknown"; readonly reason: string }
