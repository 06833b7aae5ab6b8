/**
 * A resource with replicas that runs the operator's own programs: `start`, `stop` and `monitor` as for every
 * `command`, and one more program that is called with the name of the action and its arguments.
 */

import { endings } from "../../../protocol/public-phrases.ts"
import { millis } from "../../../protocol/units.ts"
import { isActivationEpoch } from "../../core/replicated/activation-epoch.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import type { InstanceNote, Keep, Position } from "../../core/step/replica.ts"
import type { Change, DriverContext, Right } from "../context.ts"
import { missingProgram } from "../program.ts"
import type { Peer, Progress, ReplicaResource, RoleFinding } from "../replica.ts"
import { failedIn } from "../resource.ts"
import type { CommandResource } from "./description.ts"

/** Exit status of `follow`: the instance has writes that the primary does not have. */
const divergedStatus = 3

/** A full copy may take hours. */
const rejoinTimeout = millis(7 * 24 * 60 * 60 * 1_000)

/** Exit statuses of `monitor`, as in OCF. */
const roles = new Map<number, RoleFinding>([
  [0, { kind: "replica" }],
  [7, { kind: "stopped" }],
  [8, { kind: "primary" }],
])

const notKeeping: InstanceNote = {
  topic: "rejoin",
  effect: "info",
  text: "its replica command may delete the old data before a new copy is complete",
}

export class CommandReplica implements ReplicaResource {
  readonly #config: CommandResource
  readonly #context: DriverContext
  readonly #needed: readonly string[]
  /** What the last `position` has declared about `rejoin`. */
  #keepsData: boolean | undefined

  /** `needed`: other programs that the commands run. */
  constructor(config: CommandResource, context: DriverContext, needed: readonly string[] = []) {
    this.#needed = needed
    this.#config = config
    this.#context = context
  }

  start(signal: AbortSignal): Promise<void> {
    const { start: program, startTimeout: timeLimit, environment } = this.#config
    return this.#succeed({ verb: "start", action: "change", program, timeLimit, environment, signal })
  }

  stop(signal: AbortSignal): Promise<void> {
    const { stop: program = [], stopTimeout: timeLimit, environment } = this.#config
    return this.#succeed({ verb: "stop", action: "stop", program, timeLimit, environment, signal })
  }

  async monitor(signal?: AbortSignal): Promise<RoleFinding> {
    const { monitor: program = [], monitorTimeout: timeLimit, environment } = this.#config
    const { status } = await this.#context
      .ask({ verb: "monitor", program, timeLimit, environment, signal, logged: "all" })
      .catch(failedIn("monitor"))
    return roles.get(status) ?? { kind: "failed", reason: endings.exited(status) }
  }

  async follow(primary: Peer | undefined, signal: AbortSignal): Promise<"following" | "diverged"> {
    const status = await this.#context.run(this.#change("follow", primary, signal))
    if (status === 0) return "following"
    if (status === divergedStatus) return "diverged"
    throw new Error(endings.exited(status))
  }

  rejoin(primary: Peer, signal: AbortSignal, keep: Keep): Promise<void> {
    const change = this.#change("rejoin", primary, signal)
    const environment = { ...change.environment, QUORUMBEAT_KEEP: keep }
    return this.#succeed({ ...change, environment, timeLimit: rejoinTimeout })
  }

  async position(): Promise<Position> {
    return (await this.#readReport()).position
  }

  /** A server may restart its offsets at 0 when it is promoted. */
  async progress(epoch: string | undefined): Promise<Progress> {
    const { position, markable, replicas } = await this.#readReport()
    const { offset, identity } = position
    if (epoch === undefined || position.epoch === epoch) return { offset, markable, identity, replicas }
    const atStart = replicas.map(({ name }) => ({ name, offset: 0 }))
    return { offset: 0, markable: markable === undefined ? undefined : 0, identity, replicas: atStart }
  }

  notes(): readonly InstanceNote[] {
    return this.#keepsData === false ? [notKeeping] : []
  }

  waitFor(nodes: readonly Peer[], _missing: number, signal: AbortSignal): Promise<void> {
    const change = this.#change("wait-for", nodes[0], signal)
    return this.#succeed({ ...change, program: [...change.program, ...nodes.map(({ name }) => name)] })
  }

  promote(right: Right, signal: AbortSignal): Promise<void> {
    const environment = { ...this.#config.environment, QUORUMBEAT_EPOCH: right.epoch }
    return this.#succeed({
      ...this.#change("promote", undefined, signal),
      action: "start",
      right,
      signal,
      environment,
    })
  }

  demote(signal: AbortSignal): Promise<void> {
    const timeLimit = this.#config.stopTimeout
    return this.#succeed({ ...this.#change("demote", undefined, signal), action: "stop", timeLimit })
  }

  async obstacle(): Promise<Obstacle | undefined> {
    const { start, stop = start, monitor = start, replica = start } = this.#config
    const programs = new Set([start[0], stop[0], monitor[0], replica[0], ...this.#needed])
    return [...programs].map(missingProgram).find((problem) => problem !== undefined)
  }

  /** Returns the output of an action. */
  protected async query(verb: string): Promise<string> {
    const { replica = [], monitorTimeout: timeLimit, environment } = this.#config
    const { status, stdout } = await this.#context
      .ask({ verb, program: [...replica, verb], timeLimit, environment, logged: "stderr" })
      .catch(failedIn(verb))
    if (status !== 0) throw new Error(`${verb}: ${endings.exited(status)}`)
    return stdout
  }

  /** A recorded operation, so that the next control process kills any leftovers (SPEC RS6). */
  #change(verb: string, primary: Peer | undefined, signal: AbortSignal): Change {
    const { replica = [], startTimeout: timeLimit } = this.#config
    const environment = {
      ...this.#config.environment,
      QUORUMBEAT_EPOCH: primary?.epoch ?? "",
      QUORUMBEAT_PRIMARY: primary?.name ?? "",
      QUORUMBEAT_PRIMARY_ADDRESS: primary?.address ?? "",
    }
    return { verb, action: "change", program: [...replica, verb], timeLimit, environment, signal }
  }

  async #succeed(change: Change): Promise<void> {
    const status = await this.#context.run(change)
    if (status !== 0) throw new Error(endings.exited(status))
  }

  async #readReport(): Promise<Report> {
    const report = parseReport(await this.query("position"))
    if (report === undefined) throw new Error("position: no line EPOCH OFFSET")
    this.#keepsData = report.keepsData
    return report
  }
}

interface Report {
  readonly position: Position
  readonly markable: number | undefined
  readonly keepsData: boolean
  readonly replicas: Progress["replicas"]
}

/**
 * The first line is `EPOCH OFFSET`, with optional words `NAME=VALUE`. Other words are ignored. A primary adds
 * `NODE OFFSET` for each replica that it sends to.
 */
function parseReport(text: string): Report | undefined {
  const lines = text.trim().split("\n")
  const [own, ...replicas] = lines.map((line) => {
    const [name = "", offset = ""] = line.trim().split(/\s+/)
    return { name, offset: /^\d+$/.test(offset) ? Number(offset) : undefined }
  })
  if (own?.offset === undefined || !isActivationEpoch(own.name)) return undefined
  const word = (name: string, pattern: RegExp, expected: string): string | undefined => {
    const value = new RegExp(`\\s${name}=(\\S+)`).exec(lines[0] ?? "")?.[1]
    if (value === undefined || pattern.test(value)) return value
    throw new Error(`position: expected ${expected} after ${name}=`)
  }
  const identity = word("identity", /^[\w.:-]{1,64}$/, "at most 64 letters, digits and . _ : -")
  const markable = word("markable", /^\d+$/, "an offset")
  return {
    position: { epoch: own.name, offset: own.offset, ...(identity !== undefined && { identity }) },
    markable: markable === undefined ? undefined : Number(markable),
    keepsData: word("rejoin", /^keeps-data$/, "keeps-data") !== undefined,
    replicas: replicas.flatMap(({ name, offset }) => (offset === undefined ? [] : [{ name, offset }])),
  }
}
