/**
 * Notices and repairs a `synchronous_standby_names` that was changed by hand (SPEC PG12).
 *
 * The cluster promotes any in-sync standby without asking the old primary, because commits wait for all of
 * them. `ALTER SYSTEM`, or an older copy of `postgresql.auto.conf`, can silently end that. In such a *gap*
 * the primary may acknowledge writes that an in-sync node lacks. So each health check compares the file and
 * the server's running value with what the agent has ordered.
 *
 * Restoring the setting is not enough, because the standbys may still lack the commits of the gap. The repair
 * therefore blocks commits by naming a standby that cannot exist, names the real ones again, and waits until
 * they confirm a new write (`waiting.ts`). WAL is sequential, so they then have the commits of the gap too.
 * Until then the status calls the primary unsafe, and `complete`, the list of standbys known to have every
 * acknowledged write, is empty. That makes a later rewind save all of this node's data.
 *
 * This shortens a gap but cannot prevent it: a failover before the end of the repair can lose writes.
 *
 * Besides the setting, the agent writes its own copy of the standbys (`waitsFor`) into the file. A file is
 * *managed* if it has that copy, and *intact* if it is managed and the setting either matches the copy or
 * blocks all commits. The server's *phase* is `replica` (a standby), `held` (a primary that acknowledges
 * nothing) or `open` (commits wait for `waitsFor`). `instance.write` changes the file, and `instance.change`
 * also reloads.
 */
import { isSameData } from "../../../../protocol/canonical.ts"
import { reasonOf } from "../../../../protocol/result.ts"
import { type AgentSettings, awaitedIn, isIntact, isManaged, readAgentSettings } from "../agent-settings.ts"
import type { Instance } from "../instance.ts"
import { waitFor } from "./waiting.ts"

export class CommitGuard {
  readonly #instance: Instance
  /** The last intact settings of a running server. ALTER SYSTEM RESET ALL leaves no trace of them. */
  #last: { readonly pid: number; readonly settings: AgentSettings } | undefined
  /** The standbys of the last `waitFor` since the instance was stopped. The file may be an older copy. */
  ordered: readonly string[] | undefined
  #hasGap = false
  /**
   * Rises whenever a changed setting is seen. A repair during which it rose proves nothing, and ends no gap.
   */
  #sightings = 0
  /** Number of `waitFor` calls in progress, including a repair. */
  #waits = 0
  #repair: AbortController | undefined
  /** The last check found the server with another value than its file. */
  #differed = false

  constructor(instance: Instance) {
    this.#instance = instance
  }

  get isWaiting(): boolean {
    return this.#waits > 0
  }

  /** Whether the agent has run this server process, whatever its file says now. */
  get knowsServer(): boolean {
    return this.#last !== undefined && this.#last.pid === this.#instance.pid
  }

  /**
   * The agent's settings, given the text of `postgresql.auto.conf`. Every read and write goes through here,
   * so no other change of the file can hide a gap.
   */
  settingsIn(text: string): AgentSettings {
    const found = readAgentSettings(text)
    // The agent's lines are as it wrote them.
    if (isIntact(text)) {
      const { pid } = this.#instance
      this.#last = pid === undefined ? undefined : { pid, settings: found }
      return found
    }
    const last = this.knowsServer ? this.#last?.settings : undefined
    // The agent has never run this server, so it has ordered nothing that could have been changed.
    if (last === undefined && !isManaged(text)) return found
    // A standby has acknowledged nothing, so there is no gap.
    if (last?.phase === "replica") return last
    this.#noteGap()
    // The server is a primary, or its role is unknown, so it may have acknowledged writes alone. It is
    // reported as `held`, so the next write of the file blocks its commits. With an empty `complete`, all
    // data is saved before a rewind (SPEC PG4).
    return { ...(last ?? found), phase: "held", complete: [] }
  }

  /**
   * Carries out the cluster's order to wait for these standbys. A running repair is cancelled. The gap stays
   * noted, so this call does the repair instead, with the new list.
   */
  waitFor(replicas: readonly string[], signal: AbortSignal): Promise<void> {
    this.cancel()
    this.ordered = replicas
    return this.#waitFor(replicas, signal)
  }

  cancel(): void {
    this.#repair?.abort()
  }

  /**
   * The health check of a primary. `running` is the server's current value of the setting. A repair that this
   * starts continues in the background.
   */
  checkPrimary(running: string): void {
    const text = this.#instance.settingsText
    const { waitsFor: inFile } = this.settingsIn(text)
    // Until this process has been given an order, the file is the only record of the last one.
    const waitsFor = this.ordered ?? inFile
    // The file is well-formed but names other standbys: an older copy was put back.
    if (!isSameData(inFile, waitsFor)) {
      this.#noteGap()
      this.#instance.change({ phase: "held", waitsFor, complete: [] })
    }
    // The running value is compared with the file's, except while the agent itself is changing both. After a
    // reload they may differ for a moment, so that counts only if two checks in a row see it.
    const differs = !this.isWaiting && running !== awaitedIn(text)
    if (differs && this.#differed) this.#noteGap()
    this.#differed = differs
    // The empty change rewrites the file from the result of `settingsIn`, which blocks commits in a gap.
    if (!isIntact(text)) this.#instance.change({})
    // There is nothing to repair, or a change of standbys is under way. If that leaves a gap, a later check
    // acts.
    if (!this.#hasGap || this.isWaiting) return
    this.#repair = new AbortController()
    const { signal } = this.#repair
    this.#waitFor(waitsFor, signal).catch((cause) => {
      if (!signal.aborted) this.#instance.options.printed(`synchronous_standby_names: ${reasonOf(cause)}`)
    })
  }

  /**
   * The health check of a standby. It acknowledges nothing, so it only needs the setting for its promotion
   * (SPEC PG2). A gap from its time as primary ends here, because no repair is possible any more. The empty
   * `complete` stays in the file, and still protects the data from a rewind without a copy.
   */
  checkStandby(): void {
    if (!isIntact(this.#instance.settingsText)) this.#instance.change({ phase: "replica" })
    this.#endGap()
  }

  async #waitFor(replicas: readonly string[], signal: AbortSignal): Promise<void> {
    this.#waits += 1
    try {
      const { phase } = this.#instance.settings()
      const isRepair = this.#hasGap
      // Makes `waiting.ts` take its full path: block all commits, then have every standby confirm a write.
      if (isRepair && phase !== "replica") this.#instance.write({ phase: "held", complete: [] })
      const sightings = this.#sightings
      await waitFor(this.#instance, replicas, signal)
      if (isRepair && sightings === this.#sightings) this.#endGap()
    } finally {
      this.#waits -= 1
    }
  }

  #noteGap(): void {
    this.#sightings += 1
    if (this.#hasGap) return
    this.#hasGap = true
    const text = "synchronous_standby_names was changed by hand, so the replicas may lack acknowledged writes"
    this.#instance.options.printed(`${text}; restoring it`)
    const fix = "wait until they have caught up; the agent restores the setting"
    this.#instance.notes.set("standby-names", { effect: "unsafe", text, fix })
  }

  #endGap(): void {
    this.#hasGap = false
    this.#differed = false
    this.#instance.notes.set("standby-names", undefined)
  }
}
