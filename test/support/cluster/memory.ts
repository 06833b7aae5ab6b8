/**
 * The workplaces of a test file in memory. Tests that build packages or boot containers would stall the one disk for
 * seconds, on all nodes, their shared disk and the witness at once. That outlasts a lease, and moves services in other tests.
 */
import { execFileSync } from "node:child_process"
import { closeSync, constants, openSync, rmSync } from "node:fs"
import { join } from "node:path"
import { attempt } from "../../../protocol/result.ts"
import { Disk } from "../machines/disk.ts"

/** The shell's working directory is still the tmpfs after the unmount. */
const moveToDisk = 'cd "$0" && umount --lazy "$0" && cp --archive --one-file-system . "$0"'

const disks = new Map<string, Disk>()
let isUsed = false

/** Only for a process with a mount namespace of its own. Benchmarks, chaos and the demo stay on the disk. */
export function useMemory(): void {
  isUsed = true
}

export function keepInMemory(directory: string): void {
  if (!isUsed) return
  disks.set(directory, new Disk(directory, { bytes: 2 ** 33 }))
  if (!hasDirectIo(directory)) leaveMemory(directory)
}

/** Drops the files. */
export function leaveMemory(directory: string): void {
  disks.get(directory)?.remove()
  disks.delete(directory)
}

/** What a test file has not removed are the logs of a failure, which must outlast the namespace. */
export function saveWhatIsLeft(): void {
  for (const directory of disks.keys()) execFileSync("sh", ["-c", moveToDisk, directory])
  disks.clear()
}

/** Shared disks need it, and a tmpfs has it since Linux 6.6. */
function hasDirectIo(directory: string): boolean {
  const file = join(directory, "direct")
  const refusal = attempt(() => closeSync(openSync(file, constants.O_CREAT | constants.O_DIRECT)))
  rmSync(file, { force: true })
  return refusal === undefined
}
