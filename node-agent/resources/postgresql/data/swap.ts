/**
 * Puts a complete new copy in the place of the old data (SPEC PG23).
 *
 * The data directory, the WAL directory and each tablespace get a staging directory inside them, with `new`
 * and `old`. So a swap only renames entries, also in a mount point, behind a symlink, or below root's folder.
 */
import { existsSync } from "node:fs"
import { join } from "node:path"
import type { Instance } from "../instance.ts"
import { editOwned, readOwned } from "../owner.ts"
import type { Work } from "../work.ts"
import { staging } from "./layout.ts"
import { markAsComplete, markAsUnfinished } from "./unfinished.ts"

export interface Volume {
  readonly folder: string
  /** A pattern of `find -name` for the entries that belong to the old data. */
  readonly entries: string
}

export const incomingIn = (folder: string): string => join(folder, staging, "new")

/** `volumes` lists the staged directories. `step` exists once the new copy is complete. */
const fileOf = ({ data }: Instance, name: "volumes" | "step"): string => join(data, staging, name)

const volumesOf = (instance: Instance): readonly Volume[] =>
  JSON.parse(readOwned(fileOf(instance, "volumes")) ?? "[]")

export const swapStep = (instance: Instance): string | undefined => readOwned(fileOf(instance, "step"))

/** The first volume is the data directory. */
export async function stage(
  instance: Instance,
  volumes: readonly Volume[],
  work: Work,
  signal: AbortSignal,
): Promise<void> {
  const { owner } = instance
  const script = `mkdir -p -m 0700 "$1" && cd "$1" && rm -rf ${staging} &&
    mkdir -m 0700 ${staging} ${staging}/new ${staging}/old && sync ${staging} .`
  for (const { folder } of volumes) {
    await work.script(
      `preparing ${folder}, which must belong to ${owner.name}`,
      owner,
      script,
      [folder],
      signal,
    )
    editOwned(owner, fileOf(instance, "volumes"), () => JSON.stringify(volumes))
  }
}

/** The server must be stopped. Once the data is marked, the swap is completed after any interruption. */
export async function swap(instance: Instance, work: Work, signal: AbortSignal): Promise<void> {
  editOwned(instance.owner, fileOf(instance, "step"), () => "out")
  await markAsUnfinished(instance, work, "recoverable")
  await completeSwap(instance, work, signal)
}

/** Fails while a disk is not mounted, because its staging directory is missing. */
export async function completeSwap(instance: Instance, work: Work, signal: AbortSignal): Promise<void> {
  const { owner } = instance
  const move = `cd "$1" && [ -d ${staging} ] &&
    find "$2" -mindepth 1 -maxdepth 1 -name "$4" ! -name ${staging} ! -name lost+found -exec mv -t "$3" {} + &&
    sync "$2" "$3"`
  if (swapStep(instance) === "out")
    for (const { folder, entries } of volumesOf(instance)) {
      const words = [folder, ".", `${staging}/old`, entries]
      await work.script(`moving the old data out of ${folder}`, owner, move, words, signal)
    }
  editOwned(owner, fileOf(instance, "step"), () => "in")
  for (const { folder } of volumesOf(instance))
    await work.script(
      `moving the copy into ${folder}`,
      owner,
      move,
      [folder, `${staging}/new`, ".", "*"],
      signal,
    )
  instance.write({ phase: "replica", source: "", waitsFor: [], complete: undefined })
  await markAsComplete(instance, work)
}

/** Removes a copy that was not swapped in, or the data that one has replaced. The list goes last. */
export async function removeStaged(instance: Instance, work: Work, signal: AbortSignal): Promise<void> {
  const own = join(instance.data, staging)
  if (!existsSync(own)) return
  const others = volumesOf(instance).map(({ folder }) => join(folder, staging))
  const paths = [fileOf(instance, "step"), ...others.slice(1), own]
  const script = `rm -f -- "$1" && sync -- "\${1%/*}" && rm -rf -- "$@"`
  await work.script("removing the staging directories", instance.owner, script, paths, signal)
}
