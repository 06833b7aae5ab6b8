/**
 * Promotes a standby (SPEC RS8, RS9). A primary that was started outside the cluster is adopted in the same
 * way, without a restart.
 *
 * A standby is always set to wait for a synchronous standby that does not exist, so the new primary at first
 * acknowledges no commit, not even to a local client. It writes the epoch of its activation, and opens once
 * all its synchronous standbys have that write.
 */

import type { AdjustedInstant } from "../../../../protocol/units.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import { epochStatement } from "../admission.ts"
import { missing } from "../agent-settings.ts"
import type { Instance } from "../instance.ts"
import type { Session } from "../session.ts"
import { judged, unfit } from "../settings.ts"
import { removePassfile } from "../standby/following.ts"
import { replayIfAnswered } from "../standby/replay.ts"
import { noteEpoch } from "../standby/timelines.ts"
import type { Lineage } from "../standby/wal.ts"
import { until } from "../until.ts"
import { endRecovery } from "./recovery-end.ts"
import { hold, untilStandbysHaveAll } from "./waiting.ts"

/** `reported`: the offset because of which the cluster chose this node, or 0. */
export async function promote(
  instance: Instance,
  epoch: string,
  rightUntil: () => AdjustedInstant,
  signal: AbortSignal,
  reported = 0,
): Promise<void> {
  const withRight = async (action: () => void): Promise<void> => {
    // On a busy machine the right may lapse briefly. If it is not renewed, the core stops the service.
    await until(signal, () => {
      if (monotonicNow() >= rightUntil()) return undefined
      action()
      return true
    })
  }
  const checkSettings = async (): Promise<void> => {
    const problems = await instance.within("the check of the settings", signal, () => problemsOf(instance))
    if (problems.length > 0) throw new Error(problems.join("; "))
  }
  const replay = await instance.within("the first query", signal, () => replayIfAnswered(instance))
  if (replay !== undefined) await checkSettings()
  // Connect before the promotion, because clients have to wait for this session's first write.
  let session = replay && instance.connect()
  try {
    if (replay?.isStandby === false) await withRight(() => instance.change({ phase: "held" }))
    else if (await endRecovery(instance, { epoch, reported, withRight }, replay, signal)) session?.close()
    if (replay === undefined) await checkSettings()
    if (session?.isOpen !== true) session = instance.connect()
    await open(instance, epoch, session, signal)
  } finally {
    session?.close()
  }
}

async function open(instance: Instance, epoch: string, session: Session, signal: AbortSignal): Promise<void> {
  // Promotion has removed `standby.signal`. After a crash the server must restart as a standby, not as a
  // primary that exposes writes which no other node has.
  instance.markAsReplica()
  const write = await instance.within("the first write", signal, async (own) => {
    await instance.housekeeping.admitNodes()
    const history = instance.wal.history()
    const statement = epochStatement(epoch, history.at(-1)?.timeline ?? 1, instance.verifier)
    // The server runs the statement while the agent waits for its disk.
    const [held] = await Promise.all([
      hold(instance, statement, own, session),
      noteOwnEpoch(instance, history, epoch),
    ])
    return held
  })
  // A standby that does not confirm is no failure of this server. The core removes it from the set (RS10).
  const { startTimeout } = instance.options.config
  const text = `it opens once its in-sync standbys confirm its first write, and has waited ${startTimeout} ms`
  const timer = setTimeout(() => instance.notes.set("opening", { effect: "fault", text }), startTimeout)
  try {
    await untilStandbysHaveAll(instance, signal)
    const { waitsFor } = instance.settings()
    instance.change({ phase: "open", source: "", complete: waitsFor })
    if (waitsFor.includes(missing)) await write.withdraw()
    else await write.acknowledged()
    removePassfile(instance)
  } finally {
    clearTimeout(timer)
    instance.notes.set("opening", undefined)
  }
}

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
