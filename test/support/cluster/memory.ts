/**
 * A lab's files in memory. Tests that build packages or boot containers stall the one disk for seconds, on all
 * nodes, their shared disk and the witness at once. That outlasts a lease, so it would move services in other tests.
 */
import { execFileSync } from "node:child_process"
import { closeSync, constants, openSync, rmSync } from "node:fs"
import { join } from "node:path"
import { attempt } from "../../../protocol/result.ts"
import { Disk } from "../machines/disk.ts"

/** The shell's working directory is still the tmpfs after the unmount. */
const moveToDisk = 'cd "$0" && umount --lazy "$0" && cp --archive --one-file-system . "$0"'

/** Returns the function that undoes it, or nothing if the directory stays on the disk. */
export function keepInMemory(directory: string): ((keepsFiles: boolean) => void) | undefined {
  const disk = new Disk(directory, { bytes: 2 ** 33 })
  if (hasDirectIo(directory))
    return (keepsFiles) =>
      keepsFiles ? void execFileSync("sh", ["-c", moveToDisk, directory]) : disk.remove()
  disk.remove()
  return undefined
}

/** Shared disks need it, and a tmpfs has it since Linux 6.6. */
function hasDirectIo(directory: string): boolean {
  const file = join(directory, "direct")
  const refusal = attempt(() => closeSync(openSync(file, constants.O_CREAT | constants.O_DIRECT)))
  rmSync(file, { force: true })
  return refusal === undefined
}
