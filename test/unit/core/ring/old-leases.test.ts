/** SPEC L5 to L7: rights that may still be in use in rings that a node has left. */
import * as fc from "fast-check"
import { describe, expect, test } from "vitest"
import {
  activationInstant,
  leaseOfRing,
  mergeOldLeases,
  type OldLease,
  reportOldLeases,
  stillRunning,
} from "../../../../node-agent/core/ring/old-leases.ts"
import { millis } from "../../../../protocol/units.ts"
import { at, ids } from "../node-builder.ts"

const lease = (key: string, end: number, members?: readonly number[]): OldLease => ({
  key,
  members: members === undefined ? undefined : ids(...members),
  end: at(end),
})

test("[L5] an old lease expires L' after the last handling, whenever the node leaves the ring", () => {
  expect(leaseOfRing("7.1.1", ids(1, 2), at(1000), millis(400.8))).toEqual(lease("7.1.1", 1400.8, [1, 2]))
})

test("[L6] [Q2] [L10] old leases are reported as remaining durations, and expired ones are left out", () => {
  const leases = [lease("a", 1000, [1]), lease("b", 1500, [2]), lease("boot.1.1", 1700)]
  expect(reportOldLeases(leases, at(1000))).toEqual([
    { key: "b", members: ids(2), remaining: 500 },
    { key: "boot.1.1", members: undefined, remaining: 700 },
  ])
  expect(stillRunning(leases, at(1500))).toEqual([lease("boot.1.1", 1700)])
})

describe("merging", () => {
  const reported = (key: string, remaining: number, members?: readonly number[]) => ({
    key,
    members: members === undefined ? undefined : ids(...members),
    remaining: millis(remaining),
  })

  test("[L6] [Q3] reported durations are measured from their receipt", () => {
    expect(mergeOldLeases([], [reported("a", 300, [3])], at(1000))).toEqual([lease("a", 1300, [3])])
  })

  test("[L6] for one ring the earliest expiry applies, whichever node reports it", () => {
    const own = [lease("a", 1200, [1, 2])]
    expect(mergeOldLeases(own, [reported("a", 300, [1, 2])], at(1000))).toEqual([lease("a", 1200, [1, 2])])
    expect(mergeOldLeases(own, [reported("a", 100, [1, 2])], at(1000))).toEqual([lease("a", 1100, [1, 2])])
  })

  test("[L6] old leases with members that are present are kept too, because a later membership may not include these members", () => {
    const merged = mergeOldLeases(
      [lease("a", 1200, [1])],
      [reported("b", 50, [2]), reported("c", 900)],
      at(1000),
    )
    expect(merged.map(({ key }) => key)).toEqual(["a", "b", "c"])
  })

  test("[L6] a departed node is in no old lease as soon as one member knows that it departed", () => {
    const merged = mergeOldLeases([lease("a", 1200, [1, 2, 3])], [reported("a", 300, [1, 2])], at(1000))
    expect(activationInstant(merged, ids(1, 2), at(1000))).toBe(1000)
  })

  test("[L6] old leases that expired stay expired, and the order of reports does not matter", async () => {
    const leases = fc.array(
      fc.record({
        key: fc.constantFrom("a", "b", "c"),
        members: fc.constant(ids(1, 2)),
        remaining: fc.integer({ min: 1, max: 500 }).map(millis),
      }),
    )
    await fc.assert(
      fc.property(leases, (reports) => {
        const ends = (list: typeof reports) =>
          new Map(mergeOldLeases([lease("old", 900, [1])], list, at(1000)).map(({ key, end }) => [key, end]))
        const there = ends(reports)
        expect(there.has("old")).toBe(false)
        expect(new Map([...ends([...reports].reverse())].sort())).toEqual(new Map([...there].sort()))
      }),
    )
  })
})

describe("activation", () => {
  test.each([
    { name: "no old leases", leases: [], members: [1, 2], at: 1000 },
    { name: "all members are present", leases: [lease("a", 1400, [1, 2])], members: [1, 2], at: 1000 },
    { name: "one is absent", leases: [lease("a", 1400, [1, 2, 3])], members: [1, 2], at: 1400 },
    {
      name: "the latest end counts",
      leases: [lease("a", 1400, [3]), lease("b", 1300, [4])],
      members: [1],
      at: 1400,
    },
    {
      name: "the old lease of a start is with any node",
      leases: [lease("boot.1.1", 1250)],
      members: [1, 2, 3],
      at: 1250,
    },
    { name: "the old lease has ended", leases: [lease("a", 1000, [3])], members: [1], at: 1000 },
  ])("[L7] $name", ({ leases, members, at: expected }) => {
    expect(activationInstant(leases, ids(...members), at(1000))).toBe(expected)
  })
})
