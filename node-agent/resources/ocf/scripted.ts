/**
 * A resource with replicas (SPEC RS) that an OCF agent runs as it would under Pacemaker. The agent cannot
 * report the replication position or the connected replicas. A Bash script fills that gap, with the same
 * interface as the `replica` program of a `command` resource.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { reasonOf } from "../../../protocol/result.ts"
import type { InstanceNote, Keep } from "../../core/step/replica.ts"
import type { CommandResource } from "../command/description.ts"
import { CommandReplica } from "../command/replica.ts"
import type { DriverContext } from "../context.ts"
import { type Note, Notes } from "../notes.ts"
import type { Peer } from "../replica.ts"
import { ocfVariables } from "./agent.ts"
import type { OcfResource } from "./description.ts"
import { ocfProgram } from "./metadata.ts"
import { createStandIns } from "./stand-ins.ts"

export interface Script {
  /**
   * The script. It gets the action in `verb`, including `start`, `stop` and `monitor`. It has two more
   * actions, which may print a line for the status and a line of advice:
   *
   * - `record` stores what `position` needs after a restart. It runs regularly, in parallel with the others.
   * - `check-rejoin` prints why the data must not be replaced now.
   */
  readonly text: string
  /** Bash functions that the agent calls instead of the real commands. */
  readonly standIns: string
  /** Evaluated for each action, because the nodes can change at run time. */
  readonly variables: () => Readonly<Record<string, string>>
}

const commonScript = `
agent() { BASH_ENV=$QUORUMBEAT_STAND_INS "$QUORUMBEAT_AGENT" "$1"; }
verb=$1
shift
`

/** Time in ms between two checks whether a held `rejoin` may begin. */
const heldInterval = 2_000

/** A held instance tries to follow once in this many checks, in case it had failed for a passing reason. */
const checksPerFollow = 150

export class ScriptedReplica extends CommandReplica {
  readonly #notes = new Notes()
  readonly #timer: NodeJS.Timeout
  #isClosed = false

  constructor(config: OcfResource, script: Script, context: DriverContext) {
    super(scriptedAgent(config, script, context), context, [ocfProgram(config.agent)])
    // This is not part of `monitor`, because a slow disk must not fail the primary.
    this.#timer = setTimeout(async () => {
      await this.record().catch((cause) => context.log(reasonOf(cause)))
      if (!this.#isClosed) this.#timer.refresh()
    }, config.monitorInterval).unref()
  }

  async record(): Promise<void> {
    this.#notes.set("data", noteOf("info", await this.query("record")))
  }

  /** Waits for the operator while the old data can neither be kept nor be given up (SPEC RD4). */
  override async rejoin(primary: Peer, signal: AbortSignal, keep: Keep): Promise<void> {
    try {
      for (let checks = 0; ; checks += 1) {
        const note = noteOf("no-failover", await this.query("check-rejoin"))
        if (note === undefined) break
        if (checks % checksPerFollow === 0 && (await this.follow(primary, signal)) === "following") return
        this.#notes.set("rejoin", note)
        await sleep(heldInterval, undefined, { signal })
      }
    } finally {
      this.#notes.set("rejoin", undefined)
    }
    await super.rejoin(primary, signal, keep)
  }

  override notes(): readonly InstanceNote[] {
    return this.#notes.all
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }
}

function noteOf(effect: Note["effect"], output: string): Note | undefined {
  const [text = "", fix] = output.trim().split("\n")
  return text === "" ? undefined : { effect, text, fix }
}

function scriptedAgent(config: OcfResource, script: Script, context: DriverContext): CommandResource {
  const { agent, parameters: _, ...limits } = config
  const line = (...words: readonly string[]) => [
    "/bin/bash",
    "-c",
    `${commonScript}${script.text}`,
    config.name,
    ...words,
  ]
  const action = { action: "monitor", timeout: config.startTimeout, interval: config.monitorInterval }
  const variables = {
    ...ocfVariables(config, context.service, action),
    ...createStandIns(context.runtimeDirectory, `${context.service}~${config.name}`, script.standIns),
    ...promotableVariables,
    QUORUMBEAT_AGENT: ocfProgram(agent),
  }
  return {
    ...limits,
    kind: "command",
    start: line("start"),
    stop: line("stop"),
    monitor: line("monitor"),
    replica: line(),
    get environment() {
      return { ...variables, ...script.variables() }
    },
  }
}

/** The variables that Pacemaker passes to the agent of a promotable resource. */
export const promotableVariables = {
  OCF_RESKEY_crm_feature_set: "3.16.2",
  OCF_RESKEY_CRM_meta_promotable: "true",
  OCF_RESKEY_CRM_meta_notify: "true",
}
