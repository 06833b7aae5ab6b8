/**
 * A command with `notify = true` is called like keepalived's notify scripts (SPEC S43). Such a script sets a
 * state that may outlast a reboot, so it is also called on nodes that never ran the service.
 */

import { join } from "node:path"
import { reasonOf } from "../../../protocol/result.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import { NotBegun } from "../../host/programs/outcome.ts"
import { realtimePid } from "../../host/programs/processes.ts"
import type { Change, DriverContext } from "../context.ts"
import { ProgramResource, type Programs } from "../program.ts"
import { neverStarted, type Resource, type StandbyState } from "../resource.ts"
import type { CommandResource } from "./description.ts"

export function notifyResource(
  config: CommandResource,
  programs: Programs,
  context: DriverContext,
): Resource {
  const scripts = new NotifyScripts(config, context)
  const run = (change: Change) => (change.action === "start" ? scripts.start(change) : scripts.stop(change))
  return Object.assign(new ProgramResource(config, programs, { ...context, run }), {
    notify: (state: StandbyState, signal?: AbortSignal) => scripts.notify(state, signal),
  })
}

class NotifyScripts {
  readonly #config: CommandResource
  readonly #context: DriverContext
  readonly #path: string
  /** The real-time process. A new agent repeats the state, and a new control process does not. */
  readonly #agent = String(realtimePid())
  #state: string | undefined

  constructor(config: CommandResource, context: DriverContext) {
    this.#config = config
    this.#context = context
    this.#path = join(context.runtimeDirectory, `${context.service}~${config.name}.notified`)
    const [agent, state] = readOptional(this.#path)?.split(" ") ?? []
    if (agent === this.#agent && context.isActivated?.() !== true) this.#state = state
  }

  async start(change: Change): Promise<number> {
    // In VRRP, a master was a backup first.
    if (this.#state !== "start") await this.notify("stop", change.signal)
    this.#record("start")
    // Behind the gate, a daemon that the script restarts may stay after the stop.
    await this.#call({ ...change, tracking: this.#context.isGated ? undefined : change.tracking })
    return 0
  }

  async stop(change: Change): Promise<number> {
    if (!this.#context.isGated) {
      // The service may share data, and only this status says that the node no longer writes it.
      const status = await this.#context.run(change)
      if (status === 0) this.#record("stop")
      return status
    }
    const state = (await this.#context.stateAfterStop?.()) ?? "stop"
    if (state !== this.#state)
      await this.#call({ ...change, verb: state, program: this.#config[state] ?? change.program })
    this.#record(state)
    return 0
  }

  async notify(state: StandbyState, signal?: AbortSignal): Promise<void> {
    if (state === this.#state) return
    const { stop, stopTimeout: timeLimit } = this.#config
    // After a boot, the effects of `start` may still be there.
    const program = this.#config[state] ?? (this.#state === undefined ? stop : undefined)
    const environment = { ...this.#config.environment, QUORUMBEAT_EPOCH: neverStarted }
    if (program !== undefined)
      await this.#call({ action: "change", verb: state, program, environment, timeLimit, signal })
    this.#record(state)
  }

  /** Rejects only if the script was not run, or was cancelled. */
  async #call(change: Change): Promise<void> {
    try {
      const status = await this.#context.run({ ...change, isStatusIgnored: true })
      if (status !== 0) this.#context.log(`${change.verb}: exit status ${status}, which is ignored`)
    } catch (cause) {
      this.#context.log(`${change.verb}: ${reasonOf(cause)}`)
      if (cause instanceof NotBegun || change.signal?.aborted) throw cause
    }
  }

  #record(state: StandbyState | "start"): void {
    this.#state = state
    try {
      replaceFileNow(this.#path, `${this.#agent} ${state}`, { mode: 0o600, survives: "nothing" })
    } catch (cause) {
      this.#context.log(`cannot record the call of ${state}: ${reasonOf(cause)}`)
    }
  }
}
