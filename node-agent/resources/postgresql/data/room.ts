/** Whether a second copy of the data fits on the disks (SPEC PG25). */
import { existsSync, statfsSync, statSync } from "node:fs"
import { dirname } from "node:path"
import type { Instance } from "../instance.ts"

/** Space that will be taken in a directory, which need not exist yet. */
export interface Need {
  readonly folder: string
  readonly bytes: number
}

/** Nothing has been changed. An operator has to free up space, or give the old data up. */
export class NoRoom extends Error {}

/** A second copy leaves this share of a file system free, or this many bytes if that is less. */
const reserve = { share: 0.05, bytes: 10e9 }

/** Adds up the needs of each file system. */
export function shortageOf(needs: readonly Need[]): NoRoom | undefined {
  for (const { folder } of needs) {
    const { bavail, blocks, bsize } = statfsSync(nearest(folder))
    const needed = needs
      .filter((each) => isOneFileSystem(each.folder, folder))
      .reduce((sum, { bytes }) => sum + bytes, Math.min(blocks * bsize * reserve.share, reserve.bytes))
    if (needed > bavail * bsize)
      return new NoRoom(
        `not enough space to keep the old data: ${folder} needs ${inUnits(needed)} and has ${inUnits(bavail * bsize)} free`,
      )
  }
  return undefined
}

export function assertRoom(needs: readonly Need[]): void {
  const shortage = shortageOf(needs)
  if (shortage !== undefined) throw shortage
}

export function isOneFileSystem(one: string, other: string): boolean {
  return statSync(nearest(one)).dev === statSync(nearest(other)).dev
}

export async function sizeOf(instance: Instance, folder: string): Promise<number> {
  const options = ["--summarize", "--dereference-args", "--block-size=1", "--exclude=lost+found"]
  return Number.parseInt(await instance.ask("du", ...options, "--", folder), 10)
}

const nearest = (path: string): string => (existsSync(path) ? path : nearest(dirname(path)))

const inUnits = (bytes: number): string =>
  bytes < 1e9 ? `${Math.round(bytes / 1e6)} MB` : `${(bytes / 1e9).toFixed(1)} GB`
