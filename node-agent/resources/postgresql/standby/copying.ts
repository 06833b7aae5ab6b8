/**
 * Takes a base backup of the primary beside this node's data, and then swaps the two (SPEC PG23). Files
 * outside the data directory are replaced only if that directory refers to them (SPEC PG19).
 */

import { existsSync, readdirSync, realpathSync } from "node:fs"
import { join } from "node:path"
import type { Diverged } from "../../../core/step/replica.ts"
import { provideDirectory } from "../data/beside.ts"
import { type Kept, keepData, roomForData } from "../data/diverged.ts"
import {
  assertEmpty,
  assertNoMountPoint,
  entriesOf,
  foldersIn,
  staging,
  tablespacesOf,
  timeInName,
} from "../data/layout.ts"
import { assertRoom, type Need, shortageOf } from "../data/room.ts"
import { incomingIn, stage, swap, type Volume } from "../data/swap.ts"
import { markAsUnfinished, ownWalOf } from "../data/unfinished.ts"
import { knownData } from "../installation.ts"
import type { Instance, Source } from "../instance.ts"
import { remoteProgram } from "../login.ts"
import type { Work } from "../work.ts"
import { readControlFile } from "./control-file.ts"
import type { ServerFacts } from "./lineage.ts"
import { LocalWal } from "./local-wal.ts"
import type { SourceSizes } from "./source-files.ts"
import { endOf, forkOf } from "./wal.ts"

/** One attempt to replace this node's data. */
export interface Attempt {
  readonly instance: Instance
  readonly work: Work
  readonly signal: AbortSignal
  readonly source: Source
  /** The primary when the old data was compared with it. */
  readonly facts: ServerFacts
  readonly sizes: SourceSizes
}

/** The suffix of files in a tablespace that no data directory refers to. */
const setAside = ".replaced-"

/** A server on the old data runs until the copy is complete. On success it is stopped. */
export async function copyAll(attempt: Attempt, kept: Kept | "delete-first"): Promise<void> {
  const { instance, work, signal, sizes, facts } = attempt
  const { data, owner } = instance
  const wal = instance.options.config.walDirectory ?? ownWalOf(instance)
  const locations = [...sizes.keys()].filter((location) => location !== "")
  assertLayout(instance, wal, locations)
  if (kept === "delete-first") await removeOldData(attempt)
  if (kept === "nothing" && !instance.hasData && !instance.isUnfinished) assertEmpty(data)
  const needs: Need[] = [...sizes].map(([location, bytes]) => ({ folder: location || data, bytes }))
  needs.push({ folder: wal ?? data, bytes: 2 * facts.segmentBytes })
  const mayDiffer = kept === "everything" || kept === "journal"
  const withSaved = mayDiffer ? [...needs, ...(await roomForData(instance, "link"))] : needs
  if (entriesOf(data).length > 0) assertRoom(kept === "everything" ? withSaved : needs)
  const isSaved = kept === "everything" || shortageOf(withSaved) === undefined
  for (const folder of [data, wal ?? data]) provideDirectory(owner, folder)
  await stage(instance, volumesOf(instance, wal, locations), work, signal)
  await takeBackup(attempt, wal, locations)
  for (const location of locations) await setAsideUnknown(attempt, location)
  await instance.end()
  if (mayDiffer && isSaved) await keepData(instance, { kept, method: "link" }, work, signal)
  await swap(instance, work, signal)
}

function assertLayout(instance: Instance, wal: string | undefined, locations: readonly string[]): void {
  const { data } = instance
  for (const folder of [data, wal ?? data]) assertNoMountPoint(folder)
  if (
    wal !== undefined &&
    !isSame(wal, ownWalOf(instance)) &&
    entriesOf(wal).some((name) => name !== staging)
  )
    throw new Error(`${wal} is not empty, and ${data} does not refer to it; move its files away`)
  const inner = [wal, ...locations].find((folder) => folder?.startsWith(`${data}/`))
  if (inner !== undefined)
    throw new Error(`${inner} cannot be copied, because it is inside the data directory`)
  for (const location of locations) assertUnused(instance, location)
}

/** The directories of the old data, and those of a new copy. */
function volumesOf(
  instance: Instance,
  wal: string | undefined,
  locations: readonly string[],
): readonly Volume[] {
  const { data, installation } = instance
  const oldWal = [ownWalOf(instance) ?? data].filter(existsSync)
  const oldLocations = tablespacesOf(data)
    .map(({ location }) => location)
    .filter(existsSync)
  const entries = `PG_${installation.version}_?????????`
  return [
    ...[data, wal ?? data, ...oldWal].map((folder) => ({ folder, entries: "*" })),
    ...[...locations, ...oldLocations].map((folder) => ({ folder, entries })),
  ]
    .filter(({ folder }) => !folder.startsWith(`${data}/`))
    .filter(({ folder }, index, all) => all.findIndex((each) => isSame(each.folder, folder)) === index)
}

async function takeBackup(
  attempt: Attempt,
  wal: string | undefined,
  locations: readonly string[],
): Promise<void> {
  const { instance, work, signal, facts } = attempt
  const copy = incomingIn(instance.data)
  const escaped = (path: string): string => path.replaceAll("=", "\\=")
  const options = [
    `--pgdata=${copy}`,
    ...(wal === undefined ? [] : [`--waldir=${incomingIn(wal)}`]),
    ...locations.map((each) => `--tablespace-mapping=${escaped(each)}=${escaped(incomingIn(each))}`),
    "--checkpoint=fast",
    "--progress",
  ]
  const { command, environment } = remoteProgram(instance, attempt.source, "pg_basebackup", options)
  await work.run("copying", command, signal, environment)
  const { lineage } = await new LocalWal(copy).read(0, signal)
  if (readControlFile(copy).system !== facts.system || forkOf(lineage, facts.lineage) < endOf(facts.lineage))
    throw new Error("the copy lacks WAL that the primary had before it")
  // The symlinks get their final targets. PostgreSQL accepts only two modes of a data directory.
  // pg_basebackup gives the primary's group access only to the directories that it creates.
  const script = `{ [ "$(stat -Lc %a "$2")" = 750 ] || chmod 0700 "$2"; } && cd "$1" && touch standby.signal &&
    share() { [ "$(stat -c %a global)" != 750 ] || chmod g+rX "$@"; } && share "$2" standby.signal &&
    for link in pg_wal pg_tblspc/*; do
      target=$(readlink "$link") || continue
      ln -sfn "\${target%${incomingIn("/")}}" "$link" && share "$link" || exit
    done && sync . pg_tblspc`
  await work.script("completing the copy", instance.owner, script, [copy, instance.data], signal)
}

/** What a copy has set aside in a tablespace takes space until an operator deletes it. */
export function noteSetAside({ data, notes }: Instance, diverged: Diverged | undefined): void {
  // Other sites see notes, but no details.
  const [folder = diverged?.isAcknowledged ? diverged.path : undefined] = tablespacesOf(data).flatMap(
    ({ location }) =>
      entriesOf(location).flatMap((name) => (name.includes(setAside) ? [join(location, name)] : [])),
  )
  notes.set("set-aside", folder === undefined ? undefined : { effect: "info", text: `kept ${folder}` })
}

/** Another database on this machine may have a tablespace at the same path. */
function assertUnused({ data, installation }: Instance, location: string): void {
  if (foldersIn(location, installation.version).length === 0) return
  const running = readdirSync("/proc").flatMap((pid) => (/^\d+$/.test(pid) ? [`/proc/${pid}/cwd`] : []))
  const user = [...knownData(), ...running].find(
    (other) => !isSame(other, data) && tablespacesOf(other).some((each) => isSame(each.location, location)),
  )
  if (user !== undefined)
    throw new Error(
      `the primary has a tablespace in ${location}, which ${realpathSync(user)} uses on this node`,
    )
}

/** The data directory goes last, because its symlinks prove whose files the others are. */
async function removeOldData({ instance, work, signal }: Attempt): Promise<void> {
  const { data, owner } = instance
  await instance.end()
  await markAsUnfinished(instance, work, "lost")
  const script = `rm -f "$3/global/pg_control" &&
    { [ ! -d "$1" ] || find "$1/" -mindepth 1 -maxdepth 1 -name "$2" -exec rm -rf {} +; }`
  for (const { folder, entries } of volumesOf(instance, undefined, []).toReversed())
    await work.script("removing the old data", owner, script, [folder, entries, data], signal)
}

/** Such files may belong to a data directory that an operator has moved away. */
async function setAsideUnknown({ instance, work, signal }: Attempt, location: string): Promise<void> {
  if (tablespacesOf(instance.data).some((each) => isSame(each.location, location))) return
  for (const folder of foldersIn(location, instance.installation.version)) {
    const target = folder + setAside + timeInName()
    await work.script(`renaming ${folder}`, instance.owner, 'mv -- "$1" "$2"', [folder, target], signal)
    instance.options.printed(`renamed ${folder} to ${target}`)
  }
}

function isSame(path: string, other: string | undefined): boolean {
  const real = (each: string): string => (existsSync(each) ? realpathSync(each) : each)
  return other !== undefined && real(path) === real(other)
}
