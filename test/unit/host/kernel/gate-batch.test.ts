/** SPEC G3: the intervals of real time in a write of the gate. */
import { expect, test } from "vitest"
import { openBatch } from "../../../../node-agent/host/kernel/gate/batch.ts"
import { attributesIn, attributesOf } from "../../../../node-agent/host/kernel/netlink.ts"
import { adjustedInstant, wallTime } from "../../../../protocol/units.ts"

/** First and last nanosecond of the element for an address with `left` ms. `undefined` if it gets none. */
function intervalOf(wall: number, left: number): readonly [bigint, bigint] | undefined {
  const at = { wall: wallTime(wall), monotonic: adjustedInstant(1_000) }
  const batch = Buffer.from(openBatch([{ what: "fd00::1", deadline: adjustedInstant(1_000 + left) }], at))
  const inside = (bytes: Uint8Array | undefined, type: number) =>
    attributesIn(bytes ?? new Uint8Array()).get(type)
  for (let offset = 0; offset < batch.length; offset += batch.readUInt32LE(offset)) {
    const message = batch.subarray(offset, offset + batch.readUInt32LE(offset))
    // The list of elements, its first entry, and there the start (1) and the end (10) of the key.
    const element = inside(attributesOf(message, 4).get(3), 1)
    const time = (type: number) => Buffer.from(inside(inside(element, type), 1) ?? []).readBigUInt64BE(16)
    if (element !== undefined) return [time(1), time(10)]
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

test.each([21, 40.5, 161.82, 359.6])(
  "[G3] with %f ms left, an interval has begun, ends within the lease, and is cheap",
  (left) => {
    for (const wall of walls) {
      const [first, last] = intervalOf(wall, left) ?? [0n, 0n]
      const now = BigInt(wall) * 1_000_000n
      const early = Number(now - last) / 1e6 + left
      expect(first).toBeLessThanOrEqual(now)
      expect(early).toBeGreaterThan(0)
      // The timeout closes the address 20 ms early anyway.
      expect(early).toBeLessThan(20)
      // With any nanosecond as its ends, an interval has about thirty.
      expect(blocksOf(first, last)).toBeLessThanOrEqual(12)
    }
  },
)

test("[G2] a lease that expires within the margin of the timeout opens nothing", () => {
  expect(intervalOf(1_800_000_000_000, 20.9)).toBeUndefined()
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
