/** The present role of a server, and whether the server can keep it. */
import { setTimeout as sleep } from "node:timers/promises"
import { reasonOf } from "../../../protocol/result.ts"
import { elapsed } from "../../../protocol/units.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import type { Peer, RoleFinding } from "../replica.ts"
import { passwordStatement } from "./admission.ts"
import type { Instance } from "./instance.ts"
import { isReplica, isToBeTakenOver, problemsOf } from "./primary/promotion.ts"
import { Refused } from "./session.ts"
import { follow } from "./standby/following.ts"

/** Time in ms between two checks whether new clients can connect. It takes a new process each time. */
const clientInterval = 10_000
/** A lost connection is made again so often, after this time in ms. */
const attemptsMax = 3
const attemptInterval = 200
/** Time in ms without a connection to the primary after which a replica asks whether it can still follow. */
const silenceMax = 20_000

export class RoleCheck {
  readonly #instance: Instance
  /** When a new client was let in last. */
  #clientAt = monotonicNow()
  /** Process id of the server whose settings were found to be right. */
  #fit: number | undefined
  /** The password that this process has given to the primary last. */
  #given: string | undefined
  /** The primary that the replica receives from, and when something was known to come from it. */
  #followed: Peer | undefined
  #receivedAt = monotonicNow()

  constructor(instance: Instance) {
    this.#instance = instance
  }

  set followed(primary: Peer | undefined) {
    this.#followed = primary
    this.#receivedAt = monotonicNow()
  }

  /** `isHolding`: whether this process makes the primary hold its writes. That may begin during the check. */
  async find(isHolding: () => boolean): Promise<RoleFinding> {
    const role = await roleOf(this.#instance)
    if (role === "recovering") return { kind: "replica" }
    // Also on a replica, because the others connect to it as soon as it is to be the primary.
    await this.#instance.admitNodes()
    return role === "replica" ? await this.#findReplica() : await this.#findPrimary(isHolding)
  }

  async #findPrimary(isHolding: () => boolean): Promise<RoleFinding> {
    const { phase } = this.#instance.settings()
    if (phase === "replica") return { kind: "failed", reason: "it was promoted, and not opened" }
    // A control process that was killed has left it so.
    if (phase === "held" && !isHolding()) this.#instance.change({ phase: "open" })
    await this.#givePassword()
    await this.#takeClient()
    return { kind: "primary" }
  }

  /** After a change of the ring key (SPEC PG5). Replicas that are connected stay connected. */
  async #givePassword(): Promise<void> {
    const { password } = this.#instance
    if (password === this.#given) return
    await this.#instance.query(passwordStatement(this.#instance.verifier))
    this.#given = password
  }

  /** A replica that has to connect again does so with the present password (SPEC PG5). */
  async #takePassword(): Promise<void> {
    const { password } = this.#instance
    if (this.#followed === undefined || this.#instance.settings().source.includes(password)) return
    // The primary may have the former password for a while. The next check tries again.
    await follow(this.#instance, this.#followed, AbortSignal.timeout(silenceMax)).catch(() => undefined)
  }

  /** The agent's own connection may work while no other is accepted. */
  async #takeClient(): Promise<void> {
    if (elapsed(this.#clientAt, monotonicNow()) < clientInterval) return
    const session = this.#instance.connect()
    await session.query("SELECT 1").finally(() => session.close())
    this.#clientAt = monotonicNow()
  }

  /** After a failure the replica is started again. One that a person has started may lack settings. */
  async #findReplica(): Promise<RoleFinding> {
    if (await this.#isCutOff())
      return { kind: "failed", reason: "the primary no longer has the journal that this replica needs" }
    await this.#takePassword()
    const { pid } = this.#instance
    if (pid === this.#fit) return { kind: "replica" }
    const problems = await problemsOf(this.#instance)
    if (problems.length > 0) return { kind: "failed", reason: problems.join("; ") }
    this.#fit = pid
    return { kind: "replica" }
  }

  /** Whether the replica cannot follow any more. The primary is asked only after a long silence. */
  async #isCutOff(): Promise<boolean> {
    // The receiver of a replica that cannot follow restarts twice a second.
    const [[isReceiving] = []] = await this.#instance.query(`SELECT EXISTS (SELECT FROM pg_stat_activity
      WHERE backend_type = 'walreceiver' AND backend_start < now() - interval '5 s')`)
    if (isReceiving === "t") this.#receivedAt = monotonicNow()
    if (this.#followed === undefined || elapsed(this.#receivedAt, monotonicNow()) < silenceMax) return false
    this.#receivedAt = monotonicNow()
    const signal = AbortSignal.timeout(silenceMax)
    // A primary that does not answer may be back at any time.
    const relation = await follow(this.#instance, this.#followed, signal).catch(() => undefined)
    return relation !== undefined && relation.kind !== "contained"
  }
}

/**
 * After a crash the server refuses to answer for a while, and then it is a replica. A primary that people run
 * counts as one until the cluster takes it over.
 */
async function roleOf(instance: Instance): Promise<"replica" | "primary" | "recovering"> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return (await isReplica(instance)) || (await isToBeTakenOver(instance)) ? "replica" : "primary"
    } catch (cause) {
      const isComing = /the database system is (starting up|in recovery mode|not yet accepting)/
      if (isComing.test(reasonOf(cause))) return "recovering"
      // The crash of one session ends all others, and the server restarts as a replica.
      if (cause instanceof Refused || attempt === attemptsMax) throw cause
      await sleep(attemptInterval)
    }
  }
}
