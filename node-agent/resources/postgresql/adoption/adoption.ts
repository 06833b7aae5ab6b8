/**
 * Takes over a server that the cluster has never run (SPEC PG6). Until then the agent writes no file of the
 * server and sends it no signal, and it does not begin while anything is in the way.
 */
import { type AdjustedInstant, elapsed } from "../../../../protocol/units.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import type { Peer } from "../../replica.ts"
import type { Instance } from "../instance.ts"
import { withLowerCaseNames } from "../settings.ts"
import { keepListenAddresses } from "./start-settings.ts"
import { type Survey, survey } from "./survey.ts"
import { setUntilRestart } from "./until-restart.ts"

/** Time in ms for which a survey is reused. It spawns about 25 short processes. */
const surveyInterval = 10_000
/** A note has room for about this many characters of a reason. */
const reasonMax = 300

export class Adoption {
  readonly #instance: Instance
  /** `at` is `undefined` until there is a result. */
  #last:
    | { readonly pid: number | undefined; readonly result: Promise<Survey>; at?: AdjustedInstant }
    | undefined

  constructor(instance: Instance) {
    this.#instance = instance
  }

  get isPending(): boolean {
    const isPending = this.#instance.hasData && !this.#instance.isManaged
    if (!isPending) this.#instance.notes.set("adoption", undefined)
    return isPending
  }

  /** Returns `isPending`, and keeps the note in the status current, in the background. */
  watch(): boolean {
    if (!this.isPending) return false
    void this.#survey()
    return true
  }

  /** Throws if anything is in the way. */
  async assertPossible(): Promise<Survey> {
    const found = await this.#survey()
    if (found.obstacles.length > 0) throw new Error(`the server is left alone: ${found.obstacles.join("; ")}`)
    return found
  }

  /** Starts a stopped server as a standby. A running one is left as it is. */
  async start(signal: AbortSignal): Promise<void> {
    if (this.#instance.isRunning) return
    const found = await this.assertPossible()
    // An operator may be restarting it.
    if (!this.#instance.isRunning) await this.#restart(found, signal)
  }

  /** The cluster has chosen this server. It stays a primary, unless a setting needs a restart. */
  async beforePromotion(signal: AbortSignal): Promise<void> {
    const found = await this.assertPossible()
    if (!found.isInPlace) return await this.#restart(found, signal)
    signal.throwIfAborted()
    this.#log(found, "without a restart")
    keepListenAddresses(this.#instance)
    setUntilRestart(this.#instance, found.reloaded)
    this.#instance.change({})
    await this.#instance.configured.apply()
  }

  /** The cluster has chosen another server. This one becomes its standby, if it has the same database. */
  async beforeFollowing(primary: Peer, signal: AbortSignal): Promise<void> {
    const found = await this.assertPossible()
    const source = await this.#instance.sourceAt(primary.address)
    const sessions = [this.#instance.connect("replication"), this.#instance.connectTo(source)]
    const [own, other] = await Promise.all(sessions.map((each) => each.query("IDENTIFY_SYSTEM"))).finally(
      () => {
        for (const session of sessions) session.close()
      },
    )
    if (own?.[0]?.[0] !== other?.[0]?.[0])
      throw new Error(
        `${this.#instance.data} holds a different database than the primary at ${source.host}; if it is not needed, stop its server and move it away`,
      )
    await this.#restart(found, signal)
  }

  async #restart(found: Survey, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    this.#log(found, this.#instance.isRunning ? "with a restart" : "and starting it")
    await this.#instance.shutDown(signal)
    await this.#instance.start(signal)
  }

  #log({ changes, warnings }: Survey, how: string): void {
    const { printed, config } = this.#instance.options
    printed(`adopting the server ${how}`)
    for (const { name, from, to } of changes) {
      // The values of the key may be secret.
      const next = name in withLowerCaseNames(config.settings) ? "the value in the key settings" : `'${to}'`
      printed(`${name} changes from '${from}' to ${next}`)
    }
    for (const warning of warnings) printed(warning)
  }

  #survey(): Promise<Survey> {
    const { pid, notes } = this.#instance
    const last = this.#last
    if (
      last !== undefined &&
      last.pid === pid &&
      (last.at === undefined || elapsed(last.at, monotonicNow()) < surveyInterval)
    )
      return last.result
    const result = survey(this.#instance).then((found) => {
      next.at = monotonicNow()
      const [first] = found.obstacles
      const text = `the agent leaves the server alone: ${first?.slice(0, reasonMax)}`
      const note = { effect: "no-failover", text, fix: "quorumbeat config check FILE --resources" } as const
      if (this.#last === next) notes.set("adoption", first !== undefined && this.isPending ? note : undefined)
      return found
    })
    const next: { pid: number | undefined; result: Promise<Survey>; at?: AdjustedInstant } = { pid, result }
    this.#last = next
    return result
  }
}
