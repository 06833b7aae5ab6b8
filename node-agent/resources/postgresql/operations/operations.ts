/** The verbs behind `service restart`, `reinit` and `remove`, and a restart by hand (SPEC PG17, PG18). */

import { basename, dirname, join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { reasonOf } from "../../../../protocol/result.ts"
import { monotonicNow } from "../../../host/kernel/clock.ts"
import type { DriverContext, Right } from "../../context.ts"
import type { Operations, Peer, Reinit, ReplicaResource } from "../../replica.ts"
import { failureOf } from "../../resource.ts"
import { unheard } from "../adoption/listening.ts"
import { nextStart } from "../adoption/start-settings.ts"
import { setUntilRestart } from "../adoption/until-restart.ts"
import { withoutAgentSettings } from "../agent-settings.ts"
import type { Instance } from "../instance.ts"
import { asOwner, editOwned } from "../owner.ts"
import { isReplica, problemsOf } from "../primary/promotion.ts"
import { literal } from "../session.ts"
import { dropSlot } from "../slots/listing.ts"
import { isAgentSlot } from "../slots/names.ts"
import { sourceAfterRestart } from "../standby/password-file.ts"
import { primaryLimits } from "../standby/recovery-settings.ts"
import { until } from "../until.ts"
import { cancellable } from "../verbs.ts"
import type { Work } from "../work.ts"
import { PendingRestart } from "./pending.ts"
import { asOperators } from "./settings-lines.ts"

/** Time in ms in which `pg_ctlcluster start` probes the server, and would take a restart for a failure. */
const startCheckTime = 3_000

interface Parts {
  readonly instance: Instance
  readonly work: Work
  readonly context: DriverContext
  readonly reinit: Operations["reinit"]
  readonly crash: Operations["crash"]
  readonly verbs: Pick<ReplicaResource, "demote" | "promote">
}

export class PostgresqlOperations implements Operations {
  readonly pending: PendingRestart
  readonly crash: Operations["crash"]
  readonly #parts: Parts
  readonly #instance: Instance
  /** As of the last `checkRestart`. */
  #lowersLimits = false

  constructor(parts: Parts) {
    this.#parts = parts
    this.crash = parts.crash
    this.#instance = parts.instance
    this.pending = new PendingRestart(parts.instance, parts.context.service)
  }

  async checkRestart(): Promise<void> {
    this.#instance.configured.retry()
    const changes = await this.pending.update()
    this.#lowersLimits = changes.some(
      ({ name, running, next }) => name in primaryLimits && Number(next) < Number(running),
    )
  }

  restart(right: Right | undefined, signal: AbortSignal): Promise<void> {
    const instance = this.#instance
    return cancellable(signal, async () => {
      if (right === undefined) {
        await instance.shutDown(signal)
        // It streams again at once, so a quick restart does not take it out of the in-sync set.
        await instance.start(signal, sourceAfterRestart(instance))
        await this.#updateNotes()
        return
      }
      await this.#parts.verbs.demote(signal)
      if (this.#lowersLimits) await this.#recordLimits(right, signal)
      await instance.start(signal)
    })
  }

  /**
   * A standby does not start with lower limits than `pg_control` has, and only a primary changes them there.
   * So the server runs once in single-user mode, where it has no clients.
   */
  async #recordLimits(right: Right, signal: AbortSignal): Promise<void> {
    const instance = this.#instance
    const settings = Object.entries(instance.commandLine(await nextStart(instance)))
    const options = settings.flatMap(([name, value]) => ["-c", `${name}=${value}`])
    const single = instance.command("postgres", "--single", "-D", instance.data, ...options, "postgres")
    await instance.waits.during("the renewal of the node's leases", () =>
      until(signal, () => monotonicNow() < this.#parts.context.rightUntil(right) || undefined),
    )
    instance.write({ phase: "replica" })
    instance.removeReplicaMark()
    try {
      await this.#parts.work.run("lowering the limits", single, signal)
    } catch (cause) {
      signal.throwIfAborted()
      instance.options.printed(`${reasonOf(cause)}; the old limits stay`)
    } finally {
      instance.markAsReplica()
    }
  }

  async reopen(right: Right, signal: AbortSignal): Promise<void> {
    const instance = this.#instance
    await cancellable(signal, async () => {
      // Otherwise the agent has started it.
      if (instance.settings().phase === "replica") return
      if (!(await isReplica(instance))) throw new Error("it fails its checks")
      if (await this.#isFit()) return instance.change({ phase: "replica", source: "" })
      const { pid } = instance
      await sleep(startCheckTime, undefined, { signal })
      if (instance.pid !== pid) throw new Error("it was stopped again")
      await instance.shutDown(signal)
      await instance.start(signal)
    })
    // An operator may have put the files of another server in place, for example those of a standby.
    const { ordered } = instance.guard
    if (ordered === undefined) throw new Error("the in-sync set is not known yet")
    instance.write({ waitsFor: ordered })
    await this.#parts.verbs.promote(right, signal)
  }

  /** A server that was started by hand lacks the agent's command line. */
  async #isFit(): Promise<boolean> {
    const [[list = ""] = []] = await this.#instance.query("SHOW listen_addresses")
    const { listen_addresses: needed = list } = this.#instance.commandLine(await nextStart(this.#instance))
    const isHeard =
      needed === list || unheard(list, this.#instance.options.network.needs().addresses).length === 0
    return isHeard && (await problemsOf(this.#instance)).length === 0
  }

  /** The next check tries again if this fails. */
  async #updateNotes(): Promise<void> {
    await failureOf(this.pending.update().then(() => undefined))
  }

  reinit(primary: Peer, how: Reinit, signal: AbortSignal): Promise<void> {
    return this.#parts.reinit(primary, how, signal)
  }

  release(signal: AbortSignal): Promise<string> {
    const instance = this.#instance
    const { data, owner } = instance
    return cancellable(signal, async () => {
      if (!instance.hasData) throw new Error(`${data} has no usable data`)
      await instance.shutDown(signal)
      await instance.end()
      // Nothing would advance these slots, so they would keep all WAL.
      const slots = instance.slots.filter(isAgentSlot).map((slot) => join(data, "pg_replslot", slot))
      if (slots.length > 0)
        await this.#parts.work.run(
          "removing the agent's slots",
          asOwner(owner, ["rm", "-r", "--", ...slots]),
          signal,
        )
      makeOrdinary(instance)
      return startAdvice(instance)
    })
  }
}

/** Makes a running primary an ordinary server without a restart, once no agent manages it. */
export async function releaseRunning(instance: Instance): Promise<string> {
  if (await isReplica(instance)) throw new Error("the server is not a primary")
  // The agent may have given the addresses on the command line, which the next start will lack.
  const [[addresses] = []] = await instance.query(
    "SELECT setting FROM pg_settings WHERE name = 'listen_addresses' AND source = 'command line'",
  )
  if (addresses !== undefined)
    await instance.query(`ALTER SYSTEM SET listen_addresses = ${literal(addresses)}`)
  makeOrdinary(instance)
  await instance.query("SELECT pg_reload_conf()")
  for (const slot of instance.slots.filter(isAgentSlot)) await dropSlot(instance, slot)
  const { configuration } = instance.installation
  return configuration === undefined
    ? "enable the server's systemd unit"
    : `write auto to ${dirname(configuration)}/start.conf`
}

function makeOrdinary(instance: Instance): void {
  editOwned(instance.owner, instance.settingsFile, (text) =>
    asOperators(withoutAgentSettings(text, instance.options.config.settings)),
  )
  setUntilRestart(instance, {})
  instance.removeReplicaMark()
}

function startAdvice({ installation: { configuration, version, program }, data, owner }: Instance): string {
  if (configuration === undefined) return `Start it as ${owner.name}: ${program("pg_ctl")} -D ${data} start`
  const folder = dirname(configuration)
  return `Start it with pg_ctlcluster ${version} ${basename(folder)} start, and write auto to ${folder}/start.conf.`
}
