/**
 * Promotes a standby that the cluster has chosen as the primary (SPEC RS8, RS9). A primary that was started
 * outside the cluster is adopted in the same way, without a restart. The *in-sync set* lists the nodes that
 * have every acknowledged write. Only they may be promoted, and commits wait for all of them.
 *
 * After a plain `pg_promote()`, a server may acknowledge commits before any standby follows it, and a second
 * failure would lose them. So promotion and *opening* are separate steps:
 *
 * 1. Every standby is set, from its start, to wait for a synchronous standby that does not exist. So when its
 *    recovery ends (`recovery-end.ts`), it acknowledges no commit, not even to a local client. An adopted
 *    primary gets such a setting here. Step 2 observes that the setting has taken effect.
 * 2. It writes its *epoch*, the number that the cluster gave this promotion, into the database. From then on
 *    its data ranks above that of every earlier primary.
 * 3. It waits until all standbys of the in-sync set have that write, and so everything before it, including
 *    commits that were in flight when the old primary ended.
 * 4. Only then does `synchronous_standby_names` name the real standbys: the server is *open*.
 *
 * After a failure before step 4, a promoted standby has acknowledged nothing, so no write is lost when
 * another in-sync node is promoted instead. An adopted primary did acknowledge writes before step 1, outside
 * the cluster. Those are known to be on other nodes only after step 3. From step 4 on, the in-sync standbys
 * have whatever the server acknowledges. If the set has no standby, this node is the only one that may be
 * promoted. None of this covers a client that lowers `synchronous_commit` or cancels the wait of its commit:
 * such a commit returns without any standby, and a failover can lose it.
 *
 * Recovery is ended only while the node has the *right* to run the service: its leases on membership, quorum
 * and ticket last until `rightUntil`. Opening needs no such check. If this primary has been replaced
 * meanwhile, its successor is one of the standbys that it waits for. A promoted server streams no WAL, so the
 * successor confirms none of its commits any more. Nor can this primary stop waiting for the successor: only
 * a membership with quorum and the ticket can change the set, and that membership knows the successor's newer
 * set (SPEC RS5, RS6, RS20). The exception is an operator who accepts a loss and chooses a node outside the
 * set. Then only the end of the right stops this primary.
 */

import { attempt } from "../../../../protocol/result.ts"
import type { AdjustedInstant } from "../../../../protocol/units.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import { epochStatement } from "../admission.ts"
import { missing } from "../agent-settings.ts"
import type { Instance } from "../instance.ts"
import type { Session } from "../session.ts"
import { judged, unfit } from "../settings.ts"
import { removePassfile } from "../standby/password-file.ts"
import { replayIfAnswered } from "../standby/replay.ts"
import { isNewTimeline, noteEpoch, noteUnopened } from "../standby/timelines.ts"
import type { Lineage } from "../standby/wal.ts"
import { until } from "../until.ts"
import { endRecovery } from "./recovery-end.ts"
import { confirmationBy, hold, untilStandbysHaveAll } from "./waiting.ts"

/**
 * The caller has already put the standbys to wait for into the server's settings (`waitsFor`; SPEC RS8).
 *
 * `reported` is the WAL offset that this node last reported to the cluster, which may have chosen it for that
 * offset. The promotion of a standby fails if its WAL has become shorter since. The offset is 0 if none was
 * reported, which skips only this comparison. The node is in sync either way, and `endRecovery` still checks
 * that all its WAL is replayed.
 */
export async function promote(
  instance: Instance,
  epoch: string,
  rightUntil: () => AdjustedInstant,
  signal: AbortSignal,
  reported = 0,
): Promise<void> {
  const withRight = async (action: () => void): Promise<void> => {
    // On a busy machine the right may lapse briefly, so this waits for its renewal. If none comes, the agent
    // stops the service, which aborts `signal`.
    await instance.waits.during("the renewal of the node's leases", () =>
      until(signal, () => {
        if (monotonicNow() >= rightUntil()) return undefined
        action()
        return true
      }),
    )
  }
  const checkSettings = async (): Promise<void> => {
    const problems = await instance.within("the check of the settings", signal, async () => {
      const frozen = await instance.reloads.check()
      return frozen === undefined ? await problemsOf(instance) : [frozen]
    })
    if (problems.length > 0) throw new Error(problems.join("; "))
  }
  const replay = await instance.within("the first query", signal, () => replayIfAnswered(instance))
  // `replay` describes the server's recovery. It is undefined if the server accepts no connections yet, or if
  // it is set up as a standby (step 1) and fails to answer at once. A running primary that is to be adopted
  // is waited for if it is merely slow. Without an answer, the server is treated as a standby, and its
  // settings are checked after the end of recovery. If it was a primary after all, step 2 still does not go
  // on before it has seen a commit block.
  if (replay !== undefined) await checkSettings()
  // Connect before the promotion, because clients have to wait for this session's first write.
  let session = replay && instance.connect()
  try {
    // A server that is no standby is adopted: in the phase `held`, its commits wait for a standby that does
    // not exist. `endRecovery` returns true if it had to restart the standby, which breaks the session.
    if (replay?.isStandby === false) await withRight(() => instance.change({ phase: "held" }))
    else if (await endRecovery(instance, { epoch, reported, withRight }, replay, signal)) session?.close()
    if (replay === undefined) await checkSettings()
    if (session?.isOpen !== true) session = instance.connect()
    const history = instance.wal.history()
    const isNew = isNewTimeline(instance, history)
    await open(instance, epoch, history, session, signal).catch((cause) => {
      // The data may now have an epoch of which the cluster knows no position. Without this record, a rejoin
      // has to assume acknowledged writes in it. That is safe, so a failure to store it is ignored.
      attempt(() => {
        if (isNew && instance.settings().phase === "replica") noteUnopened(instance, history, epoch)
      })
      throw cause
    })
  } finally {
    session?.close()
  }
}

/** Steps 2 to 4. */
async function open(
  instance: Instance,
  epoch: string,
  history: Lineage,
  session: Session,
  signal: AbortSignal,
): Promise<void> {
  // Promotion has removed `standby.signal`, and this puts it back. After a crash the server must restart as a
  // standby, not as a primary that exposes writes which no other node has. After a crash just before this
  // line it may restart as a primary, but its settings file still makes it acknowledge nothing (step 1). The
  // agent writes the signal file again whenever it starts the server.
  instance.markAsReplica()
  const write = await instance.within("the first write", signal, async (own) => {
    // Lets the other nodes connect, by their entries in `pg_hba.conf` and the replication role.
    await instance.housekeeping.admitNodes()
    await instance.housekeeping.provideRole()
    const statement = epochStatement(epoch, history.at(-1)?.timeline ?? 1)
    // `hold` runs the statement, and returns once its commit is seen to block, which proves step 1. The
    // result is that pending write. To save time, the agent meanwhile records the epoch in a file of its own.
    const [held] = await Promise.all([
      hold(instance, statement, own, session),
      noteOwnEpoch(instance, history, epoch),
    ])
    return held
  })
  // Step 3. A standby that does not confirm is no failure of this server, so the timer only adds a note to
  // the status. The wait ends when the cluster has removed that standby from the set (SPEC RS10).
  const { startTimeout } = instance.options.config
  const text = `it opens once its in-sync standbys confirm its first write, and has waited ${startTimeout} ms`
  const timer = setTimeout(() => instance.notes.set("opening", { effect: "fault", text }), startTimeout)
  try {
    await untilStandbysHaveAll(instance, signal)
    const { waitsFor } = instance.settings()
    // Step 4. `waitsFor` names the standbys that the cluster has ordered this server to wait for. The list
    // may have changed during step 3, but that step compared the current list with the standbys' positions
    // after its last query, and nothing has waited for I/O since. So all of them are recorded as `complete`,
    // that is, known to have every acknowledged write. A primary streams from no `source`.
    instance.change({ phase: "open", source: "", complete: waitsFor })
    // An operator can configure a service to take no writes while too few standbys are in sync (SPEC RS11.1).
    // The list then includes `missing`, a name that no standby has, so the first write would wait for ever.
    // The agent cancels that wait. That is safe: the epoch is committed locally, the real standbys have it
    // since step 3, and the commits of clients stay blocked. A standby that fails now can bring that about
    // too, so the list is read again.
    const isHopeless = (): boolean => instance.settings().waitsFor.includes(missing)
    await instance.waits.during(confirmationBy(waitsFor), () => write.acknowledgedUnless(isHopeless))
    // Only a standby needs the file with the replication password. Here it would only get into backups.
    removePassfile(instance)
  } finally {
    clearTimeout(timer)
    instance.notes.set("opening", undefined)
  }
}

/**
 * Records which timeline this epoch writes, so that the agent can tell the data's epoch without SQL.
 * `noteEpoch` takes this server's timelines and the primary's, which are the same here. The function is async
 * so that an error reaches the caller through the same promise as one of the concurrent write.
 */
async function noteOwnEpoch(instance: Instance, history: Lineage, epoch: string): Promise<void> {
  noteEpoch(instance, history, history, epoch)
}

export async function isReplica(instance: Instance): Promise<boolean> {
  const [[answer] = []] = await instance.query("SELECT pg_is_in_recovery()")
  return answer === "t"
}

/** Returns why the server's current settings do not allow it to be the cluster's primary. */
export async function problemsOf(instance: Instance): Promise<readonly string[]> {
  const names = judged.map((name) => `'${name}'`).join(", ")
  // A default of the agent's own role or database says nothing about the server.
  const rows = await instance.query(`SELECT name, setting FROM pg_settings
    WHERE name IN (${names}) AND source NOT IN ('user', 'database', 'database user')`)
  return unfit(Object.fromEntries(rows))
}
