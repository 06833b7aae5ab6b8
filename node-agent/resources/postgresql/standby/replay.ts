/** Watches a standby's replay, and repairs or reports what holds it up (SPEC PG7). */

import { type AdjustedInstant, elapsed } from "../../../../protocol/units.ts"
import { readerTopics } from "../../../core/step/replica.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import { epochQuery, openedQuery } from "../admission.ts"
import type { Instance } from "../instance.ts"
import { Activity } from "../server.ts"
import { ifNotAccepting, literal } from "../session.ts"
import { primaryLimits, recoveryTargets } from "./recovery-settings.ts"
import { parsePosition } from "./wal.ts"

/** Time in ms that replay may be behind, or a standby closed to clients, before the status says so. */
const lagMax = 5_000
/** Time in ms after which a paused replay is resumed. */
const pauseMax = 10_000
/** Time in ms for an answer that the WAL files can replace. */
const answerTimeout = 1_000
/** The oldest samples decide, so later ones may be left out. */
const samplesMax = 100

/** SQL condition: the startup process waits for a reader's snapshot, lock, buffer or temporary files. */
const waitsForReader = `(wait_event LIKE 'RecoveryConflict%' OR wait_event_type IN ('Lock', 'BufferPin'))`

export interface Replay {
  readonly isStandby: boolean
  /** The replay LSN. On a primary, the flush LSN. */
  readonly replayed: number
  readonly received: number
  readonly waitsFor: "wal" | "reader" | "resume" | undefined
  /** A WAL receiver has been running for a while. One that cannot follow restarts twice a second. */
  readonly isStreaming: boolean
  /** A recovery target that is in effect. */
  readonly target: string | undefined
  /** The epoch in the replayed data. */
  readonly epoch: string
  /** The last timeline that this activation has opened, if the replayed data says so. */
  readonly opened: number | undefined
}

const replayQuery = `SELECT standby,
  CASE WHEN standby THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END,
  pg_last_wal_receive_lsn(),
  CASE WHEN NOT standby THEN NULL WHEN pg_is_wal_replay_paused() THEN 'resume' ELSE (SELECT CASE
    WHEN wait_event IN ('RecoveryWalStream', 'RecoveryRetrieveRetryInterval') THEN 'wal'
    WHEN ${waitsForReader} THEN 'reader' END FROM pg_stat_activity WHERE backend_type = 'startup') END,
  EXISTS (SELECT FROM pg_stat_activity
    WHERE backend_type = 'walreceiver' AND backend_start < now() - interval '5 s'),
  (SELECT min(name) FROM unnest(ARRAY[${recoveryTargets.map(literal).join(", ")}]) name
    WHERE current_setting(name) <> ''),
  (${epochQuery}), (${openedQuery})
  FROM pg_is_in_recovery() standby`

export async function replayOf(instance: Instance): Promise<Replay> {
  const [[standby, replayed = "", received = "", waitsFor, isStreaming, target, epoch, opened = ""] = []] =
    await instance.query(replayQuery)
  return {
    isStandby: standby === "t",
    replayed: parsePosition(replayed),
    received: parsePosition(received),
    waitsFor: (["wal", "reader", "resume"] as const).find((each) => each === waitsFor),
    isStreaming: isStreaming === "t",
    target: target || undefined,
    epoch: epoch || "0",
    opened: opened.startsWith(`${epoch}/`) ? Number(opened.split("/")[1]) : undefined,
  }
}

/** Returns `undefined` if a standby does not answer at once, for whatever reason. */
export async function replayIfAnswered(instance: Instance): Promise<Replay | undefined> {
  // In another phase the server may be a primary that is being adopted, and is only slow.
  if (instance.settings().phase !== "replica")
    return await replayOf(instance).catch(ifNotAccepting(undefined))
  if (!instance.isRunning) throw new Error("the server is not running")
  const { promise, resolve } = Promise.withResolvers<Replay | undefined>()
  const timer = setTimeout(resolve, answerTimeout, undefined)
  replayOf(instance).then(resolve, () => resolve(undefined))
  return await promise.finally(() => clearTimeout(timer))
}

/**
 * A query on the standby can delay replay for `max_standby_streaming_delay`, which may be unlimited. A
 * session that is logging in has no application name yet, and may be the agent's own.
 */
export async function endReaders(instance: Instance): Promise<void> {
  const statement = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
    WHERE backend_type = 'client backend' AND application_name <> 'quorumbeat' AND state <> 'starting'
    AND EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND ${waitsForReader})`
  await instance.query(statement).catch(() => undefined)
}

const causes = {
  resume: {
    text: "WAL replay is paused",
    fix: `The agent resumes it after ${pauseMax / 1_000} s, except in maintenance.`,
  },
  reader: {
    text: "WAL replay waits for a query on this standby",
    fix: "End the query, or lower max_standby_streaming_delay. A failover ends it, and then replays the rest.",
  },
  slow: {
    text: `WAL replay is more than ${lagMax / 1_000} s behind, and a failover has to wait for it`,
    fix: "Check the load on this node's disk and CPU.",
  },
  closed: {
    text: "the standby accepts no connections, so its replay cannot be watched",
    fix: "It opens after crash recovery, once the primary has no open transaction with a locked catalog or more than 64 subtransactions.",
  },
}

export class ReplayWatch {
  /** In maintenance, a pause is the operator's decision. */
  isMaintained = false
  readonly #instance: Instance
  /** Positions that were received and are not replayed yet, oldest first. */
  #pending: { readonly received: number; readonly at: AdjustedInstant }[] = []
  #pausedAt: AdjustedInstant | undefined
  /** Since when the standby has a source and does not stream from it. */
  #disconnectedAt: AdjustedInstant | undefined
  #closed:
    | { readonly at: AdjustedInstant; readonly activity: Activity; activeAt: AdjustedInstant }
    | undefined

  constructor(instance: Instance) {
    this.#instance = instance
  }

  /** The server is not a running standby any more. */
  clear(): void {
    this.#pending = []
    this.#pausedAt = undefined
    this.#disconnectedAt = undefined
    this.#closed = undefined
    this.#note(undefined)
  }

  /** Returns why the standby has to be restarted, if it has. */
  async check({ replayed, received, waitsFor, isStreaming, target }: Replay): Promise<string | undefined> {
    const now = monotonicNow()
    this.#closed = undefined
    // Resuming at a recovery target would promote the server.
    if (target !== undefined) return `${target} is set, so replay would stop there`
    // What a standby that waits for WAL has not replayed is part of a record.
    this.#pending = waitsFor === "wal" ? [] : this.#pending.filter((each) => each.received > replayed)
    const isNew = received > (this.#pending.at(-1)?.received ?? replayed)
    if (isNew && waitsFor !== "wal" && this.#pending.length < samplesMax)
      this.#pending.push({ received, at: now })
    if (waitsFor === "resume") return await this.#checkPause(now)
    this.#pausedAt = undefined
    const isBehind = elapsed(this.#pending[0]?.at ?? now, now) > lagMax
    this.#note(isBehind ? (waitsFor === "reader" ? "reader" : "slow") : undefined)
    await this.#reconnect(isStreaming, waitsFor, now)
    return undefined
  }

  /** A server starts its WAL receiver only once it has replayed everything, so a query can prevent that. */
  async #reconnect(isStreaming: boolean, waitsFor: Replay["waitsFor"], now: AdjustedInstant): Promise<void> {
    const isDisconnected = !isStreaming && this.#instance.settings().source !== ""
    this.#disconnectedAt = isDisconnected ? (this.#disconnectedAt ?? now) : undefined
    if (waitsFor !== "reader" || elapsed(this.#disconnectedAt ?? now, now) <= lagMax) return
    this.#instance.options.printed(
      "ending all client sessions, because a query keeps the standby from streaming",
    )
    await endReaders(this.#instance)
  }

  /** Like `check`, for a server that accepts no connections. */
  checkClosed(): string | undefined {
    const now = monotonicNow()
    const { data, options } = this.#instance
    this.#closed ??= { at: now, activity: new Activity(data), activeAt: now }
    const { at, activity } = this.#closed
    if (activity.hasProgressed() || activity.isIdle()) this.#closed.activeAt = now
    if (elapsed(at, now) > lagMax) this.#note("closed")
    const { startTimeout } = options.config
    if (elapsed(this.#closed.activeAt, now) < startTimeout) return undefined
    return `the server accepts no connections and has made no progress for ${startTimeout} ms (start_timeout_ms)`
  }

  async #checkPause(now: AdjustedInstant): Promise<string | undefined> {
    this.#pausedAt ??= now
    const isOverdue = !this.isMaintained && elapsed(this.#pausedAt, now) >= pauseMax
    this.#note("resume")
    const tooLow = await this.#tooLow()
    if (tooLow !== undefined || !isOverdue) return tooLow
    await this.#instance.query("SELECT pg_wal_replay_resume()")
    this.#instance.options.printed(
      "resumed the paused WAL replay, because a failover would have to wait for it",
    )
    return undefined
  }

  /** From version 14 a standby pauses at WAL from a primary with higher limits. `start` raises them. */
  async #tooLow(): Promise<string | undefined> {
    const control = await this.#instance.control()
    const names = Object.keys(primaryLimits).map(literal).join(", ")
    const rows = await this.#instance.query(`SELECT name, setting FROM pg_settings WHERE name IN (${names})`)
    for (const [name = "", own] of rows) {
      const needed = Number(control.get(primaryLimits[name] ?? ""))
      if (Number(own) < needed)
        return `replay has stopped, because ${name} is ${own} and the primary has ${needed}`
    }
    return undefined
  }

  #note(cause: keyof typeof causes | undefined): void {
    const note = cause && ({ effect: "slow-failover", ...causes[cause] } as const)
    this.#instance.notes.set(readerTopics.stale, cause === "closed" ? undefined : note)
    this.#instance.notes.set(readerTopics.closed, cause === "closed" ? note : undefined)
  }
}
