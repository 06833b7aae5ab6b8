/** Determines a server's current role, and whether the server is fit to keep it. */
import { setTimeout as sleep } from "node:timers/promises"
import { type AdjustedInstant, elapsed } from "../../../protocol/units.ts"
import { promotionsBlocked } from "../../core/step/replica.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import type { Peer, RoleFinding } from "../replica.ts"
import {
  blockedLogin,
  hindranceOf,
  noteOnCatalogs,
  noteOnLockedCatalog,
  noteOnPrepared,
} from "./adoption/hindrances.ts"
import type { Instance } from "./instance.ts"
import { DiskWatch } from "./primary/disk-watch.ts"
import { Durability } from "./primary/durability.ts"
import { isReplica, problemsOf } from "./primary/promotion.ts"
import { checkSubscriptions } from "./primary/subscriptions.ts"
import { NoLogin, NotAccepting, Refused } from "./session.ts"
import { readControlFile } from "./standby/control-file.ts"
import { follow } from "./standby/following.ts"
import { noteOnFreeSenders } from "./standby/free-senders.ts"
import { keepPasswordInReach, usesCurrentPassword } from "./standby/password-file.ts"
import { foreignTimeline } from "./standby/position.ts"
import { ReplayWatch, replayOf } from "./standby/replay.ts"
import { hasForeignTimeline } from "./standby/timelines.ts"

/** Time in ms between checks that new clients can connect. Each check spawns a process. */
const clientInterval = 10_000
/** Maximum number of attempts after a lost connection, and the delay in ms between them. */
const attemptsMax = 3
const attemptInterval = 200
/** Time in ms without a connection to the primary before a standby checks whether it can still follow. */
const silenceMax = 20_000

/** Time in ms for which users may keep the checks from running before the status shows it. */
const hindranceGrace = 3_000

const cutOff = "the primary no longer has the WAL that this standby needs"
const notOpened: RoleFinding = {
  kind: "failed",
  reason: "it is a primary that the cluster has not opened, so its commits wait",
}

export class RoleCheck {
  readonly #instance: Instance
  readonly #disk = new DiskWatch()
  readonly replay: ReplayWatch
  /** PID of the server that the agent has promoted, or 0 for none, until the instance is stopped. */
  promoted: number | undefined
  /** The standby that has to be restarted. The finding lasts, because the keeper checks twice. */
  #failed: { readonly pid: number | undefined; readonly reason: string } | undefined
  readonly #durability: Durability
  /** When a new connection was last tried without a sign of a failure. */
  #clientAt = monotonicNow()
  /** Since when no check has been complete, because of what users do. */
  #hinderedAt: AdjustedInstant | undefined
  /** PID of the server whose settings have passed the check. */
  #fit: number | undefined
  /** The primary that the standby streams from, and when it was last seen streaming. */
  #followed: Peer | undefined
  #receivedAt = monotonicNow()

  constructor(instance: Instance) {
    this.#instance = instance
    this.replay = new ReplayWatch(instance)
    this.#durability = new Durability(instance)
  }

  set followed(primary: Peer | undefined) {
    this.#followed = primary
    this.#receivedAt = monotonicNow()
  }

  /** A promotion may begin during the check. */
  async find(isPromoting: () => boolean): Promise<RoleFinding> {
    keepPasswordInReach(this.#instance)
    for (let attempt = 1; ; attempt += 1) {
      try {
        const found = await this.#findOpen(isPromoting)
        this.#hinderedAt = undefined
        this.#instance.notes.set("checks", undefined)
        return found
      } catch (cause) {
        // After the crash of a backend the server refuses connections for a while, and then is a standby.
        if (cause instanceof NotAccepting) return await this.#findClosed()
        const hindrance = await hindranceOf(this.#instance, cause)
        if (hindrance !== undefined) {
          // Without a session, another query would only wait for another login.
          const locked = cause instanceof Refused ? await noteOnLockedCatalog(this.#instance) : undefined
          if (locked !== undefined) this.#instance.notes.set(promotionsBlocked, locked)
          return this.#findHindered(hindrance, isPromoting)
        }
        const isSilent = cause instanceof NoLogin && cause.failure === "unanswered"
        if (cause instanceof Refused || isSilent || attempt === attemptsMax) throw cause
        await sleep(attemptInterval)
      }
    }
  }

  /** The server has answered, so it is neither dead nor hung. Its files show its role (SPEC PG29). */
  #findHindered(hindrance: string, isPromoting: () => boolean): RoleFinding {
    const isPrimary = readControlFile(this.#instance.data).state === "production"
    this.#hinderedAt ??= monotonicNow()
    const text = `the agent cannot check the server: ${hindrance}`
    if (elapsed(this.#hinderedAt, monotonicNow()) >= hindranceGrace)
      this.#instance.notes.set("checks", { effect: isPrimary ? "fault" : "slow-failover", text })
    if (!isPrimary) return { kind: "replica" }
    if (!isPromoting() && this.#closeIfForeign()) return { kind: "failed", reason: foreignTimeline }
    return this.#instance.settings().phase === "replica" ? notOpened : { kind: "primary" }
  }

  async #findOpen(isPromoting: () => boolean): Promise<RoleFinding> {
    const role = (await isReplica(this.#instance)) ? "replica" : "primary"
    if (role === "primary") this.replay.clear()
    if (role === "primary" && !isPromoting() && this.#closeIfForeign())
      return { kind: "failed", reason: foreignTimeline }
    await this.#instance.reloads.check()
    // Also on a standby, because the other nodes connect as soon as it is chosen for promotion.
    await this.#instance.housekeeping.admitNodes()
    if (role === "replica") this.#instance.housekeeping.forgetRole()
    const awaited = await this.#durability.check(role)
    if (role === "replica") this.#instance.guard.checkStandby()
    else if (!isPromoting()) this.#instance.guard.checkPrimary(awaited)
    await this.#instance.senders.check(role)
    const deaf = await this.#instance.housekeeping.checkListening(role)
    if (deaf !== undefined && role === "replica") return this.#standbyFinding(deaf)
    const isHolding = (): boolean => isPromoting() || this.#instance.guard.isWaiting
    const found = role === "replica" ? await this.#findReplica() : await this.#findPrimary(isHolding)
    if (found.kind === "failed") return found
    // Asked first, so that the note ends only after the role has got its rights in a new database.
    const catalogs = await noteOnCatalogs(this.#instance, role)
    // A promotion writes the role itself.
    if (role === "primary" && !isPromoting()) await this.#instance.housekeeping.keepRole()
    this.#instance.notes.set("catalogs", catalogs)
    this.#instance.notes.set(promotionsBlocked, await noteOnPrepared(this.#instance, role))
    this.#instance.notes.set("wal-senders", await noteOnFreeSenders(this.#instance, role))
    await this.#checkNewConnection(role)
    // This comes last, because `DROP SUBSCRIPTION` locks the catalog while it waits for the publisher.
    await checkSubscriptions(this.#instance, role)
    return found
  }

  /**
   * A server that the agent has promoted restarts as a standby. So another process that is a primary has had
   * its files changed, for example by a restore. It must acknowledge nothing (SPEC PG21).
   */
  #closeIfForeign(): boolean {
    const instance = this.#instance
    const isClosed = instance.settings().phase === "replica"
    // An earlier control process may have promoted it.
    if (this.promoted === undefined && !isClosed && !hasForeignTimeline(instance, instance.wal.history()))
      this.promoted = instance.pid
    if (this.promoted === instance.pid || (this.promoted === undefined && isClosed)) return false
    this.promoted ??= 0
    if (!isClosed) instance.change({ phase: "replica" })
    return true
  }

  async #findPrimary(isHolding: () => boolean): Promise<RoleFinding> {
    const { phase } = this.#instance.settings()
    if (phase === "replica") return notOpened
    const hang = await this.#disk.check(this.#instance)
    if (hang !== undefined) return { kind: "failed", reason: hang }
    // A killed control process left the server in this phase.
    if (phase === "held" && !isHolding()) this.#instance.change({ phase: "open" })
    return { kind: "primary" }
  }

  /** Makes a standby use the current password when it next reconnects (SPEC PG5). */
  async #usePassword(): Promise<void> {
    if (this.#followed === undefined || usesCurrentPassword(this.#instance)) return
    // The primary may still have the old password for a while. The next check tries again.
    await follow(this.#instance, this.#followed, AbortSignal.timeout(silenceMax)).catch(() => undefined)
  }

  /**
   * The agent's own connection may work while no other is accepted. A change of the in-sync set and a
   * promotion each need a new one. Throws unless it works, or users keep the agent out.
   */
  async #checkNewConnection(role: "primary" | "replica"): Promise<void> {
    const instance = this.#instance
    if (elapsed(this.#clientAt, monotonicNow()) < clientInterval) return
    try {
      await instance.tryLogin()
      instance.notes.set("login", undefined)
    } catch (cause) {
      const reason = (await hindranceOf(instance, cause)) ?? (await blockedLogin(instance))
      if (reason === undefined) throw cause
      const work = role === "primary" ? "change the in-sync set" : "promote this server"
      const text = `the agent cannot ${work}, because it gets no new connection: ${reason}`
      instance.notes.set("login", { effect: role === "primary" ? "fault" : "no-failover", text })
    }
    this.#clientAt = monotonicNow()
  }

  /** A failure restarts the standby. One that was started by hand may be missing required settings. */
  async #findReplica(): Promise<RoleFinding> {
    if (this.#failed?.pid === this.#instance.pid) return this.#standbyFinding(this.#failed?.reason)
    const replay = await replayOf(this.#instance)
    const stuck = replay.isStandby ? await this.replay.check(replay) : undefined
    if (stuck !== undefined) return this.#standbyFinding(stuck)
    if (await this.#isCutOff(replay.isStreaming)) return this.#standbyFinding(cutOff)
    await this.#usePassword()
    const { pid } = this.#instance
    if (pid === this.#fit) return { kind: "replica" }
    const problems = await problemsOf(this.#instance)
    if (problems.length > 0) return { kind: "failed", reason: problems.join("; ") }
    this.#fit = pid
    return { kind: "replica" }
  }

  /** A standby may accept no connections for hours, and has to keep streaming meanwhile. */
  async #findClosed(): Promise<RoleFinding> {
    if (this.#failed?.pid === this.#instance.pid) return this.#standbyFinding(this.#failed?.reason)
    await this.#usePassword()
    return this.#standbyFinding((await this.#isCutOff(false)) ? cutOff : this.replay.checkClosed())
  }

  #standbyFinding(reason: string | undefined): RoleFinding {
    if (reason === undefined) return { kind: "replica" }
    const { pid, options } = this.#instance
    if (this.#failed?.pid !== pid) options.printed(`the standby needs a restart: ${reason}`)
    this.#failed = { pid, reason }
    return { kind: "failed", reason }
  }

  /** Whether the standby can no longer follow. The primary is queried only after a long gap in streaming. */
  async #isCutOff(isStreaming: boolean): Promise<boolean> {
    if (isStreaming) this.#receivedAt = monotonicNow()
    if (this.#followed === undefined || elapsed(this.#receivedAt, monotonicNow()) < silenceMax) return false
    this.#receivedAt = monotonicNow()
    const signal = AbortSignal.timeout(silenceMax)
    // A primary that does not answer may be back at any time.
    const relation = await follow(this.#instance, this.#followed, signal).catch(() => undefined)
    return relation !== undefined && relation.kind !== "contained"
  }
}
