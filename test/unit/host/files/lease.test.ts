import { execFileSync, spawnSync } from "node:child_process"
import {
  chmodSync,
  closeSync,
  constants,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
} from "node:fs"
import { join } from "node:path"
import { afterAll, describe, expect, it, onTestFinished } from "vitest"
import {
  closeLeases,
  createPrivateDirectory,
  createRuntimeDirectory,
  LeaseFiles,
  leaseFilePath,
  readLease,
} from "../../../../node-agent/host/files/lease.ts"
import { monotonicNow } from "../../../../node-agent/host/kernel/clock.ts"
import { adjustedInstant, after as later, millis, serviceName } from "../../../../protocol/units.ts"
import { eventually, temporaryDirectory } from "../../control/fixtures.ts"

const ledger = serviceName("ledger")
const other = serviceName("other")

const inMemory = mkdtempSync("/dev/shm/quorumbeat-lease-")
afterAll(() => rmSync(inMemory, { recursive: true, force: true }))

describe.each([
  ["on a disk", temporaryDirectory],
  ["in memory", () => mkdtempSync(join(inMemory, "case-"))],
])("lease files %s", (_where, createDirectory) => {
  it("[H5] hold the deadline in nanoseconds of CLOCK_MONOTONIC, rounded down, and the epoch", async () => {
    const { directory, files } = leases(createDirectory())
    files.write(ledger, { epoch: "1.2.3", deadline: adjustedInstant(1234.5678919) })
    await eventually(() => readLease(directory, ledger)?.epoch === "1.2.3")
    expect(readFileSync(join(directory, "ledger.lease"), "utf8")).toBe("1234567891\n1.2.3\n")
    expect(readLease(directory, ledger)?.deadline).toBeLessThanOrEqual(1234.5678919)
  })

  it("contain 0 without a right", async () => {
    const { directory, files } = leases(createDirectory())
    files.write(ledger, { epoch: "1.2.3", deadline: undefined })
    await eventually(() => readLease(directory, ledger))
    expect(readFileSync(join(directory, "ledger.lease"), "utf8")).toBe("0\n1.2.3\n")
  })

  it("contain the newest of many writes, and are always complete", async () => {
    const { directory, files } = leases(createDirectory())
    closeLeases(directory, [ledger])
    for (let n = 1; n <= 200; n += 1) {
      files.write(ledger, { epoch: "9.9.9", deadline: adjustedInstant(n) })
      expect(readFileSync(leaseFilePath(directory, ledger), "utf8")).toMatch(/^\d+\n[\d.]+\n$/)
      if (n % 20 === 0) await new Promise(setImmediate)
    }
    await eventually(() => readLease(directory, ledger)?.deadline === adjustedInstant(200))
  })

  it("of a previous agent are closed", () => {
    const { directory } = leases(createDirectory())
    closeLeases(directory, [ledger])
    expect(readLease(directory, ledger)).toEqual({ epoch: "0", deadline: undefined })
  })

  it("[H21] of services that the node does not have any more are removed at the start", async () => {
    const { directory, files } = leases(createDirectory())
    files.write(ledger, { epoch: "1", deadline: adjustedInstant(5) })
    await eventually(() => readLease(directory, ledger)?.epoch === "1")
    closeLeases(directory, [other])
    expect(readdirSync(directory)).toEqual(["other.lease"])
  })

  it("[H21] follow services that are added and removed, and the others keep their right", async () => {
    const { directory, files } = leases(createDirectory())
    const added = serviceName("added")
    files.write(ledger, { epoch: "1", deadline: adjustedInstant(5) })
    files.configure([ledger, other, added])
    await eventually(() => readLease(directory, added)?.epoch === "0")
    files.write(added, { epoch: "2", deadline: adjustedInstant(6) })
    await eventually(() => readLease(directory, added)?.deadline === adjustedInstant(6))
    files.write(added, { epoch: "2", deadline: adjustedInstant(100) })
    files.configure([ledger, other])
    files.write(added, { epoch: "2", deadline: adjustedInstant(200) })
    await eventually(() => !readdirSync(directory).some((name) => name.startsWith("added")))
    expect(readLease(directory, ledger)?.deadline).toBe(adjustedInstant(5))
  })

  it("[H21] of a service that is removed and added again immediately hold its new right", async () => {
    const { directory, files } = leases(createDirectory())
    files.write(ledger, { epoch: "1", deadline: adjustedInstant(5) })
    files.configure([other])
    files.configure([ledger, other])
    files.write(ledger, { epoch: "2", deadline: adjustedInstant(6) })
    await eventually(() => readLease(directory, ledger)?.epoch === "2")
  })

  it("are written to a new directory if the old one was removed", async () => {
    const { directory, files, changes } = leases(createDirectory())
    rmSync(directory, { recursive: true })
    files.write(ledger, { epoch: "1", deadline: adjustedInstant(5) })
    await eventually(() => readLease(directory, ledger)?.deadline === adjustedInstant(5))
    files.check()
    expect(changes).toEqual([])
  })

  it("[H20] that cannot be written are reported once their service has no right, until they can be", async () => {
    const { directory, files, changes } = leases(createDirectory())
    const end = later(monotonicNow(), millis(300))
    files.write(ledger, { epoch: "1", deadline: end })
    await eventually(() => readLease(directory, ledger)?.epoch === "1")
    const unblock = block(directory)
    files.write(ledger, { epoch: "1", deadline: later(end, millis(60_000)) })
    await eventually(() => {
      files.check()
      return changes.length > 0
    })
    expect(monotonicNow() >= end).toBe(true)
    expect(changes).toEqual([expect.stringContaining("EISDIR")])
    unblock()
    await eventually(() => {
      files.check()
      return changes.length > 1
    })
    expect(changes[1]).toBeUndefined()
    expect((readLease(directory, ledger)?.deadline ?? end) > end).toBe(true)
  })

  it("that cannot be closed because the disk is full are deleted", async () => {
    const { directory, files, changes } = leases(createDirectory())
    files.write(ledger, { epoch: "1", deadline: adjustedInstant(10_000_000_000) })
    await eventually(() => readLease(directory, ledger)?.epoch === "1")
    block(directory)
    files.write(ledger, { epoch: "1", deadline: undefined })
    await eventually(() => {
      files.check()
      return changes.length === 1
    })
    expect(readLease(directory, ledger)).toBeUndefined()
  })

  it("of a previous agent are deleted if they cannot be closed", () => {
    const directory = createDirectory()
    writeFileSync(leaseFilePath(directory, ledger), "9999999999999999\n1\n")
    block(directory)
    closeLeases(directory, [ledger])
    expect(readLease(directory, ledger)).toBeUndefined()
  })

  it("with wrong content give no right", () => {
    expect(readLease(createDirectory(), ledger)).toBeUndefined()
  })

  it("are not written for the few milliseconds between two renewals", async () => {
    const { directory, files } = leases(createDirectory())
    const end = later(monotonicNow(), millis(10_000))
    files.write(ledger, { epoch: "1", deadline: end })
    await eventually(() => readLease(directory, ledger)?.epoch === "1")
    const first = readLease(directory, ledger)?.deadline
    files.write(ledger, { epoch: "1", deadline: later(end, millis(3)) })
    await settled(files, directory)
    expect(first).toBeDefined()
    expect(readLease(directory, other)?.epoch).toBe("7")
    expect(readLease(directory, ledger)?.deadline).toBe(first)
    files.write(ledger, { epoch: "1", deadline: later(end, millis(30)) })
    await eventually(() => readLease(directory, ledger)?.deadline !== first)
  })

  it.each([
    ["a right that ends", { epoch: "1", deadline: undefined }],
    ["an end that comes earlier", { epoch: "1", deadline: adjustedInstant(5) }],
    ["another epoch", { epoch: "2", deadline: adjustedInstant(10_000_000_000) }],
  ])("are written immediately for %s", async (_what, lease) => {
    const { directory, files } = leases(createDirectory())
    files.write(ledger, { epoch: "1", deadline: adjustedInstant(10_000_000_000) })
    files.write(ledger, lease)
    await eventually(() => {
      const now = readLease(directory, ledger)
      return now?.epoch === lease.epoch && now.deadline === lease.deadline
    })
  })

  it("are written for any gain when little time is left", async () => {
    const { directory, files } = leases(createDirectory())
    const end = later(monotonicNow(), millis(10))
    files.write(ledger, { epoch: "1", deadline: end })
    files.write(ledger, { epoch: "1", deadline: later(end, millis(1)) })
    await eventually(() => (readLease(directory, ledger)?.deadline ?? end) > end)
  })
})

it("[H20] a disk that does not answer keeps services from their rights", async () => {
  const { directory, files, changes } = leases(temporaryDirectory())
  const temporary = `${leaseFilePath(directory, ledger)}.new`
  // Opening a pipe for writing waits for a reader.
  execFileSync("mkfifo", [temporary])
  files.write(ledger, { epoch: "1", deadline: later(monotonicNow(), millis(60_000)) })
  await eventually(() => {
    files.check()
    return changes.length > 0
  })
  expect(changes).toEqual([expect.stringContaining("a write is hanging")])
  closeSync(openSync(temporary, constants.O_RDONLY | constants.O_NONBLOCK))
})

it("[H5] can be read by services of any user, in a directory that only its owner can list", () => {
  const above = mkdtempSync(join(inMemory, "case-"))
  for (const each of [inMemory, above]) chmodSync(each, 0o711)
  const directory = join(above, "runtime")
  createRuntimeDirectory(directory)
  closeLeases(directory, [ledger])
  expect(statSync(directory).mode & 0o777).toBe(0o711)
  const options = { encoding: "utf8", uid: process.getuid?.() === 0 ? 65_534 : undefined } as const
  expect(spawnSync("cat", [leaseFilePath(directory, ledger)], options).stdout).toBe("0\n0\n")
})

it("[H5] can be read in a runtime directory that was created again for another file", () => {
  const above = mkdtempSync(join(inMemory, "case-"))
  createPrivateDirectory(join(above, "runtime/operations"))
  const modes = ["runtime", "runtime/operations"].map((name) => statSync(join(above, name)).mode & 0o777)
  expect(modes).toEqual([0o711, 0o700])
})

it("the two directories of these tests are in memory and on a disk", () => {
  const tmpfs = 0x01021994
  expect(statfsSync(inMemory).type).toBe(tmpfs)
})

/** Waits for a write of another service. Earlier writes are done by then. */
async function settled(files: LeaseFiles, directory: string): Promise<void> {
  const epoch = `${Number(readLease(directory, other)?.epoch ?? 6) + 1}`
  files.write(other, { epoch, deadline: undefined })
  await eventually(() => readLease(directory, other)?.epoch === epoch)
}

/** As on a full disk, no file can be written, but files can be deleted. Returns what ends that. */
function block(directory: string): () => void {
  const path = `${leaseFilePath(directory, ledger)}.new`
  mkdirSync(path)
  return () => rmSync(path, { recursive: true })
}

function leases(directory: string) {
  const changes: (string | undefined)[] = []
  const files = new LeaseFiles({
    directory,
    services: [ledger, other],
    changed: (reason) => changes.push(reason),
    recoveryTime: millis(50),
  })
  // The directory is deleted after the test.
  onTestFinished(() => settled(files, directory))
  return { directory, files, changes }
}
