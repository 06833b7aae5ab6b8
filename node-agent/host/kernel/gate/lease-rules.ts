/**
 * Leases in the kernel (SPEC G2, G3). Each service has a numbered slot, and is open while two elements exist:
 *
 * - its slot in the set `leases`, with the remainder of the lease as the timeout;
 * - its slot and the present *bucket* of wall-clock time in the set `buckets`. A renewal names only buckets
 *   that end before the deadline, so a renewal that arrives late opens nothing beyond it.
 *
 * A service is also open while its slot is in the set `sharing`, and the shared slot has these two elements.
 */
import { gateBucketBits, gateBuckets, gateTimeoutStep, gateTimeouts } from "../../../../protocol/handover.ts"
import { type AdjustedInstant, elapsed, type Millis, type WallTime } from "../../../../protocol/units.ts"
import { int32 } from "../native.ts"
import { changeByOperand, command, onCommand, operand } from "./commands.ts"
import * as nft from "./expressions.ts"
import { chain, dynamicSet, type Table, types } from "./messages.ts"

/** `wall` is read before `monotonic`, so a pause between the two can only make an expiry earlier. */
export interface ClockReading {
  readonly wall: WallTime
  readonly monotonic: AdjustedInstant
}

/** The longest lease and the kernel's tick. They decide which timeouts and buckets the rules know. */
export interface Scale {
  readonly lease: number
  readonly tick: Millis
}

export interface Renewal {
  readonly slot: number
  /** In ms. One of `timeoutsOf`. */
  readonly timeout: number
  /** Bucket n begins at n * 2^bits ns. */
  readonly bits: number
  readonly firstBucket: number
  readonly buckets: number
}

export const marginTicks = 2

/** Returns `undefined` if too little of the lease is left to open anything. */
export function renewalOf(
  slot: number,
  deadline: AdjustedInstant,
  at: ClockReading,
  { lease, tick }: Scale,
): Renewal | undefined {
  const left = elapsed(at.monotonic, deadline)
  const step = gateTimeoutStep(lease)
  const timeout = Math.min(Math.floor((left - marginTicks * tick) / step), gateTimeouts) * step
  if (timeout < tick) return undefined
  const bits = gateBucketBits(lease)
  const now = BigInt(Math.floor(at.wall)) * 1_000_000n
  const firstBucket = Number(now >> BigInt(bits))
  const deadlineBucket = Number((now + BigInt(Math.floor(left * 1e6))) >> BigInt(bits))
  return { slot, timeout, bits, firstBucket, buckets: Math.min(deadlineBucket - firstBucket, gateBuckets) }
}

/** Older kernels round a timeout below one tick to 0, which means that the element never expires. */
export const shortestTimeout = ({ tick }: Scale): number => Math.ceil(tick)

/** The timeout of a rule is a constant, so there is a rule for each of these. The usual ones come first. */
export function timeoutsOf(scale: Scale): readonly number[] {
  const all = Array.from(
    { length: gateTimeouts },
    (_, index) => (gateTimeouts - index) * gateTimeoutStep(scale.lease),
  )
  return [...all.filter((ms) => ms > shortestTimeout(scale)), shortestTimeout(scale)]
}

const offsets = { timeout: 0, slot: 4, buckets: 8 }
const keyLength = types.time.length

/** `revoke` removes the elements that the same renewal has added. */
export function leaseCommand(name: "renew" | "revoke", renewal: Renewal): Uint8Array {
  const { slot, timeout, bits, firstBucket, buckets } = renewal
  const operands = Buffer.allocUnsafe(offsets.buckets + keyLength * buckets)
  operands.writeUInt32BE(timeout, offsets.timeout)
  operands.writeUInt32LE(slot, offsets.slot)
  for (let index = 0; index < buckets; index += 1) {
    // Exact, because the factor is a power of two.
    const time = (firstBucket + index) * 2 ** bits
    writeKey(operands, offsets.buckets + keyLength * index, time, slot, bits)
  }
  return command(name, operands)
}

/** Slots in one command. More do not fit into the 255 bytes that older kernels read of a packet. */
const slotsPerCommand = 48
const slotLength = 4

/** These slots follow the shared one, for one lease at most. */
export function shareCommands(slots: readonly number[]): readonly Uint8Array[] {
  const commands: Uint8Array[] = []
  for (let from = 0; from < slots.length; from += slotsPerCommand) {
    const operands = Int32Array.from(slots.slice(from, from + slotsPerCommand))
    commands.push(command("share", new Uint8Array(operands.buffer)))
  }
  return commands
}

export const detachCommand = (slot: number): Uint8Array => command("detach", int32(slot))

/** `nft` prints keys and masks as dates. With this bit, they are dates that it reads in any time zone. */
const dateBit = 62
const slotBits = 12
export const slotMax = 2 ** slotBits - 1

/** The low bits of a bucket's start are zero. They hold the slot, and the length of the bucket. */
function writeKey(bytes: Buffer, at: number, time: number, slot: number, bits: number): void {
  bytes.writeUInt32LE((time % 2 ** 32) + (bits << slotBits) + slot, at)
  bytes.writeUInt32LE(Math.floor(time / 2 ** 32) + 2 ** (dateBit - 32), at + 4)
}

export const slotChain = (slot: number): string => `lease-${slot}`

/** The chain of a slot. It accepts while its own lease is valid, or the lease of the slot that it shares. */
export function slotRules(
  table: Table,
  { slot, shared }: { readonly slot: number; readonly shared: number },
  scale: Scale,
): nft.Encoded {
  return chain(table, slotChain(slot), [
    nft.rule(hasLease(slot, scale), nft.accept),
    nft.rule(isListed(slot, "sharing"), hasLease(shared, scale), nft.accept),
  ])
}

function hasLease(slot: number, { lease }: Scale): nft.Encoded {
  const bits = gateBucketBits(lease)
  const mask = Buffer.alloc(keyLength)
  const key = Buffer.alloc(keyLength)
  mask.writeBigUInt64LE(2n ** BigInt(dateBit) - 2n ** BigInt(bits))
  writeKey(key, 0, 0, slot, bits)
  return nft.rule(isListed(slot, "leases"), nft.meta("time"), nft.bitwise(mask, key), nft.isIn("buckets"))
}

/** `nft` has no syntax for looking up a constant, so the rule masks the whole mark away. */
function isListed(slot: number, set: string): nft.Encoded {
  return nft.rule(nft.meta("mark"), nft.bitwise(int32(0), int32(slot)), nft.isIn(set))
}

export function leaseSets(table: Table): nft.Encoded {
  return [
    dynamicSet(table, "leases", types.mark),
    dynamicSet(table, "buckets", types.time),
    dynamicSet(table, "sharing", types.mark),
  ]
}

/**
 * An element is listed with the timeout of its creation, and cannot be loaded again if it expires later than
 * that. So it is created with this one, which the same rule replaces.
 */
const listedTimeout = 86_400_000

/** The chains that `leaseCommands` jump to. */
export function renewalChains(table: Table, scale: Scale): nft.Encoded {
  const slot = operand(table, offsets.slot, 4)
  const forBuckets = (how: nft.SetOperation, ms?: number) =>
    Array.from({ length: gateBuckets }, (_, index) =>
      changeByOperand(
        table,
        { type: "time", offset: offsets.buckets + keyLength * index },
        how,
        "buckets",
        ms,
      ),
    )
  const timeout = operand(table, offsets.timeout, 4)
  const create = nft.rule(slot, nft.changeSet("add", "leases", listedTimeout))
  const renew = (ms: number) =>
    nft.rule(
      timeout,
      nft.compare("==", nft.uint32(ms)),
      create,
      slot,
      nft.changeSet("update", "leases", ms),
      nft.drop,
    )
  const longest = gateTimeouts * gateTimeoutStep(scale.lease)
  const listed = (index: number) => operand(table, slotLength * index, slotLength)
  const share = (index: number) =>
    nft.rule(
      nft.rule(listed(index), nft.changeSet("add", "sharing", listedTimeout)),
      nft.rule(listed(index), nft.changeSet("update", "sharing", longest)),
    )
  return [
    ...chain(table, "renew", [...forBuckets("update", longest), ...timeoutsOf(scale).map(renew)]),
    ...chain(table, "share", [
      ...Array.from({ length: slotsPerCommand }, (_, index) => share(index)),
      nft.drop,
    ]),
    ...chain(table, "detach", [nft.rule(listed(0), nft.changeSet("delete", "sharing")), nft.drop]),
    ...chain(table, "revoke", [
      nft.rule(slot, nft.changeSet("delete", "leases")),
      ...forBuckets("delete"),
      nft.drop,
    ]),
  ]
}

export function leaseCommands(table: Table): readonly nft.Encoded[] {
  return (["renew", "share", "revoke", "detach"] as const).map((name) =>
    onCommand(table, name, nft.jump(name)),
  )
}
