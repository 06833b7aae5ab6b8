/**
 * Resynchronises this node with the primary (SPEC PG4): with `pg_rewind`, or with `pg_basebackup` if there is
 * no data or a rewind is not possible. A failed attempt leaves the old data, and the keeper retries.
 */
import { existsSync } from "node:fs"
import { join } from "node:path"
import { reasonOf } from "../../../../protocol/result.ts"
import type { Keep } from "../../../core/step/replica.ts"
import type { Peer, Reinit } from "../../replica.ts"
import { closePending, type Kept, keepWal, roomForWal, whatToKeep } from "../data/diverged.ts"
import { entriesOf } from "../data/layout.ts"
import { recover } from "../data/recovery.ts"
import { assertRoom, NoRoom } from "../data/room.ts"
import { removeStaged } from "../data/swap.ts"
import { isMarkedRecoverable, markAsComplete } from "../data/unfinished.ts"
import type { Instance } from "../instance.ts"
import type { Session } from "../session.ts"
import type { Work } from "../work.ts"
import { type Attempt, copyAll } from "./copying.ts"
import { compare, prepareConnection, stopStreaming, withPrimary } from "./following.ts"
import { askPrimary, isWalSharedUpTo, relationOf } from "./lineage.ts"
import { CannotRewind, checkpointSource, rewind } from "./rewinding.ts"
import { surveySource } from "./source-files.ts"
import { isUnopenedFrom } from "./timelines.ts"

/** After this many failed rewinds in a row, the cause is taken to be lasting. */
const rewindsMax = 3
/** Time in ms that a cancelled attempt spends on cleaning up. The next verb does the rest. */
const cleanUpTimeout = 2_000

/** What the core has ordered to be saved (SPEC RS38.1). */
interface Saving {
  readonly keep: Keep
  readonly markOffset: number | undefined
}

export class Rejoining {
  readonly #instance: Instance
  readonly #work: Work
  readonly #service: string
  #failedRewinds = 0

  constructor(instance: Instance, work: Work, service: string) {
    this.#instance = instance
    this.#work = work
    this.#service = service
  }

  /** On success the server is a standby that streams from the primary. */
  rejoin(primary: Peer, saving: Saving, signal: AbortSignal): Promise<void> {
    const instance = this.#instance
    return this.#replace(primary, signal, async (attempt) => {
      if (instance.hasData) return await this.#rewindOrCopy(attempt, primary, saving)
      if (!instance.isUnfinished) return await copyAll(attempt, "nothing")
      if (isMarkedRecoverable(instance) && entriesOf(instance.data).length === 0)
        throw new Error(
          `${instance.data} is empty: mount its disk, or run quorumbeat service reinit ${this.#service} ${instance.options.network.node}`,
        )
      // A base backup writes this file last. With it, the data may be sound under a stale mark of 0.3.0.
      if (!existsSync(join(instance.data, "global/pg_control"))) return await copyAll(attempt, "delete-first")
      await copyAll(attempt, saving.keep === "all" ? "everything" : "nothing")
    })
  }

  /** Always makes a full copy. Data that cannot be compared with the primary is kept. */
  reinit(primary: Peer, how: Reinit, signal: AbortSignal): Promise<void> {
    const instance = this.#instance
    return this.#replace(primary, signal, async (attempt) => {
      if (how === "delete-first") return await copyAll(attempt, how)
      const unknown: Kept = entriesOf(instance.data).length > 0 ? "everything" : "nothing"
      const relation = await compare(instance, attempt.source, signal, relationOf).catch(() => undefined)
      await copyAll(attempt, relation ? whatToKeep(relation, "all", undefined, primary.name) : unknown)
    })
  }

  async #replace(
    primary: Peer,
    signal: AbortSignal,
    replace: (attempt: Attempt) => Promise<void>,
  ): Promise<void> {
    const instance = this.#instance
    const work = this.#work
    try {
      await recover(instance, work, signal)
      const attempt = await this.#prepare(primary, signal)
      instance.notes.set("room", undefined)
      await replace(attempt)
      instance.write({ waitsFor: [], complete: undefined })
      await instance.start(signal, prepareConnection(instance, primary, attempt.source))
      if (instance.isUnfinished) await markAsComplete(instance, work)
      this.#failedRewinds = 0
    } catch (cause) {
      if (!(cause instanceof NoRoom)) throw cause
      const command = `quorumbeat service reinit ${this.#service} ${instance.options.network.node} --delete-first`
      const fix = `Free up space, or give the old data up: ${command}`
      instance.notes.set("room", { effect: "fault", text: cause.message, fix })
      throw new Error(`${cause.message}. ${fix}`)
    } finally {
      await recover(instance, work, signal.aborted ? AbortSignal.timeout(cleanUpTimeout) : signal).catch(
        (cause) => instance.options.printed(reasonOf(cause)),
      )
    }
  }

  async #prepare(primary: Peer, signal: AbortSignal): Promise<Attempt> {
    const instance = this.#instance
    const work = this.#work
    const source = await instance.sourceAt(primary.address)
    if (instance.hasData && instance.isManaged) await stopStreaming(instance, signal)
    const survey = async (session: Session): Promise<Pick<Attempt, "sizes" | "facts">> => {
      const [[isStandby] = []] = await session.query("SELECT pg_is_in_recovery()")
      if (isStandby !== "f") throw new Error(`the server of ${primary.name} is not a primary`)
      return { sizes: await surveySource(session), facts: (await askPrimary(session)).facts }
    }
    const found = await instance.waits.during(`the list of files on ${primary.name}`, () =>
      withPrimary(instance, source, signal, survey),
    )
    // Recovery must not take the leftovers of an earlier attempt for those of this one.
    await removeStaged(instance, work, signal)
    if (instance.hasData) await closePending(instance, work, signal)
    return { instance, work, signal, source, ...found }
  }

  async #rewindOrCopy(attempt: Attempt, primary: Peer, { keep, markOffset }: Saving): Promise<void> {
    const { instance, work, signal } = attempt
    // This also runs crash recovery, without which a crashed server cannot be rewound.
    if (!instance.isRunning) await instance.start(signal)
    const { own, relation, hasMark } = await compare(instance, attempt.source, signal, async (own, other) => {
      const relation = await relationOf(own, other)
      if (relation.kind === "diverged")
        await instance.waits.during(`a checkpoint on ${primary.name}`, () => checkpointSource(other, signal))
      const isMarkBeforeFork = "from" in relation && markOffset !== undefined && markOffset <= relation.from
      const hasMark = isMarkBeforeFork && (await isWalSharedUpTo(own, other, relation.from))
      return { own: own.facts, relation, hasMark }
    })
    if (relation.kind === "contained") return await instance.shutDown(signal)
    // The primary then has all WAL that this node had before its failed promotion.
    const isUnopened = "from" in relation && isUnopenedFrom(instance, own.lineage, relation.from)
    const kept = isUnopened
      ? whatToKeep(relation, "diverged-writes", undefined, primary.name)
      : whatToKeep(relation, hasMark ? "diverged-writes" : keep, instance.settings().complete, primary.name)
    if (kept === "journal" && "from" in relation) {
      assertRoom([roomForWal(instance, own, relation.from)])
      await keepWal(instance, own, relation.from, work, signal)
    }
    if (relation.kind === "diverged" && this.#failedRewinds < rewindsMax) {
      // It counts as failed until its result is consistent.
      this.#failedRewinds += 1
      try {
        return await rewind(attempt, own, {
          from: relation.from,
          kept,
          hasFailedBefore: this.#failedRewinds > 1,
        })
      } catch (cause) {
        if (signal.aborted || cause instanceof CannotRewind) this.#failedRewinds -= 1
        if (!(cause instanceof CannotRewind)) throw cause
        instance.options.printed(`${cause.message}; taking a base backup instead`)
      }
      await closePending(instance, work, signal)
      if (!instance.isRunning) await instance.start(signal)
    }
    await copyAll(attempt, kept)
  }
}
