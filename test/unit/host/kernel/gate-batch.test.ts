/** SPEC G3: the intervals of real time in a write of the gate. */
import { expect, test } from "vitest"
import { type Opened, openBatch, setsFor } from "../../../../node-agent/host/kernel/gate/batch.ts"
import { attributesIn, attributesOf } from "../../../../node-agent/host/kernel/netlink.ts"
import { adjustedInstant, millis, wallTime } from "../../../../protocol/units.ts"

interface Element {
  readonly first: bigint
  readonly last: bigint
  readonly timeout: number
}

/** The element for an address with `left` ms: its interval in ns, and its timeout in ms. */
function elementOf(wall: number, left: number, tick?: number): Element | undefined {
  const known = tick === undefined ? undefined : millis(tick)
  const at = { wall: wallTime(wall), monotonic: adjustedInstant(1_000), tick: known }
  const batch = Buffer.from(openBatch([{ what: "fd00::1", deadline: adjustedInstant(1_000 + left) }], at))
  const inside = (bytes: Uint8Array | undefined, type: number) =>
    attributesIn(bytes ?? new Uint8Array()).get(type)
  for (let offset = 0; offset < batch.length; offset += batch.readUInt32LE(offset)) {
    const message = batch.subarray(offset, offset + batch.readUInt32LE(offset))
    // The first entry of the list has the timeout (4), and the start (1) and end (10) of the key.
    const element = inside(attributesOf(message, 4).get(3), 1)
    if (element === undefined) continue
    const time = (type: number) => Buffer.from(inside(inside(element, type), 1) ?? []).readBigUInt64BE(16)
    const timeout = Number(Buffer.from(inside(element, 4) ?? []).readBigUInt64BE())
    return { first: time(1), last: time(10), timeout }
  }
  return undefined
}

/** Into how many aligned blocks, whose lengths are powers of two, the kernel splits an interval. */
function blocksOf(first: bigint, last: bigint): number {
  if (first > last) return 0
  let length = first & -first
  while (first + length - 1n > last) length /= 2n
  return 1 + blocksOf(first + length, last)
}

const walls = Array.from({ length: 50 }, (_, index) => 1_800_000_000_000 + 7 * index)

test.each([12, 21, 40.5, 161.82, 359.6])(
  "[G3] with %f ms left, an interval has begun, ends shortly before the lease, and is cheap",
  (left) => {
    for (const wall of walls) {
      const { first = 0n, last = 0n } = elementOf(wall, left, 4) ?? {}
      const now = BigInt(wall) * 1_000_000n
      const early = Number(now - last) / 1e6 + left
      expect(first).toBeLessThanOrEqual(now)
      expect(early).toBeGreaterThan(0)
      expect(early).toBeLessThan(Math.min(left / 8, 17))
      // With any nanosecond as its ends, an interval has about thirty.
      expect(blocksOf(first, last)).toBeLessThanOrEqual(12)
    }
  },
)

test.each([
  [1, 38],
  [10 / 3, 33],
  [4, 32],
  [10, 20],
  [undefined, 20],
])("[G2] with a tick of %s ms, the timeout for 40.5 ms is two ticks shorter", (tick, timeout) => {
  expect(elementOf(1_800_000_000_000, 40.5, tick)?.timeout).toBe(timeout)
})

test.each([
  [4, 11.9],
  [undefined, 29.9],
])("[G2] with a tick of %s ms, %f ms open nothing, because the timeout might never expire", (tick, left) => {
  expect(elementOf(1_800_000_000_000, left, tick)).toBeUndefined()
  expect(elementOf(1_800_000_000_000, left + 0.2, tick)).toBeDefined()
})

/** For each message of a renewal: `-` if it flushes a set or `+` if it fills one, with family and name. */
function renewalOf(open: readonly Opened["what"][], all = open): readonly string[] {
  const at = { wall: wallTime(1_800_000_000_000), monotonic: adjustedInstant(0) }
  const opened = open.map((what) => ({ what, deadline: adjustedInstant(400) }))
  const batch = Buffer.from(openBatch(opened, at, setsFor(all)))
  const messages: string[] = []
  for (let offset = 0; offset < batch.length; offset += batch.readUInt32LE(offset)) {
    const attributes = attributesOf(batch.subarray(offset, offset + batch.readUInt32LE(offset)), 4)
    const name = Buffer.from(attributes.get(2) ?? []).subarray(0, -1)
    if (name.length > 0) messages.push(`${attributes.has(3) ? "+" : "-"}${batch[offset + 16]} ${name}`)
  }
  return messages
}

test("the renewal of one address touches only the sets of that address", () => {
  expect(renewalOf(["10.0.0.1"])).toEqual(["-1 open4", "-3 open4", "+1 open4", "+3 open4"])
})

test("[G2] closing flushes every set that any part of the configuration could have filled", () => {
  const kinds = ["10.0.0.1", "fd00::1", "fe80::1%eth0", 5432, { protocol: "tcp", port: 80 }] as const
  const all = [...kinds, { protocol: "udp", port: 53 }, "10.0.0.2"] as const
  const partsOf = <Each>(list: readonly Each[]) =>
    Array.from({ length: 2 ** list.length }, (_, bits) => list.filter((_, index) => (bits >> index) & 1))
  for (const configured of partsOf(all)) {
    const choices = [configured, ...configured.map((each) => [each])]
    const filled = choices.flatMap((open) => renewalOf(open, configured))
    const needed = new Set(filled.filter((each) => each.startsWith("+")).map((each) => `-${each.slice(1)}`))
    expect(renewalOf([], configured)).toEqual(expect.arrayContaining([...needed]))
  }
})

test("[G3] a shared interval ends with the earliest lease of its group, and other leases keep their own", () => {
  const at = { wall: wallTime(1_800_000_000_000), monotonic: adjustedInstant(0) }
  const batchOf = (...deadlines: readonly number[]) =>
    Buffer.from(
      openBatch(
        deadlines.map((end, index) => ({ what: `fd00::${index + 1}`, deadline: adjustedInstant(end) })),
        at,
      ),
    )
  const intervalsFor = (batch: Buffer) => batch.toString("latin1").split("open6").length - 2
  expect(batchOf(401, 402, 400, 401, 402)).toEqual(batchOf(400, 400, 400, 400, 400))
  expect(intervalsFor(batchOf(400, 400, 400, 400, 400))).toBe(0)
  expect(intervalsFor(batchOf(399, 402, 402, 402, 402, 402, 405))).toBe(2)
  expect(intervalsFor(batchOf(...new Array(512).fill(400)))).toBe(0)
})
