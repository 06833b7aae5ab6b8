/**
 * Saves the old data in `DATA.diverged` before a rewind or a full copy replaces it (SPEC PG4, PG24).
 *
 * A saved copy is *pending* until the replacement has succeeded. Then it is kept until an operator deletes it
 * if it may hold acknowledged writes. Otherwise it is a *spare*, which mainly serves to undo a failed rewind.
 */
import { existsSync, statSync } from "node:fs"
import { basename, join } from "node:path"
import type { Diverged, Keep } from "../../../core/step/replica.ts"
import type { Instance } from "../instance.ts"
import { editOwned, readOwned, removeOwned } from "../owner.ts"
import type { Relation, ServerFacts } from "../standby/lineage.ts"
import { endOf, filesSince, formatPosition } from "../standby/wal.ts"
import type { Work } from "../work.ts"
import { provideDirectory } from "./beside.ts"
import { entriesOf, freeBytesAt, partsOf, staging, timeInName } from "./layout.ts"
import { isOneFileSystem, type Need, sizeOf } from "./room.ts"

export type Kept = "nothing" | "journal" | "everything"

/**
 * `complete` lists the standbys that had every acknowledged write when this server was last the primary. It
 * can only speak against a primary, because a listed node may have lost the writes since.
 */
export function whatToKeep(
  relation: Relation,
  keep: Keep,
  complete: readonly string[] | undefined,
  primary: string,
): Kept {
  if (relation.kind === "contained" || relation.kind === "misled") return "nothing"
  if (keep === "all" || complete?.every((name) => name.split(" ")[0] !== primary)) return "everything"
  return relation.kind === "too-old" ? "nothing" : "journal"
}

const folderOf = ({ data }: Instance): string => `${data}.diverged`

/** Number of saved WAL directories to retain. Each has at least one 16 MB segment, and most have only one. */
const savedWalMax = 10
/** The latest spare is retained if it takes at most this share of the free space. */
const spareShareMax = 0.1

/** Only saved WAL with this sentence is removed, because 0.3.0 saved WAL without such proof. */
const proven = "The primary had every write that the cluster knew to be acknowledged."

export function roomForWal(instance: Instance, { lineage, segmentBytes }: ServerFacts, from: number): Need {
  return { folder: folderOf(instance), bytes: filesSince(lineage, from, segmentBytes).length * segmentBytes }
}

/** `from` is the LSN at which the WAL diverges. */
export async function keepWal(
  instance: Instance,
  { lineage, segmentBytes }: ServerFacts,
  from: number,
  work: Work,
  signal: AbortSignal,
): Promise<void> {
  const names = filesSince(lineage, from, segmentBytes)
  const begin = formatPosition(from)
  const end = formatPosition(endOf(lineage))
  const text = `The WAL of this node from ${begin} to ${end}, which diverges from the primary's.
${proven} To inspect the WAL:
${instance.installation.program("pg_waldump")} --start=${begin} ${names[0] ?? ""}`
  const words = names.map((name) => join(instance.data, "pg_wal", name))
  const name = `journal-timeline-${lineage.at(-1)?.timeline}-to-${end.replace("/", "-")}`
  await save(instance, { copy: 'cp --archive --reflink=auto -- "$@" .', words, text, name }, work, signal)
  instance.options.printed(`saved the diverged WAL in ${join(folderOf(instance), name)}`)
  const removable = savedAs(instance, "journal-").filter((path) =>
    readOwned(join(path, "README"))?.includes(proven),
  )
  for (const old of removable.slice(savedWalMax)) {
    await work.script("removing old saved WAL", instance.owner, 'rm -r -- "$1"', [old], signal)
    instance.options.printed(`removed ${old}: only the last ${savedWalMax} WAL copies are kept`)
  }
}

/** Hard links take no space, but serve only if the original files are not written again. */
type Method = "link" | "copy"

export async function roomForData(instance: Instance, method: Method): Promise<readonly Need[]> {
  const folder = folderOf(instance)
  const copied = partsOf(instance.data).filter((part) => method === "copy" || !isOneFileSystem(part, folder))
  return await Promise.all(copied.map(async (part) => ({ folder, bytes: await sizeOf(instance, part) })))
}

/** In the data directory for as long as that has everything that the pending copy has. */
const originalOf = ({ data }: Instance): string => join(data, `${staging}-original`)

/** Called before the data directory is overwritten in place. */
export function giveUpOriginal(instance: Instance): void {
  removeOwned(instance.owner, originalOf(instance))
}

/**
 * `put FROM TO PATTERN` copies or links entries, except `pg_wal`. It skips files that the owner cannot read,
 * which are no part of the database.
 */
const put = `put() {
    [ -d "$1" ] || return 0
    mkdir -p -m 0700 "$2" && { [ "$method" = link ] && each "$@" --link 2>/dev/null || each "$@" --reflink=auto; }
  }
  each() {
    find "$1/" -mindepth 1 -maxdepth 1 -name "$3" ! -name pg_wal ! -name ${staging} ! -name lost+found \\
      \\( -readable -o ! -type f \\) -exec cp --archive --remove-destination "$4" -t "$2" {} +
  }`

/**
 * Makes the pending copy of a stopped server, with its WAL and tablespaces. A tablespace stays a symlink, now
 * a relative one, because PostgreSQL refuses a directory in its place.
 */
export async function keepData(
  instance: Instance,
  { kept, method }: { readonly kept: Kept; readonly method: Method },
  work: Work,
  signal: AbortSignal,
): Promise<void> {
  const { data, owner } = instance
  const text = `This node's data before it was replaced. It may contain writes that the primary does not have.
${kept === "everything" ? "They may have been acknowledged to clients, so the agent never deletes it." : proven}
To read them, start a server on ${basename(data)} in a copy of this whole directory: see "Diverged data" in the manual.`
  const copy = `${put}
    method=$3 && put "$1" "./$2" '*' && put "$1/pg_wal" "./$2/pg_wal" '*' &&
    for link in "$1"/pg_tblspc/*; do
      [ -L "$link" ] || continue
      saved=tablespace-\${link##*/}
      put "$link" "$saved" "$4" && readlink "$link" >"$saved.location" &&
        ln -sfn "../../$saved" "./$2/pg_tblspc/\${link##*/}" || exit
    done`
  await closePending(instance, work, signal)
  editOwned(owner, originalOf(instance), () => "")
  const words = [data, basename(data), method, `PG_${instance.version || "*"}_?????????`]
  await save(
    instance,
    { copy, words, text, name: kept === "everything" ? pendingData : pendingSpare },
    work,
    signal,
  )
}

const pendingData = "pending-data"
const pendingSpare = "pending-spare"

export function pendingOf(instance: Instance): string | undefined {
  return [pendingData, pendingSpare].map((name) => join(folderOf(instance), name)).find(existsSync)
}

/** Undoes a rewind, and can be repeated. `pg_wal` stays in place, because it may be a symlink. */
export async function restorePending(instance: Instance, work: Work, signal: AbortSignal): Promise<void> {
  const { data, owner } = instance
  const script = `${put}
    method=link && cd "$3" && own=PG_$(cat "./$2/PG_VERSION")_????????? && rm -rf "$1"/pg_tblspc/*/$own &&
    find "$1/" "$1/pg_wal/" -mindepth 1 -maxdepth 1 ! -name pg_wal ! -name lost+found -exec rm -rf {} + &&
    put "./$2" "$1" '*' && put "./$2/pg_wal" "$1/pg_wal" '*' &&
    for file in tablespace-*.location; do
      [ -f "$file" ] || continue
      saved=\${file%.*} && link=$1/pg_tblspc/\${saved#*-}
      ln -sfn "$(cat "$file")" "$link" && rm -rf "$link"/$own && put "$saved" "$link/" '*' && sync -f "$link/" || exit
    done && sync -f "$1/" "$1/pg_wal/"`
  const words = [data, basename(data), pendingOf(instance) ?? ""]
  await work.script("restoring the old data", owner, script, words, signal)
  instance.options.printed("restored the data as it was before the rewind")
}

/** Gives the pending copy its final name, or removes it. Also removes partial copies. */
export async function closePending(instance: Instance, work: Work, signal: AbortSignal): Promise<void> {
  const folder = folderOf(instance)
  const pending = pendingOf(instance)
  if (pending !== undefined) {
    const target = join(folder, await finalNameOf(instance, pending))
    const script = `rm -rf "$3"/*.part && { [ ! -e "$2" ] || mv -T "$2" "$2.part"; } && mv -T "$1" "$2" && sync "$3"`
    await work.script("filing the old data", instance.owner, script, [pending, target, folder], signal)
    if (!target.endsWith(".part")) instance.options.printed(`saved the diverged data in ${target}`)
  }
  if (existsSync(originalOf(instance))) giveUpOriginal(instance)
  if (entriesOf(folder).some((name) => name.endsWith(".part")))
    await work.script("removing a spare copy", instance.owner, 'rm -rf "$1"/*.part', [folder], signal)
}

async function finalNameOf(instance: Instance, pending: string): Promise<string> {
  if (instance.hasData && existsSync(originalOf(instance))) return "duplicate.part"
  if (basename(pending) === pendingData) return `data-${timeInName()}`
  return (await sizeOf(instance, pending)) <= freeBytesAt(pending) * spareShareMax ? "latest" : "large.part"
}

/** Returns a saved data directory, which may hold acknowledged writes, or else the latest saved WAL. */
export function divergedData(instance: Instance): Diverged | undefined {
  const [all] = savedAs(instance, "data-")
  const path = all ?? savedAs(instance, "journal-")[0]
  return path === undefined ? undefined : { path, isAcknowledged: all !== undefined }
}

/** The newest comes first. */
function savedAs(instance: Instance, prefix: string): readonly string[] {
  return entriesOf(folderOf(instance))
    .filter((name) => name.startsWith(prefix) && !name.endsWith(".part"))
    .map((name) => join(folderOf(instance), name))
    .toSorted((one, other) => statSync(other).mtimeMs - statSync(one).mtimeMs)
}

interface SavedData {
  /** A shell script that copies into the current directory, and its arguments. */
  readonly copy: string
  readonly words: readonly string[]
  readonly name: string
  /** The content of the README file for operators. */
  readonly text: string
}

/**
 * The directory gets its name only when it is complete, so an existing one is from an earlier attempt.
 * Partial copies are removed, because the server may need the space.
 */
async function save(
  instance: Instance,
  { copy, words, name, text }: SavedData,
  work: Work,
  signal: AbortSignal,
): Promise<void> {
  const script = `[ -e "$1" ] && exit
    target=$1 text=$2 && shift 2 &&
    rm -rf "\${target%/*}"/*.part && mkdir -p "$target.part" && chmod 0700 "$target.part" &&
    (cd "$target.part" && { ${copy}; }) && printf '%s\\n' "$text" >"$target.part/README" &&
    sync --file-system "$target.part" && mv "$target.part" "$target" && sync "\${target%/*}" && exit
    rm -rf "$target.part"
    exit 1`
  provideDirectory(instance.owner, folderOf(instance))
  const target = join(folderOf(instance), name)
  await work.script("saving the old data", instance.owner, script, [target, text, ...words], signal)
}
