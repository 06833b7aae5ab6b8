/**
 * Keeps what only this server has, before its data are rewound or replaced by a copy (SPEC PG4).
 *
 * In most cases no client was told of these writes, because the server waited for the replica that is the
 * primary now. Then its journal is enough to look them up. Otherwise they may be all that is left of
 * acknowledged writes, and all data are kept, so that a person can start a server on them.
 */
import { existsSync, readdirSync, statSync } from "node:fs"
import { basename, join } from "node:path"
import type { Diverged } from "../../../core/step/replica.ts"
import type { Instance } from "../instance.ts"
import { asOwner } from "../owner.ts"
import type { Work } from "../work.ts"
import type { AskedServer, Relation } from "./lineage.ts"
import { endOf, filesSince, formatPosition } from "./wal.ts"

export type Kept = "nothing" | "journal" | "everything"

/**
 * `complete` are the replicas that had every acknowledged write when this server was last the primary.
 * `undefined` for a replica, whose data are all from another node.
 */
export function whatToKeep(
  relation: Relation,
  complete: readonly string[] | undefined,
  primary: string,
): Kept {
  if (relation.kind === "contained") return "nothing"
  const wasComplete = complete?.some((name) => name.split(" ")[0] === primary)
  if (wasComplete === false) return "everything"
  return relation.kind === "too-old" ? "nothing" : "journal"
}

/** Journals that are kept. Each has at least one file of 16 MB, and most have one. */
const journalsMax = 10

/** `from` is where the journal diverges. */
export async function keepJournal(
  instance: Instance,
  { facts }: AskedServer,
  from: number,
  work: Work,
  signal: AbortSignal,
): Promise<void> {
  const names = filesSince(facts.lineage, from, facts.segmentBytes)
  const begin = formatPosition(from)
  const text = `The journal of this node from ${begin} to ${formatPosition(endOf(facts.lineage))}, where the primary has something else.
No client was told that these writes had succeeded, unless an operator has accepted a loss. To see them:
${instance.installation.program("pg_waldump")} --start=${begin} ${names[0] ?? ""}`
  const files = names.map((name) => join(instance.data, "pg_wal", name))
  await keep(instance, { files, text, target: folderFor(instance, "journal", facts) }, work, signal)
  await removeOldest(instance, work, signal)
}

/** The server must not run. Needs as much room again as the data take. */
export async function keepEverything(
  instance: Instance,
  { facts }: AskedServer,
  work: Work,
  signal: AbortSignal,
): Promise<void> {
  const text = `All data of this node. They have writes that the present primary does not have, and clients may have been
told that these had succeeded. A server that is started on a copy of them shows these writes.`
  const target = folderFor(instance, "data", facts)
  await keep(instance, { files: [instance.data], text, target }, work, signal)
}

/** Throws if there is no room for what has to be kept, before anything is changed. */
export async function checkRoom(
  instance: Instance,
  { facts }: AskedServer,
  relation: Relation,
  kept: Kept,
): Promise<void> {
  const ofJournal =
    kept === "journal" && "from" in relation
      ? filesSince(facts.lineage, relation.from, facts.segmentBytes).length * facts.segmentBytes
      : 0
  const needed = kept === "everything" ? await sizeOf(instance) : ofJournal
  const { freeBytes } = instance
  if (freeBytes > needed) return
  const inGigabytes = (bytes: number): string => `${(bytes / 1e9).toFixed(1)} GB`
  throw new Error(
    `${instance.data} has writes that the primary lacks, and there is no room to keep them: ` +
      `${inGigabytes(needed)} are needed and ${inGigabytes(freeBytes)} free; make room, or move the data away`,
  )
}

async function sizeOf(instance: Instance): Promise<number> {
  return Number.parseInt(await instance.ask("du", "--summarize", "--block-size=1", instance.data), 10)
}

/** What is kept on this node: all data, which may have acknowledged writes, or else the latest journal. */
export function divergedData(instance: Instance): Diverged | undefined {
  const folder = folderOf(instance)
  if (!existsSync(folder)) return undefined
  const kept = readdirSync(folder)
    .filter((name) => !name.endsWith(".part"))
    .map((name) => join(folder, name))
    .toSorted((one, other) => statSync(other).mtimeMs - statSync(one).mtimeMs)
  const all = kept.find((path) => basename(path).startsWith("data-"))
  const path = all ?? kept[0]
  return path === undefined ? undefined : { path, isAcknowledged: all !== undefined }
}

function folderFor(instance: Instance, what: "journal" | "data", { lineage }: AskedServer["facts"]): string {
  const end = formatPosition(endOf(lineage)).replace("/", "-")
  return join(folderOf(instance), `${what}-timeline-${lineage.at(-1)?.timeline}-to-${end}`)
}

const folderOf = ({ data }: Instance): string => `${data}.diverged`

interface Keepsake {
  readonly files: readonly string[]
  readonly target: string
  /** For people, in the file README. */
  readonly text: string
}

/**
 * A folder gets its name when it is complete. One that is there was kept by an earlier attempt. What an
 * attempt leaves unfinished is removed, because the server may need the room.
 */
async function keep(
  instance: Instance,
  { files, target, text }: Keepsake,
  work: Work,
  signal: AbortSignal,
): Promise<void> {
  const script = `[ -e "$1" ] && exit
    target=$1 text=$2 && shift 2 &&
    rm -rf "\${target%/*}"/*.part && mkdir -p "$target.part" && chmod 0700 "$target.part" &&
    cp --archive --reflink=auto -- "$@" "$target.part" && printf '%s\\n' "$text" >"$target.part/README" &&
    sync --file-system "$target.part" && mv "$target.part" "$target" && exit
    rm -rf "$target.part"
    exit 1`
  const command = ["sh", "-c", script, "sh", target, text, ...files]
  await work.run("keeping what diverged", asOwner(instance.owner, command), signal)
  instance.options.printed(`kept what only this node has in ${target}`)
}

async function removeOldest(instance: Instance, work: Work, signal: AbortSignal): Promise<void> {
  const folder = folderOf(instance)
  const journals = readdirSync(folder)
    .filter((name) => name.startsWith("journal-") && !name.endsWith(".part"))
    .map((name) => join(folder, name))
    .toSorted((one, other) => statSync(other).mtimeMs - statSync(one).mtimeMs)
  for (const old of journals.slice(journalsMax)) {
    await work.run("removing an old journal", asOwner(instance.owner, ["rm", "-r", "--", old]), signal)
    instance.options.printed(`removed ${old}: the last ${journalsMax} journals are kept`)
  }
}
