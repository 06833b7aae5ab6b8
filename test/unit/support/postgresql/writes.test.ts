// The checks of the database soak and benchmark: a check that finds nothing would let everything pass.
import { expect, it } from "vitest"
import { doubled, longestPause, missing, type Write } from "../../../support/postgresql/writes.ts"

/** Acknowledged one millisecond after it was sent. */
const write = (sent: number, machine: string, timeline = "1"): Write => ({
  ...{ number: sent, sent, acknowledged: sent + 1 },
  ...{ machine, timeline, address: "10.98.0.100" },
})

it("finds a write that was acknowledged and is not in the data", () => {
  expect(missing([write(1, "a1"), write(2, "a1")], [2, 3])).toEqual([1])
  expect(missing([write(1, "a1")], [1, 2])).toEqual([])
})

it("finds two servers that accept writes at the same time", () => {
  const both = [write(1, "a1"), write(3, "a2", "2"), write(5, "a1"), write(7, "a2", "2")]
  expect(doubled(both)).toEqual([
    "a1 on timeline 1 accepted 1 after the first write of a2 on timeline 2",
    "a2 on timeline 2 accepted 1 after the first write of a1 on timeline 1",
  ])
})

it("finds an old primary that continues after the next one has started", () => {
  expect(doubled([write(1, "a1"), write(3, "a2"), write(5, "a1")])).toHaveLength(1)
})

it("takes no server for two that is the primary again later", () => {
  expect(doubled([write(1, "a1", "1"), write(3, "a2", "2"), write(5, "a1", "3")])).toEqual([])
})

it("does not treat overlapping writes as proof, because their order is unknown", () => {
  const slow = { ...write(1, "a1"), acknowledged: 10 }
  expect(doubled([write(0, "a1"), write(4, "a2", "2"), slow])).toEqual([])
})

it("measures the longest pause from a fault on, and the pause in which it happened", () => {
  const writes = [1, 20, 90, 100].map((sent) => write(sent, "a1"))
  expect(longestPause(writes, 30)).toBe(70)
  expect(longestPause(writes, 95)).toBe(10)
  expect(longestPause(writes, 200)).toBe(Number.POSITIVE_INFINITY)
})
