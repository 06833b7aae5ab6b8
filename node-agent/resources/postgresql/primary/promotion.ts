/**
 * Makes a replica the primary (SPEC RS8, RS9). A server that people have started as a primary is taken over
 * in the same way, without a restart.
 *
 * A replica always waits for a node that does not exist, so the new primary acknowledges nothing at first,
 * not even to a client on its own machine. It writes the epoch of its activation, and opens once all replicas
 * that it has to wait for have that.
 */
import type { AdjustedInstant } from "../../../../protocol/units.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import { epochStatement } from "../admission.ts"
import { missing } from "../agent-settings.ts"
import type { Instance } from "../instance.ts"
import type { Session } from "../session.ts"
import { judged, unfit } from "../settings.ts"
import { until } from "../until.ts"
import { haveAll, hold } from "./waiting.ts"

export async function promote(
  instance: Instance,
  epoch: string,
  rightUntil: () => AdjustedInstant,
  signal: AbortSignal,
): Promise<void> {
  const problems = await problemsOf(instance)
  if (problems.length > 0) throw new Error(problems.join("; "))
  // On a busy machine a right lapses for a moment. If it does not come back, the core stops the service.
  await until(signal, () => monotonicNow() < rightUntil() || undefined)
  // Clients wait for its first write, so it is connected while the server is still a replica.
  const session = instance.connect()
  try {
    await open(instance, epoch, session, signal)
  } finally {
    session.close()
  }
}

async function open(instance: Instance, epoch: string, session: Session, signal: AbortSignal): Promise<void> {
  if (await isReplica(instance)) await endRecovery(instance, signal)
  else instance.change({ phase: "held" })
  await instance.admitNodes()
  // PostgreSQL has removed the mark. A crash must end in a replica, and not in a primary that shows writes
  // which no other node has.
  instance.markAsReplica()
  const write = await hold(instance, epochStatement(epoch, instance.verifier), signal, session)
  await haveAll(instance, signal)
  const { waitsFor } = instance.settings()
  instance.change({ phase: "open", source: "", complete: waitsFor })
  if (waitsFor.includes(missing)) await write.withdraw()
  else await write.acknowledged()
}

export async function isReplica(instance: Instance): Promise<boolean> {
  const [[answer] = []] = await instance.query("SELECT pg_is_in_recovery()")
  return answer === "t"
}

/**
 * Whether people run this server as a primary, and the cluster can take it over as it is. Until then it
 * counts as a replica that follows no node.
 */
export async function isToBeTakenOver(instance: Instance): Promise<boolean> {
  if (!instance.isRunning || instance.isManaged || (await isReplica(instance))) return false
  return (await problemsOf(instance)).length === 0
}

/** Plays everything that was received, and begins a new timeline. */
async function endRecovery(instance: Instance, signal: AbortSignal): Promise<void> {
  await instance.query("SELECT pg_promote(false)")
  await until(signal, async () => {
    if (!(await isReplica(instance))) return true
    // A reader on the replica may hold this up for `max_standby_streaming_delay`, which is 30 s.
    await instance.query(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity
      WHERE backend_type = 'client backend' AND application_name <> 'quorumbeat'
      AND EXISTS (SELECT FROM pg_stat_activity WHERE wait_event LIKE 'RecoveryConflict%')`)
    return undefined
  })
}

/** Why this server cannot be the primary of a cluster, by the settings that are in force. */
export async function problemsOf(instance: Instance): Promise<readonly string[]> {
  const names = judged.map((name) => `'${name}'`).join(", ")
  const rows = await instance.query(`SELECT name, setting FROM pg_settings WHERE name IN (${names})`)
  return unfit(Object.fromEntries(rows))
}
