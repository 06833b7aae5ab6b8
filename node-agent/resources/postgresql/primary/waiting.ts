/**
 * For whom a primary waits before it acknowledges a write (SPEC PG1).
 *
 * What the settings say is not yet in force: processes of PostgreSQL read them one after the other, and while
 * the checkpointer is busy a commit is acknowledged without any replica. So the effect is observed. First the
 * server waits for a replica that cannot exist, and a write is seen to wait. From then on nothing is
 * acknowledged until the server waits for exactly the right replicas.
 */
import { missing } from "../agent-settings.ts"
import type { Instance } from "../instance.ts"
import { literal, type Session } from "../session.ts"
import { until } from "../until.ts"

/** A write that waits for replicas, and shows by its end that all of them have everything before it. */
const probe = "SELECT pg_logical_emit_message(true, 'quorumbeat', '')"

/**
 * A write that waits for no replica. A replica answers to it, and only then does its sender look whether
 * other writes may end by the settings that it has read meanwhile.
 */
const nudge = `DO $$ BEGIN
  PERFORM set_config('synchronous_commit', 'local', true);
  PERFORM pg_logical_emit_message(true, 'quorumbeat', '');
END $$`

/** Succeeds once writes wait for exactly these replicas, and they have all that was written before. */
export async function waitFor(
  instance: Instance,
  replicas: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const { phase, waitsFor, complete = [] } = instance.settings()
  if (phase === "replica") return instance.write({ waitsFor: replicas })
  const next = { waitsFor: replicas, complete: complete.filter((name) => replicas.includes(name)) }
  if (replicas.includes(missing)) {
    // Nothing is acknowledged from now on, so those that had every acknowledged write keep having it.
    instance.change({ waitsFor: replicas, phase: "open" })
    const write = await hold(instance, probe, signal)
    await haveAll(instance, signal)
    return await write.withdraw()
  }
  if (phase === "open" && replicas.every((name) => waitsFor.includes(name))) {
    instance.change(next)
    await new Write(instance, instance.connect(), probe, signal).acknowledged()
  } else {
    instance.change({ ...next, phase: "held" })
    const write = await hold(instance, probe, signal)
    instance.change({ phase: "open" })
    await write.acknowledged()
  }
  instance.write({ complete: replicas })
}

/**
 * Carries out `statement` on a server that is to acknowledge nothing. Returns once that is in force, which
 * the statement shows by waiting. One that was acknowledged came too early, and is repeated.
 */
export async function hold(
  instance: Instance,
  statement: string,
  signal: AbortSignal,
  first = instance.connect(),
): Promise<Write> {
  for (let session = first; ; session = instance.connect()) {
    const write = new Write(instance, session, statement, signal)
    if (await write.isHeld()) return write
    await write.acknowledged()
  }
}

/** A statement under way on a connection of its own. */
export class Write {
  readonly #instance: Instance
  readonly #signal: AbortSignal
  readonly #session: Session
  readonly #pid: Promise<string>
  #outcome: { readonly failure: unknown } | undefined

  constructor(instance: Instance, session: Session, statement: string, signal: AbortSignal) {
    this.#instance = instance
    this.#signal = signal
    this.#session = session
    signal.addEventListener("abort", () => this.#session.close(), { once: true })
    this.#pid = this.#session.query("SELECT pg_backend_pid()").then(([[pid = ""] = []]) => pid)
    // Whoever waits for the statement learns of the same failure.
    this.#pid.catch(() => undefined)
    const ended = (failure?: unknown): void => {
      this.#outcome = { failure }
    }
    this.#session.query(statement).then(() => ended(), ended)
  }

  /**
   * Returns `true` once the write waits, and no connected replica could end that by settings that its sender
   * has read before. `false` if the write has ended.
   */
  async isHeld(): Promise<boolean> {
    const pid = await this.#pid
    return await until(this.#signal, async () => {
      if (this.#outcome !== undefined) return false
      const [[isWaiting, counted] = []] = await this.#instance.query(`SELECT
        EXISTS (SELECT FROM pg_stat_activity WHERE pid = ${pid} AND wait_event = 'SyncRep'),
        EXISTS (SELECT FROM pg_stat_replication WHERE sync_priority > 0)`)
      return (isWaiting === "t" && counted === "f") || undefined
    })
  }

  /** Ends the waiting. The statement is carried out on this server, and no client learns of it. */
  async withdraw(): Promise<void> {
    await this.#instance.query(`SELECT pg_cancel_backend(${await this.#pid})`)
    await this.acknowledged()
  }

  /** Throws the reason if the statement has failed. */
  async acknowledged(): Promise<void> {
    const { failure } = await until(this.#signal, async () => {
      if (this.#outcome === undefined) await this.#instance.query(nudge)
      return this.#outcome
    })
    this.#session.close()
    if (failure !== undefined) throw failure
  }
}

/**
 * Waits until all replicas that the server has to wait for have everything that is written now. Who they are
 * may change meanwhile, because one of them may fail.
 */
export async function haveAll(instance: Instance, signal: AbortSignal): Promise<void> {
  const [[position = ""] = []] = await instance.query("SELECT pg_current_wal_insert_lsn()")
  await until(signal, async () => {
    const rows = await instance.query(
      `SELECT application_name FROM pg_stat_replication WHERE flush_lsn >= ${literal(position)}`,
    )
    const names = rows.map(([name]) => name)
    const awaited = instance.settings().waitsFor.filter((replica) => replica !== missing)
    return awaited.every((replica) => names.includes(replica)) || undefined
  })
}
