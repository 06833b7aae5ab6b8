/**
 * Proves with packets that the gate opens and closes (SPEC G6.1).
 *
 * The gate always has two test addresses, in the same lists and under the same rules as the virtual IPs. A
 * probe uses one of them on the loopback interface. A rule directly behind the gate notes each probe that has
 * passed, and drops it, so neither the machine's firewall nor the network sees it.
 */
import { assert } from "../../../../protocol/assert.ts"
import { addressBytes } from "../../../../protocol/configuration/address.ts"
import { attempt } from "../../../../protocol/result.ts"
import { after, millis, wallTime } from "../../../../protocol/units.ts"
import { int32 } from "../native.ts"
import type { NetlinkSocket } from "../netlink.ts"
import { type CommandSender, command } from "./commands.ts"
import {
  type ClockReading,
  detachCommand,
  leaseCommand,
  marginTicks,
  type Renewal,
  renewalOf,
  type Scale,
  shareCommands,
  shortestTimeout,
} from "./lease-rules.ts"
import { gateTables, sharedTestSlot, testAddresses, testSlot } from "./rules.ts"
import { keysOf } from "./tables.ts"

export interface SelfTestOptions {
  readonly socket: NetlinkSocket
  readonly sender: CommandSender
  readonly scale: Scale
  readonly read: () => ClockReading
  /** The gated addresses. They decide which protocols are tested. */
  readonly addresses: readonly string[]
  /** Also waits for a timeout, which takes three ticks. */
  readonly withTimeout: boolean
}

type Protocol = "IPv4" | "IPv6" | "ARP"

interface Probe {
  readonly id: number
  readonly protocol: Protocol
  readonly expected: "passes" | "dropped"
  readonly when: string
}

/** A pause of the machine or a step of its clock can spoil a round. */
const rounds = 3
/** How long the kernel may take for an ARP frame, in ms. */
const arpDelayMax = 50
const [testIpv4, testIpv6] = testAddresses
let lastId = 0

/** Throws an error that names the first probe with a wrong result. */
export function selfTest(options: SelfTestOptions): void {
  let wrong: Probe | undefined
  for (let round = 0; round < rounds; round += 1) {
    wrong = wrongProbe(options.socket, sendProbes(options, round))
    if (wrong === undefined) return
  }
  const result = wrong?.expected === "passes" ? "is dropped" : "passes"
  throw new Error(`self-test: an ${wrong?.protocol} packet ${result} ${wrong?.when}`)
}

function sendProbes(options: SelfTestOptions, round: number): readonly Probe[] {
  const { sender, scale, read, withTimeout } = options
  const protocols = protocolsOf(options)
  const probes: Probe[] = []
  const probe = (expected: Probe["expected"], when: string) => {
    for (const protocol of protocols) probes.push({ id: send(sender, protocol), protocol, expected, when })
  }
  const length = millis(scale.lease + (marginTicks + 1) * scale.tick)
  const renewal = (late = 0): Renewal => {
    const { wall, monotonic } = read()
    const made = renewalOf(
      testSlot,
      after(monotonic, length),
      { wall: wallTime(wall - late), monotonic },
      scale,
    )
    assert(made !== undefined, "a whole lease opens the gate")
    return made
  }
  const toTables = (bytes: Uint8Array) => {
    sender.send(bytes)
    if (protocols.includes("ARP")) sender.sendArp(bytes)
  }
  const order = (name: "renew" | "revoke", what: Renewal) => toTables(leaseCommand(name, what))
  const share = () => {
    for (const bytes of shareCommands([testSlot])) toTables(bytes)
  }
  const shared = (): Renewal => ({ ...renewal(), slot: sharedTestSlot })
  probe("dropped", "without a lease")
  order("renew", renewal(length))
  probe("dropped", "after a late renewal")
  if (withTimeout) {
    order("renew", { ...renewal(), timeout: shortestTimeout(scale) })
    pause((shortestTimeout(scale) + marginTicks * scale.tick) * 2 ** round)
    probe("dropped", "after the end of the lease")
  }
  order("renew", renewal())
  order("revoke", renewal())
  probe("dropped", "after the lease was given up")
  order("renew", renewal())
  probe("passes", "during a lease")
  order("revoke", renewal())
  share()
  probe("dropped", "without a shared lease")
  order("renew", shared())
  toTables(detachCommand(testSlot))
  probe("dropped", "after a shared lease was given up")
  // This comes last, so that its arrival shows that the kernel has handled the other frames.
  share()
  probe("passes", "during a shared lease")
  toTables(detachCommand(testSlot))
  order("revoke", shared())
  return probes
}

function protocolsOf({ addresses, sender }: SelfTestOptions): readonly Protocol[] {
  const protocols: Protocol[] = ["IPv4"]
  // Where `lo` has no IPv6, the other probes still cover the chain of the lease, which both versions share.
  if (addresses.some((each) => each.includes(":")) && attempt(() => send(sender, "IPv6")) === undefined)
    protocols.push("IPv6")
  if (addresses.some((each) => !each.includes(":"))) protocols.push("ARP")
  return protocols
}

function send(sender: CommandSender, protocol: Protocol): number {
  lastId += 1
  const bytes = command("probe", int32(lastId))
  if (protocol === "ARP") sender.sendArp(bytes, addressBytes(testIpv4))
  else sender.sendFrom(protocol === "IPv4" ? testIpv4 : testIpv6, bytes)
  return lastId
}

function wrongProbe(socket: NetlinkSocket, probes: readonly Probe[]): Probe | undefined {
  for (let waited = 0; ; waited += 1) {
    const keys = gateTables.flatMap((table) => keysOf(socket, table, "passed"))
    const passed = new Set(keys.map((key) => Buffer.from(key).readInt32LE()))
    const wrong = probes.find(({ id, expected }) => passed.has(id) !== (expected === "passes"))
    const mayArrive = wrong?.protocol === "ARP" && wrong.expected === "passes" && waited < arpDelayMax
    if (!mayArrive) return wrong
    pause(1)
  }
}

function pause(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}
