/**
 * Checks of a disk or a file, for which the operator needs no script (SPEC CK12). Pure.
 *
 * They run stat(1), because a system call on a hanging mount could not be killed at the timeout.
 */

import { defaultFullPercent } from "../../../protocol/configuration/check-keys.ts"
import type { CheckConfig } from "../../../protocol/configuration/cluster.ts"
import type { WallTime } from "../../../protocol/units.ts"

const stat = ["/usr/bin/env", "LC_ALL=C", "stat"]

/** In ms. A file server's clock may be ahead. A date beyond that would hide the runs that a job misses. */
const aheadMax = 300_000

export function programOf({ run = [], disk, file }: CheckConfig): readonly string[] {
  if (disk !== undefined) return [...stat, "-f", "-c", "%b %f %a %c %d", disk]
  if (file !== undefined) return [...stat, "-L", "-c", "%Y", file]
  return run
}

/** Why the check fails although its program exited with 0 and printed `line`. Undefined if it passes. */
export function builtInFailure(check: CheckConfig, line: string, now: WallTime): string | undefined {
  const { disk, fullPercent = defaultFullPercent, file, maxAge = 0 } = check
  if (check.run !== undefined) return undefined
  if (disk !== undefined && /^\d+( \d+){4}$/.test(line)) return diskFailure(disk, line, fullPercent)
  if (file !== undefined && /^-?\d{1,11}$/.test(line))
    return fileFailure(file, Number(line) * 1_000, maxAge, now)
  return `unexpected output of stat: ${line}`
}

function diskFailure(path: string, line: string, limit: number): string | undefined {
  const [blocks = 0, free = 0, available = 0, inodes = 0, freeInodes = 0] = line.split(" ").map(Number)
  if (blocks === 0) return `the file system of ${path} reports no size`
  // As in df(1), the blocks that are reserved for root do not count.
  const space = percentUsed(blocks - free, available)
  if (space >= limit) return `${path} is ${space}% full`
  // Btrfs has no fixed number of inodes, and reports none.
  const files = inodes === 0 ? 0 : percentUsed(inodes - freeInodes, freeInodes)
  return files >= limit ? `${path} has used ${files}% of its inodes` : undefined
}

function percentUsed(used: number, left: number): number {
  return left === 0 ? 100 : Math.ceil((100 * used) / (used + left))
}

function fileFailure(path: string, modified: number, maxAge: number, now: WallTime): string | undefined {
  const time = `${new Date(modified).toISOString().slice(0, 16).replace("T", " ")} UTC`
  if (modified - now > aheadMax) return `${path} is dated ${time}, which is in the future`
  return now - modified > maxAge ? `${path} has not been modified since ${time}` : undefined
}
