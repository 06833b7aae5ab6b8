/** Random faults of a database's disks and copies. `npm run simulate -- --disks` runs more seeds. */
import { expect, test } from "vitest"
import { importPatched } from "../../support/patched.ts"
import { patch, removedRules } from "../../support/removed-rules.ts"
import { runDiskSeed } from "../faults/disk-run.ts"
import { type DiskFaultKind, diskFaults } from "../faults/disks.ts"

/** Enough for one fault. */
const duration = 1
const seedsMax = 60

test.each(Object.keys(diskFaults) as DiskFaultKind[])("[I6] [I9] [I10] [P1] %s", (kind) => {
  for (const seed of [1, 2])
    expect(runDiskSeed({ seed, duration }, [kind])).toMatchObject({ seed, violations: [], stuck: undefined })
})

const { unprovenData, divergedDataDropped } = removedRules
const deletesFirst = [
  patch(
    "node-agent/simulation/replicas/rejoin.ts",
    'yield "transfer"',
    'instance.data = undefined\nyield "transfer"',
  ),
]

test.each([
  ["[I9] data must reach the mark", "data-reverted", unprovenData, "without all acknowledged writes"],
  ["[I10] diverged data is kept", "data-restored", divergedDataDropped, "destroys the last copy"],
  ["[I10] old data stays until the copy is complete", "copy-fails", deletesFirst, "is left without data"],
] as const)("without `%s`, %s breaks something", async (_, kind, patches, violation) => {
  const patched = (await importPatched("test/simulation/faults/disk-run.ts", patches)) as {
    runDiskSeed: typeof runDiskSeed
  }
  const seed = Array.from({ length: seedsMax }, (_, index) => index + 1).find((seed) =>
    patched.runDiskSeed({ seed, duration }, [kind]).violations[0]?.includes(violation),
  )
  expect(seed).toBeDefined()
  expect(runDiskSeed({ seed: seed ?? 0, duration }, [kind]).violations).toEqual([])
})

/** The following seeds need the faults from which they were first drawn. */
const kinds = (Object.keys(diskFaults) as DiskFaultKind[]).filter((kind) => kind !== "machine-rejected")

test("[RS17] accept-loss works at another site if the site with the ticket has lost its only copy", () => {
  expect(runDiskSeed({ seed: 4800100, duration: 45_000 }, kinds)).toMatchObject({
    violations: [],
    stuck: undefined,
  })
})

test("[RS11] a confirmation counts although its disk is wiped while it is on its way", () => {
  expect(runDiskSeed({ seed: 4802100, duration }, kinds).violations).toEqual([])
})

test("[W6] a site that has lost its state takes over once the operator has accepted the witness", () => {
  expect(runDiskSeed({ seed: 4920050, duration: 60_000 }, kinds)).toMatchObject({
    violations: [],
    stuck: undefined,
  })
})

test("[V12] no failover is demanded while the replica's node has no vote after a loss of state", () => {
  expect(runDiskSeed({ seed: 1798626700, duration: 60_000 }, kinds)).toMatchObject({
    violations: [],
    stuck: undefined,
  })
})
