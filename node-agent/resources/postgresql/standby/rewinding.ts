/** Rewinds diverged data in place, after a dry run, and with a saved copy to return to (SPEC PG24). */
import { reasonOf } from "../../../../protocol/result.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import { giveUpOriginal, type Kept, keepData, roomForData } from "../data/diverged.ts"
import { partsOf } from "../data/layout.ts"
import { shortageOf } from "../data/room.ts"
import { markAsComplete, markAsUnfinished } from "../data/unfinished.ts"
import { crowded } from "../failed-login.ts"
import { mayRepeat, remoteProgram } from "../login.ts"
import { until } from "../until.ts"
import { hasPrinted } from "../work.ts"
import type { Attempt } from "./copying.ts"
import { withPrimary } from "./following.ts"
import { type AskedPrimary, askPrimary, type ServerFacts } from "./lineage.ts"
import { fileAt, parsePosition } from "./wal.ts"

/** A retry would fail in the same way, so only a full copy can help. The data is still usable. */
export class CannotRewind extends Error {}

/** Messages of `pg_rewind`, which runs in the C locale. */
const lasting = /WAL record|pg_wal\/|common ancestor|wal_log_hints|Permission denied/
const neverConnected = /could not connect to server|connection to server at .* failed/
/** It has compared both servers and read the local WAL, and fetches the data next. */
const planned = /need to copy \d+ MB/

interface RewindOptions {
  /** The LSN at which the WAL diverges. */
  readonly from: number
  readonly kept: Kept
  readonly hasFailedBefore: boolean
}

/** Leaves the data marked as unfinished, because it needs WAL from the primary to become consistent. */
export async function rewind(
  attempt: Attempt,
  own: ServerFacts,
  { from, kept, hasFailedBefore }: RewindOptions,
): Promise<void> {
  const { instance, work, signal } = attempt
  await assertWalAtSource(attempt, from)
  const shortage = shortageOf(await roomForData(instance, "copy"))
  if (shortage !== undefined && kept === "everything") throw new CannotRewind(shortage.message)
  await makeWritable(attempt)
  await instance.shutDown(signal)
  await endTimeline(attempt, own, from)
  // A complete dry run fetches as much as the rewind. That is worth its time only if a failed rewind could
  // not be undone, or to find out whether the cause of an earlier failure is lasting.
  const enough = shortage === undefined && !hasFailedBefore ? planned : undefined
  await runRewind(attempt, "checking the rewind", ["--dry-run"], enough).catch((cause) => {
    // `pg_rewind` needs one of the connections that clients compete for, and a base backup does not.
    throw hasPrinted(cause, lasting) || hasPrinted(cause, crowded) ? new CannotRewind(reasonOf(cause)) : cause
  })
  if (shortage === undefined) await keepData(instance, { kept, method: "copy" }, work, signal)
  else instance.options.printed(`rewinding without a spare copy: ${shortage.message}`)
  // Saving may have taken long.
  await assertWalAtSource(attempt, from)
  await markAsUnfinished(instance, work, shortage === undefined ? "recoverable" : "lost")
  giveUpOriginal(instance)
  await runRewind(attempt, "rewinding").catch(async (cause) => {
    if (shortage !== undefined && hasPrinted(cause, neverConnected)) await markAsComplete(instance, work)
    throw cause
  })
}

/** `pg_rewind` would succeed, but its result could never become consistent. */
function assertWalAtSource({ instance, source, signal }: Attempt, from: number): Promise<void> {
  return withPrimary(instance, source, signal, async (session) => {
    const { read, facts } = await askPrimary(session)
    const found = await read({ file: fileAt(facts.lineage, from, facts.segmentBytes), offset: 0, length: 1 })
    if (found.length === 0) throw new CannotRewind("the primary no longer has the WAL since the fork")
  })
}

/** `pg_rewind` stops halfway at a read-only file, such as a TLS key, and its dry run does not notice. */
async function makeWritable({ instance, work, signal }: Attempt): Promise<void> {
  const script = 'find -H "$@" ! -type l ! -writable -exec chmod u+w {} +'
  await work
    .script("making the files writable", instance.owner, script, partsOf(instance.data), signal)
    .catch((cause) => {
      throw hasPrinted(cause, /not permitted|Permission denied/) ? new CannotRewind(reasonOf(cause)) : cause
    })
}

/**
 * `pg_rewind` detects divergence from the last checkpoint. A server that stopped soon after its promotion has
 * no checkpoint on its timeline, and a standby writes none of its own, so `pg_rewind` would find nothing to
 * do. The server is therefore run once as a primary, in single-user mode, and shut down.
 */
async function endTimeline(
  { instance, work, signal }: Attempt,
  facts: ServerFacts,
  from: number,
): Promise<void> {
  const control = await instance.control()
  const isOnTimeline =
    control.get("Latest checkpoint's TimeLineID") === String(facts.lineage.at(-1)?.timeline)
  if (isOnTimeline && parsePosition(control.get("Latest checkpoint location") ?? "") > from) return
  const { configuration } = instance.installation
  const file = configuration === undefined ? [] : ["-c", `config_file=${configuration}`]
  instance.removeReplicaMark()
  // `pg_rewind` reads the WAL from the last common checkpoint, so none of it may be removed. Without
  // `wal_log_hints`, `pg_rewind` refuses a data directory that has no checksums.
  const settings = ["-c", "wal_keep_size=1TB", "-c", "wal_log_hints=on"]
  const options = ["--single", "-D", instance.data, ...file, ...settings]
  const single = instance.command("postgres", ...options, "postgres")
  await work
    .run("writing a checkpoint on the old timeline", single, signal)
    .finally(() => instance.markAsReplica())
}

/**
 * `pg_rewind` reads the source's timeline from its last checkpoint. The checkpoint after a promotion takes
 * minutes unless an immediate one is requested.
 */
export async function checkpointSource({ session, facts }: AskedPrimary, signal: AbortSignal): Promise<void> {
  const current = String(facts.lineage.at(-1)?.timeline)
  const isCheckpointed = async (): Promise<boolean> => {
    const [[timeline] = []] = await session.query("SELECT timeline_id FROM pg_control_checkpoint()")
    return timeline === current
  }
  if (await isCheckpointed()) return
  // Before version 15 this needs a superuser. The checkpoint then completes later.
  await session.query("CHECKPOINT").catch(() => undefined)
  await until(signal, async () => (await isCheckpointed()) || undefined)
}

async function runRewind(
  { instance, source, work, signal }: Attempt,
  what: string,
  more: readonly string[] = [],
  enough?: RegExp,
): Promise<void> {
  const options = [`--target-pgdata=${instance.data}`, "--progress", "--no-ensure-shutdown", ...more]
  const { command, environment } = remoteProgram(instance, source, "pg_rewind", options)
  for (const began = monotonicNow(); ;) {
    try {
      return await work.run(what, command, signal, environment, enough)
    } catch (cause) {
      if (!hasPrinted(cause, crowded) || !(await mayRepeat(began))) throw cause
    }
  }
}
