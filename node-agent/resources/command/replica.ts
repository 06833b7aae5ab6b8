/**
 * A resource with replicas that runs the operator's own programs: `start`, `stop` and `monitor` as for every
 * `command`, and one more program that gets the name of the action and its arguments.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { join } from "node:path"
import { type AdjustedInstant, type Millis, millis } from "../../../protocol/units.ts"
import { isActivationEpoch } from "../../core/replicated/activation-epoch.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import type { Position } from "../../core/step/replica.ts"
import {
  bootId,
  failureOf,
  type OperationRecord,
  operationsDirectory,
  startOperation,
} from "../../host/programs/operation.ts"
import { OutputFile } from "../../host/programs/output-file.ts"
import { endGroup } from "../../host/programs/processes.ts"
import { missingProgram } from "../program.ts"
import type { Act, Outcome, Peer, Progress, ReplicaResource, RoleFinding } from "../replica.ts"
import type { ResourceContext } from "../resource.ts"
import type { CommandResource } from "./description.ts"

/** Exit status of `follow`: the instance has what the primary does not have. */
const divergedStatus = 3

/** A copy of all data may take hours. */
const rejoinTimeout = millis(7 * 24 * 60 * 60 * 1_000)

/** Exit statuses of `monitor`, as in OCF. */
const roles = new Map<number, RoleFinding>([
  [0, { kind: "replica" }],
  [7, { kind: "stopped" }],
  [8, { kind: "primary" }],
])

interface Run {
  readonly action: OperationRecord["action"]
  readonly program: readonly string[]
  readonly timeLimit: Millis
  readonly deadline?: AdjustedInstant
  readonly environment?: Readonly<Record<string, string>>
}

export class CommandReplica implements ReplicaResource {
  readonly #config: CommandResource
  readonly #context: ResourceContext
  readonly #output: OutputFile
  #count = 0

  constructor(config: CommandResource, context: ResourceContext) {
    this.#config = config
    this.#context = context
    const name = `${context.service}~${config.name}`
    this.#output = new OutputFile(join(context.runtimeDirectory, "output"), name, (text) =>
      context.printed(config.name, text),
    )
  }

  start(): Act {
    const { start, startTimeout } = this.#config
    return this.#succeed("start", { action: "change", program: start, timeLimit: startTimeout })
  }

  stop(): Act {
    const { stop, stopTimeout } = this.#config
    return this.#succeed("stop", { action: "stop", program: stop, timeLimit: stopTimeout })
  }

  monitor(): Act<RoleFinding> {
    const found = (status: number): RoleFinding =>
      roles.get(status) ?? { kind: "failed", reason: `exit status ${status}` }
    return this.#ask("monitor", this.#config.monitor, found)
  }

  follow(primary: Peer | undefined): Act<"following" | "diverged"> {
    return this.#run("follow", this.#change("follow", primary), (status) => {
      if (status === 0) return "following"
      return status === divergedStatus ? "diverged" : undefined
    })
  }

  rejoin(primary: Peer): Act {
    return this.#succeed("rejoin", { ...this.#change("rejoin", primary), timeLimit: rejoinTimeout })
  }

  position(): Act<Position> {
    return this.#told(({ position }) => position)
  }

  /** A server may count from 0 again when it is promoted. */
  progress(epoch: string | undefined): Act<Progress> {
    return this.#told(({ position, replicas }) => {
      if (epoch === undefined || position.epoch === epoch) return { offset: position.offset, replicas }
      return { offset: 0, replicas: replicas.map(({ name }) => ({ name, offset: 0 })) }
    })
  }

  waitFor(nodes: readonly Peer[]): Act {
    const names = nodes.map(({ name }) => name)
    return this.#succeed("wait-for", this.#change("wait-for", nodes[0], names))
  }

  promote(epoch: string, rightUntil: () => AdjustedInstant): Act {
    const run = this.#change("promote", undefined)
    const environment = { QUORUMBEAT_EPOCH: epoch }
    return this.#succeed("promote", { ...run, action: "start", deadline: rightUntil(), environment })
  }

  demote(): Act {
    const timeLimit = this.#config.stopTimeout
    return this.#succeed("demote", { ...this.#change("demote", undefined), action: "stop", timeLimit })
  }

  async obstacle(): Promise<Obstacle | undefined> {
    return missingProgram(this.#config.start[0]) ?? missingProgram(this.#config.replica?.[0])
  }

  close(): void {
    this.#output.close()
  }

  #change(verb: string, primary: Peer | undefined, more: readonly string[] = []): Run {
    const { replica = [], startTimeout } = this.#config
    const environment = {
      QUORUMBEAT_EPOCH: primary?.epoch ?? "",
      QUORUMBEAT_PRIMARY: primary?.name ?? "",
      QUORUMBEAT_PRIMARY_ADDRESS: primary?.address ?? "",
    }
    return { action: "change", program: [...replica, verb, ...more], timeLimit: startTimeout, environment }
  }

  #succeed(verb: string, run: Run): Act {
    const { outcome, cancel } = this.#run(verb, run, (status) => (status === 0 ? true : undefined))
    const done = outcome.then((result): Outcome<undefined> => {
      return result.kind === "done" ? { kind: "done", result: undefined } : result
    })
    return { outcome: done, cancel }
  }

  /** A recorded operation, so that the next control process ends what this one leaves behind (SPEC RS6). */
  #run<Result>(verb: string, run: Run, resultOf: (status: number) => Result | undefined): Act<Result> {
    const { service, runtimeDirectory } = this.#context
    const { name } = this.#config
    this.#count += 1
    const operation = startOperation({
      record: {
        id: `${service}.${name}.${verb}.${process.pid}-${this.#count}`,
        ...{ service, resource: name, action: run.action, boot: bootId() },
      },
      directory: operationsDirectory(runtimeDirectory),
      program: run.program,
      environment: { ...this.#environment(verb), ...run.environment },
      timeLimit: run.timeLimit,
      deadline: run.deadline,
      output: this.#output.forProgram(),
    })
    const outcome = operation.outcome.then((ended): Outcome<Result> => {
      this.#output.drain()
      const result = ended.kind === "exited" ? resultOf(ended.status) : undefined
      if (result !== undefined) return { kind: "done", result }
      return { kind: "failed", reason: failureOf(ended) ?? "no result" }
    })
    return { outcome, cancel: () => operation.cancel() }
  }

  #environment(verb: string): Readonly<Record<string, string>> {
    return {
      ...this.#config.environment,
      ...this.#context.environment,
      QUORUMBEAT_RESOURCE: this.#config.name,
      QUORUMBEAT_ACTION: verb,
    }
  }

  #told<Result>(resultOf: (told: Told) => Result): Act<Result> {
    const program = [...(this.#config.replica ?? []), "position"]
    const act = this.#ask("position", program, (status, text) => (status === 0 ? toldIn(text) : undefined))
    const outcome = act.outcome.then((answer): Outcome<Result> => {
      if (answer.kind === "failed") return answer
      if (answer.result === undefined) return { kind: "failed", reason: "position: no line EPOCH OFFSET" }
      return { kind: "done", result: resultOf(answer.result) }
    })
    return { outcome, cancel: act.cancel }
  }

  /** Runs a program that changes nothing, and needs no record. */
  #ask<Result>(
    verb: string,
    program: readonly string[],
    resultOf: (status: number, text: string) => Result,
  ): Act<Result> {
    const [name = "", ...parameters] = program
    const output = this.#output.forProgram()
    const child: ChildProcess = spawn(name, parameters, {
      detached: true,
      stdio: ["ignore", verb === "monitor" ? output : "pipe", output],
      env: { ...process.env, ...this.#environment(verb) },
    })
    let text = ""
    child.stdout?.on("data", (chunk) => {
      text = `${text}${chunk}`.slice(-printedMax)
    })
    let cancel = (): void => undefined
    const outcome = new Promise<Outcome<Result>>((resolve) => {
      const fail = (reason: string): void => {
        clearTimeout(timer)
        if (child.pid !== undefined) void endGroup(child.pid)
        resolve({ kind: "failed", reason: `${verb}: ${reason}` })
      }
      const timer = setTimeout(() => fail("time limit exceeded"), this.#config.monitorTimeout)
      cancel = () => fail("cancelled")
      child.on("error", ({ message }) => fail(message))
      child.on("close", (status) => {
        clearTimeout(timer)
        if (status === null) fail("killed")
        else resolve({ kind: "done", result: resultOf(status, text) })
      })
    })
    return { outcome, cancel: () => cancel() }
  }
}

/** A line for each of at most 64 nodes. */
const printedMax = 16 * 1024

interface Told {
  readonly position: Position
  readonly replicas: Progress["replicas"]
}

/** The first line is `EPOCH OFFSET`. A primary adds `NODE OFFSET` for each replica that it sends to. */
function toldIn(text: string): Told | undefined {
  const lines = text.trim().split("\n")
  const [own, ...replicas] = lines.map((line) => {
    const [name = "", offset = ""] = line.trim().split(/\s+/)
    return { name, offset: /^\d+$/.test(offset) ? Number(offset) : undefined }
  })
  if (own?.offset === undefined || !isActivationEpoch(own.name)) return undefined
  const position = { epoch: own.name, offset: own.offset }
  return {
    position,
    replicas: replicas.flatMap(({ name, offset }) => (offset === undefined ? [] : [{ name, offset }])),
  }
}
