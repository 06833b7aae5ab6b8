import fs, {
  fstatSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs"
import { syncBuiltinESMExports } from "node:module"
import { join } from "node:path"
import { expect, it, onTestFinished, vi } from "vitest"
import {
  closeLeases,
  LeaseFiles,
  type LeaseFilesOptions,
  leaseFilePath,
} from "../../../../node-agent/host/files/lease.ts"
import { loadNative, type Native, NativeFailure } from "../../../../node-agent/host/kernel/native.ts"
import { adjustedInstant, serviceName } from "../../../../protocol/units.ts"

const loaded = await loadNative()
if (loaded.kind === "error") throw new Error(loaded.error)
const native = loaded.value
const web = serviceName("web")

function leases(options: Partial<LeaseFilesOptions> = {}) {
  const directory = mkdtempSync("/dev/shm/quorumbeat-recycled-")
  const changes: (string | undefined)[] = []
  const files = new LeaseFiles({
    directory,
    services: [web],
    native,
    changed: (why) => changes.push(why),
    ...options,
  })
  const path = leaseFilePath(directory, web)
  closeLeases(directory, [web])
  onTestFinished(() => {
    files.configure([])
    rmSync(directory, { recursive: true, force: true })
  })
  const write = (ms: number | undefined, epoch = "1.2") =>
    files.write(web, { epoch, deadline: ms === undefined ? undefined : adjustedInstant(ms) })
  /** Each write must show in the file at once. */
  const renew = (...deadlines: readonly number[]) => {
    for (const ms of deadlines) {
      write(ms)
      expect(readFileSync(path, "utf8")).toBe(`${ms}000000\n1.2\n`)
    }
  }
  return { directory, path, files, changes, write, renew }
}

const from = (first: number, count: number) =>
  Array.from({ length: count }, (_, index) => first + 200 * index)

/** A reader that has opened the file, and reads it later. */
function reader(path: string): { readonly inode: number; readonly read: () => string } {
  const descriptor = openSync(path, "r")
  onTestFinished(() => fs.closeSync(descriptor))
  return { inode: fstatSync(descriptor).ino, read: () => readFileSync(`/proc/self/fd/${descriptor}`, "utf8") }
}

it("[H5] two files take turns, and neither changes while it has the name", () => {
  const { path, renew } = leases()
  renew(1000, 1200, 1400)
  const { inode, read } = reader(path)
  renew(1600)
  expect(read()).toBe("1400000000\n1.2\n")
  renew(1800)
  expect(statSync(path)).toMatchObject({ ino: inode, mode: 0o100644 })
})

it("[H5] a reader that meets the writes at any digit reads no later deadline than the newest", () => {
  const { path, renew } = leases()
  renew(5000, 5799, 5999)
  const { read } = reader(path)
  renew(6001)
  const states = [read()]
  const { writeSync } = fs
  // The kernel may copy a write byte by byte, in any order. So each byte may be the first or the last.
  const spy = vi.spyOn(fs, "writeSync").mockImplementation((...values) => {
    const before = read()
    const count = writeSync(...values)
    const after = read()
    for (const [at] of [...after].entries()) {
      states.push(before.slice(0, at) + after[at] + before.slice(at + 1))
      states.push(after.slice(0, at) + before[at] + after.slice(at + 1))
    }
    return count
  })
  syncBuiltinESMExports()
  onTestFinished(() => {
    spy.mockRestore()
    syncBuiltinESMExports()
  })
  renew(6200)
  expect(read()).toBe("6200000000\n1.2\n")
  expect(states.length).toBeGreaterThan(1)
  expect(Math.max(...states.map((text) => Number.parseInt(text, 10)))).toBe(6200e6)
})

it.each([
  ["another epoch", 9800, "1.3"],
  ["an earlier deadline", 9100, "1.2"],
  ["a deadline with more digits", 10_000, "1.2"],
  ["the end of the lease", undefined, "1.2"],
])("[H5] %s goes to a new file", (_what, ms, epoch) => {
  const { path, renew, write } = leases()
  renew(9000, 9200, 9400)
  const { read } = reader(path)
  renew(9600)
  write(ms, epoch)
  expect(readFileSync(path, "utf8")).toBe(`${(ms ?? 0) * 1e6}\n${epoch}\n`)
  expect(read()).toBe("9400000000\n1.2\n")
})

it("[H5] the file of a service that fences itself is never reused", () => {
  const { directory, path, renew } = leases({ isFence: () => true })
  renew(1000, 1200, 1400)
  const { read } = reader(path)
  renew(1600, 1800, 2000)
  expect(read()).toBe("1400000000\n1.2\n")
  expect(readdirSync(directory)).toEqual(["web.lease"])
})

it("[H21] no hidden file or descriptor outlasts the lease, and the next agent removes one", () => {
  const { directory, renew, write } = leases()
  const descriptors = () => readdirSync("/proc/self/fd").length
  const before = descriptors()
  renew(...from(10_000, 250))
  write(undefined)
  expect(readdirSync(directory)).toEqual(["web.lease"])
  expect(descriptors()).toBeLessThanOrEqual(before)
  renew(...from(70_000, 3))
  expect(readdirSync(directory)).toHaveLength(2)
  closeLeases(directory, [web])
  expect(readdirSync(directory)).toEqual(["web.lease"])
})

it.each(["web.lease", ".web.lease", ""])("[H20] renewals continue after '%s' was removed", (name) => {
  const { directory, renew, changes } = leases()
  renew(...from(1000, 4))
  rmSync(join(directory, name), { recursive: true })
  renew(...from(2000, 4))
  expect(changes).toEqual([])
})

it("[H5] a file that another program has put in its place is gone after 100 renewals", () => {
  const { path, renew, write } = leases()
  renew(...from(1000, 4))
  writeFileSync(`${path}.other`, "9999000000\n1.2\n")
  renameSync(`${path}.other`, path)
  for (const ms of from(10_000, 100)) write(ms)
  renew(...from(30_000, 4))
})

it("[H5] files are replaced as usual if the kernel cannot exchange them", () => {
  const refuse = () => {
    throw new NativeFailure("renameat2", 22)
  }
  const refusing: Native = { ...native, declare: () => refuse }
  const { directory, renew, changes } = leases({ native: refusing })
  renew(...from(1000, 4))
  expect(readdirSync(directory)).toEqual(["web.lease"])
  expect(changes).toEqual([])
})
