/**
 * The agent's record of a server's timelines, in its data directory (SPEC PG8, PG9).
 *
 * The epoch in the database can be read only after it is replayed, and only with SQL. So the agent also notes
 * which activation wrote which timeline. WAL of that timeline then proves the epoch.
 */

import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { compareActivations } from "../../../core/replicated/activation-epoch.ts"
import type { Instance } from "../instance.ts"
import { editOwned, readOwned, removeOwned, withFile } from "../owner.ts"
import { readControlFile } from "./control-file.ts"
import { endOf, formatPosition, historyFile, type Lineage } from "./wal.ts"

interface Entry {
  /**
   * - `epoch`: the activation `epoch` wrote `timeline`, which begins at `position`.
   * - `foreign`: the server was a primary on `timeline`, which the cluster has not begun.
   * - `promised`: a promotion began when `timeline` reached `position`, and has not been verified.
   * - `unopened`: the promotion that began `timeline` at `position` has never let the server acknowledge.
   */
  readonly kind: string
  readonly timeline: number
  readonly position: number
  readonly epoch: string
}

const fileOf = ({ data }: Instance): string => join(data, "quorumbeat.timelines")

/** One entry per line, for example `epoch 2 50331976 0.0.4.7`. */
function entriesOf(instance: Instance): readonly Entry[] {
  return (readOwned(fileOf(instance)) ?? "").split("\n").flatMap((line) => {
    const [, kind, timeline, position, epoch = ""] = /^(\w+) (\d+) (\d+) ([\d.]+)$/.exec(line) ?? []
    return kind === undefined ? [] : [{ kind, timeline: Number(timeline), position: Number(position), epoch }]
  })
}

/** Stores an entry. The newest epoch that `own` proves is kept, because the new timeline may never arrive. */
function store(instance: Instance, own: Lineage, entry: Entry): void {
  const lines = [provenBy(instance, own), entry].flatMap((each) =>
    each === undefined ? [] : [`${each.kind} ${each.timeline} ${each.position} ${each.epoch}\n`],
  )
  editOwned(instance.owner, fileOf(instance), () => [...new Set(lines)].join(""))
}

/** Release 0.2.0 promotes without an entry, so its own timelines would look foreign. */
export function forgetTimelines(instance: Instance): void {
  removeOwned(instance.owner, fileOf(instance))
}

function provenBy(instance: Instance, own: Lineage): Entry | undefined {
  return entriesOf(instance)
    .filter(({ kind }) => kind === "epoch")
    .filter((entry) =>
      own.some(({ timeline, begin }) => timeline === entry.timeline && begin === entry.position),
    )
    .toSorted((one, other) => compareActivations(one.epoch, other.epoch))
    .at(-1)
}

/** Notes that the activation `epoch` writes the last timeline of `primary`. Ends any promise. */
export function noteEpoch(instance: Instance, own: Lineage, primary: Lineage, epoch: string): void {
  const { timeline = 0, begin = 0 } = primary.at(-1) ?? {}
  store(instance, own, { kind: "epoch", timeline, position: begin, epoch })
}

/**
 * Whether the last timeline began with a restore or a promotion by hand (SPEC PG21). Its WAL can reach
 * further than that of the cluster, and has the same epoch, although it lacks writes.
 */
export function hasForeignTimeline(instance: Instance, own: Lineage): boolean {
  if (entriesOf(instance).some((each) => each.kind === "foreign" && isOfLast(each, own))) return true
  // A standby receives a new timeline without an entry when its primary restarts (SPEC RS32).
  return hasUnknownTimeline(instance, own) && (wasLastPrimary(instance) || isRestore(instance, own))
}

function hasUnknownTimeline(instance: Instance, own: Lineage): boolean {
  const entries = entriesOf(instance)
  const isKnown = (entry: Entry): boolean =>
    entry.kind === "promised"
      ? own.slice(-2).some(({ timeline }) => timeline === entry.timeline)
      : isOfLast(entry, own)
  return entries.length > 0 && !entries.some(isKnown)
}

function isOfLast({ timeline, position }: Entry, own: Lineage): boolean {
  return timeline === own.at(-1)?.timeline && position === own.at(-1)?.begin
}

/** The end of the cluster's WAL. It has acknowledged nothing on timelines after `opened` (SPEC PG21.2). */
export function clusterEnd(instance: Instance, own: Lineage, opened: number | undefined): number {
  const stretch = own.slice(0, -1).find(({ timeline }) => timeline === opened)
  return stretch !== undefined && hasUnknownTimeline(instance, own) ? stretch.end : endOf(own)
}

/** Called before each start as a standby, after which `pg_control` no longer shows a primary. */
export function noteForeignTimeline(instance: Instance): void {
  const own = instance.wal.history()
  const { timeline = 0, begin = 0 } = own.at(-1) ?? {}
  if (hasForeignTimeline(instance, own) && brokenPromise(instance, own) === undefined)
    store(instance, own, { kind: "foreign", timeline, position: begin, epoch: "0" })
}

/** A base backup has the `pg_control` of its primary. */
function wasLastPrimary({ data }: Instance): boolean {
  const { state } = readControlFile(data)
  return (state === "production" || state === "shut-down") && !existsSync(join(data, "backup_label"))
}

/** The traces of a restore that remain after the data has run as a standby. */
function isRestore(instance: Instance, own: Lineage): boolean {
  // These are the settings of a primary that has not followed another, so it cannot have received a timeline.
  if (instance.settings().complete !== undefined) return true
  // The last line says why recovery ended. The agent promotes without a recovery target (SPEC PG7).
  const history = readOwned(join(instance.data, "pg_wal", historyFile(own.at(-1)?.timeline ?? 0))) ?? ""
  return /\t(before|after|at restore point|reached consistency)\b.*$/.test(history.trimEnd())
}

/** Notes how far recovery has to get. It is stored, because the agent may be killed before it can check. */
export function promise(instance: Instance, own: Lineage, epoch: string): void {
  const { timeline = 0, end = 0 } = own.at(-1) ?? {}
  store(instance, own, { kind: "promised", timeline, position: end, epoch })
}

/** Whether the last timeline was begun by a promotion that has not noted its epoch yet. */
export function isNewTimeline(instance: Instance, own: Lineage): boolean {
  const last = own.at(-1)?.timeline
  return entriesOf(instance).some(({ kind, timeline }) => kind === "promised" && timeline !== last)
}

/** Notes that no write was acknowledged on the last timeline. The next entry replaces that. */
export function noteUnopened(instance: Instance, own: Lineage, epoch: string): void {
  const { timeline = 0, begin = 0 } = own.at(-1) ?? {}
  store(instance, own, { kind: "unopened", timeline, position: begin, epoch })
}

/** Whether all WAL after the LSN `from` is of a timeline that was never opened (SPEC PG4.4). */
export function isUnopenedFrom(instance: Instance, own: Lineage, from: number): boolean {
  return entriesOf(instance).some(
    (entry) => entry.kind === "unopened" && isOfLast(entry, own) && entry.position <= from,
  )
}

/** Says how the last promotion has discarded WAL, if it has. */
export function brokenPromise(instance: Instance, own: Lineage): string | undefined {
  const promised = entriesOf(instance).find(({ kind }) => kind === "promised")
  if (promised === undefined || own.at(-1)?.timeline === promised.timeline) return undefined
  const reached = own.find(({ timeline }) => timeline === promised.timeline)?.end ?? own.at(-1)?.begin ?? 0
  const isKept = own.some(({ timeline, end }) => timeline === promised.timeline && end >= promised.position)
  if (isKept) return undefined
  return `recovery ended at ${formatPosition(reached)}, but the WAL reached ${formatPosition(promised.position)}`
}

/** The epoch of the data. `replayed` is the one in the database, if the server answers. */
export function epochOf(instance: Instance, own: Lineage, replayed: string | undefined): string {
  const epochs = replayed === undefined ? epochsInCatalog(instance) : [replayed]
  return [...epochs, provenBy(instance, own)?.epoch ?? "0"].toSorted(compareActivations).at(-1) ?? "0"
}

/** For data without a record, as release 0.2.0 leaves it: the epochs in the file of `pg_db_role_setting`. */
function epochsInCatalog(instance: Instance): readonly string[] {
  if (entriesOf(instance).some(({ kind }) => kind === "epoch")) return []
  const catalog = withFile(join(instance.data, "global/2964"), (file) => readFileSync(file, "latin1")) ?? ""
  // A byte of the next row may look like a digit, so each text is cut to the length in its header.
  const found = catalog.matchAll(/(.)\0\0\0(quorumbeat\.epoch=[\d.]+)/gs)
  return [...found].map(
    ([, size = "", text = ""]) => text.slice(0, size.charCodeAt(0) / 4 - 4).split("=")[1] ?? "0",
  )
}
