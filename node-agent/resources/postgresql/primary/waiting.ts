/**
 * Changes the synchronous standbys of a primary, and returns only when the change has taken effect (SPEC
 * PG1). A commit waits for all listed standbys, not for a quorum of them.
 *
 * The cluster counts a node as in sync, and may promote it, once this code says that commits wait for it.
 * Setting `synchronous_standby_names` and reloading does not prove that, because PostgreSQL's processes read
 * the settings one by one. Commits wait at all only once the checkpointer has set a flag that all backends
 * share, and a walsender may still release them under the old list. So this code observes the effect with a
 * write of its own:
 *
 * 1. It names a standby that cannot exist (the phase `held`). It checks that the write blocks, so the flag is
 *    set, and that no walsender counts as synchronous, so none uses the old list. From then on no commit is
 *    acknowledged under the old setting.
 * 2. It names the real standbys (the phase `open`), and waits until the write is acknowledged. WAL is
 *    sequential, so they then have every earlier commit too.
 *
 * Removing a standby needs only step 2, because the old setting already waits for all that remain. The caller
 * passes a shorter list only after the cluster has stored the change. A call that fails or is cancelled may
 * leave commits blocked, but reports no success, so no new node counts as in sync.
 *
 * In the agent's settings, `waitsFor` lists the synchronous standbys, and `complete` those that are known to
 * have every acknowledged write. `instance.write` changes only the settings file, and `instance.change` also
 * reloads the server.
 */
import { missing } from "../agent-settings.ts"
import type { Instance } from "../instance.ts"
import { literal, localTransaction, type Session } from "../session.ts"
import { until } from "../until.ts"

/** A synchronous write. When it returns, all synchronous standbys have all earlier WAL. */
const probe = "SELECT pg_logical_emit_message(true, 'quorumbeat', '')"

/**
 * A write that commits locally, and so flushes all earlier WAL. It makes each standby reply, and only a reply
 * makes the walsender check whether waiting commits can be released under the reloaded settings.
 */
const nudge = localTransaction([probe])

/**
 * On a primary, succeeds once commits wait for exactly these standbys, and they have all earlier WAL. The
 * caller adds `missing`, a name that no standby has, while too few replicas are in sync. No commit is then
 * acknowledged at all. On a standby, the list is only recorded.
 */
export async function waitFor(
  instance: Instance,
  replicas: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const { phase, waitsFor, complete = [] } = instance.settings()
  // The server is a standby, or is promoted but not opened yet, and acknowledges nothing in either case. The
  // list takes effect when it is opened.
  if (phase === "replica") return instance.write({ waitsFor: replicas })
  const next = { waitsFor: replicas, complete: complete.filter((name) => replicas.includes(name)) }
  if (replicas.includes(missing)) {
    // With `missing` in the list, the phase `open` blocks all commits just as `held` does, so this is step 1.
    // The probe can never be acknowledged. The standbys' flush positions therefore replace step 2, and the
    // probe's wait is cancelled. `complete` is left as it is: a standby that had every acknowledged write,
    // even one that is no longer listed, misses none while nothing is acknowledged.
    instance.change({ waitsFor: replicas, phase: "open" })
    const write = await hold(instance, probe, signal)
    await untilStandbysHaveAll(instance, signal)
    return await write.withdraw()
  }
  // No standby is added, so step 2 is enough. `complete` is checked too, because a call that was cancelled
  // may have named a standby without observing the effect.
  if (phase === "open" && replicas.every((name) => waitsFor.includes(name) && complete.includes(name))) {
    instance.change(next)
    await new Write(instance, instance.connect(), probe, signal).acknowledged()
  } else {
    // Steps 1 and 2.
    instance.change({ ...next, phase: "held" })
    const write = await hold(instance, probe, signal)
    instance.change({ phase: "open" })
    await write.acknowledged()
  }
  instance.write({ complete: replicas })
}

/**
 * Runs `statement` on a server that should acknowledge nothing. Returns once the statement blocks, which
 * shows that the setting has taken effect. A statement that was acknowledged ran too early and is repeated.
 * So the statement must be harmless to repeat.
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

/** A running statement with its own connection. */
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
    const abandon = (): void => this.#abandon()
    signal.addEventListener("abort", abandon)
    // The role or the database may have a default that does not wait.
    const begin = "SELECT pg_backend_pid(), set_config('synchronous_commit', 'on', false)"
    this.#pid = this.#session.query(begin).then(([[pid = ""] = []]) => pid)
    // A caller that waits for the statement gets the same error.
    this.#pid.catch(() => undefined)
    const ended = (failure?: unknown): void => {
      this.#outcome = { failure }
      session.close()
      // Node never frees a signal of `AbortSignal.any` that has a listener.
      signal.removeEventListener("abort", abandon)
    }
    this.#session.query(statement).then(() => ended(), ended)
  }

  /**
   * Ends the backend of a cancelled write. One that waits for a standby does not notice that its client is
   * gone, and would keep its connection slot.
   */
  #abandon(): void {
    this.#session.close()
    this.#pid
      .then((pid) =>
        this.#instance.query(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity
          WHERE pid = ${pid} AND application_name = 'quorumbeat' AND wait_event = 'SyncRep'`),
      )
      .catch(() => undefined)
  }

  /**
   * Returns `true` once the write blocks and no walsender could release it under old settings. Returns
   * `false` if the write has finished.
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

  /**
   * Cancels the wait for the standbys. PostgreSQL then reports success, although the statement may be
   * committed only locally. That misleads no client, because the statement is the agent's own.
   */
  async withdraw(): Promise<void> {
    if (this.#outcome === undefined)
      await this.#instance.query(`SELECT pg_cancel_backend(${await this.#pid})`)
    await this.acknowledged()
  }

  /** Waits until the statement has finished, or `isHopeless` says that no standby will release it. */
  async acknowledgedUnless(isHopeless: () => boolean): Promise<void> {
    await until(this.#signal, async () => {
      if (this.#outcome !== undefined || isHopeless()) return true
      await this.#instance.query(nudge)
      return this.#outcome
    })
    await this.withdraw()
  }

  /** Waits until the statement has finished, and throws the reason if it has failed. */
  async acknowledged(): Promise<void> {
    const { failure } = await until(this.#signal, async () => {
      if (this.#outcome === undefined) await this.#instance.query(nudge)
      return this.#outcome
    })
    if (failure !== undefined) throw failure
  }
}

/**
 * Waits until all synchronous standbys have flushed the WAL that was written before this call. The list is
 * read again in each round, because the cluster may remove a failed standby meanwhile. `missing` is left out,
 * because it stands for no node that could be promoted.
 *
 * A standby gets only WAL that is flushed here. The insert LSN may be beyond that for a long time, because a
 * reader can write a record that nothing flushes. So this flushes the WAL, and waits for the flush LSN.
 */
export async function untilStandbysHaveAll(instance: Instance, signal: AbortSignal): Promise<void> {
  const awaited = (): readonly string[] => instance.settings().waitsFor.filter((name) => name !== missing)
  let late = awaited()
  if (late.length === 0) return
  await instance.query(nudge)
  const [[position = ""] = []] = await instance.query("SELECT pg_current_wal_flush_lsn()")
  const haveAll = async (): Promise<true | undefined> => {
    const rows = await instance.query(
      `SELECT application_name FROM pg_stat_replication WHERE flush_lsn >= ${literal(position)}`,
    )
    late = awaited().filter((replica) => !rows.some(([name]) => name === replica))
    return late.length === 0 || undefined
  }
  await instance.waits.during(
    () => confirmationBy(late),
    () => until(signal, haveAll),
  )
}

/** Whether a commit other than the agent's own is waiting for a standby. */
export async function hasWaitingCommit(instance: Instance): Promise<boolean> {
  const rows = await instance.query(`SELECT 1 FROM pg_stat_activity
    WHERE wait_event = 'SyncRep' AND application_name <> 'quorumbeat' LIMIT 1`)
  return rows.length > 0
}

/** The name of a wait for these standbys. Each standby's name begins with that of its node. */
export function confirmationBy(standbys: readonly string[]): string {
  const nodes = standbys.filter((name) => name !== missing).map((name) => name.split(" ")[0])
  return nodes.length === 0
    ? "the commit of a write"
    : `the confirmation of all writes by ${nodes.join(" and ")}`
}
