/** The containers of one project on this node: which there are, and how they are ended (SPEC CT3 to CT5). */
import { constants } from "node:os"
import { join } from "node:path"
import { attempt } from "../../../protocol/result.ts"
import { type Millis, millis } from "../../../protocol/units.ts"
import { pollUntil } from "../../host/kernel/waiting/poll.ts"
import { killTimeout, sendSignal } from "../../host/programs/processes.ts"
import type { DriverContext } from "../context.ts"
import { failureOf } from "../resource.ts"
import type { ComposeResource } from "./description.ts"
import { type Container, commandLine, Engine, isInstalled } from "./engine.ts"
import { containerProcesses, isFrozen, thaw } from "./processes.ts"
import { readRecord, type StackRecord, serviceRecordOf, writeRecord } from "./record.ts"

/** In ms. */
const pollInterval = 50
const exitDelayMax = 10_000

export class Containers {
  readonly #config: ComposeResource
  readonly #context: DriverContext
  readonly #path: string
  #record: StackRecord

  constructor(config: ComposeResource, context: DriverContext) {
    this.#config = config
    this.#context = context
    this.#path = join(context.runtimeDirectory, `${context.service}~${config.name}.containers`)
    this.#record = readRecord(this.#path)
  }

  get record(): StackRecord {
    return this.#record
  }

  /** A full disk must not keep containers running, so a failed write is only logged. */
  note(change: Partial<StackRecord>): void {
    this.#record = { ...this.#record, ...change }
    const reason = attempt(() => writeRecord(this.#path, this.#record))
    if (reason !== undefined) this.#context.log(`cannot record its containers: ${reason}`)
  }

  /** Asks the kernel. An `unknown` container has started since the engine was last asked. */
  running(): {
    readonly own: readonly Container[]
    readonly paused: readonly Container[]
    readonly unknown: readonly string[]
  } {
    const { containers, others } = this.#record
    const processes = containerProcesses(this.#config.engine)
    const ids = [...processes.keys()]
    return {
      own: containers.filter(({ id }) => ids.includes(id)),
      paused: containers.filter(({ id }) => isFrozen(id, processes.get(id) ?? [])),
      unknown: ids.filter((id) => !others.includes(id) && !containers.some((known) => known.id === id)),
    }
  }

  /** Asks the engine, and records its answer. */
  async list(timeLimit: Millis, signal?: AbortSignal): Promise<readonly Container[]> {
    const { engine, project } = this.#config
    // A container that ran before the question, and is not in the answer, belongs to something else.
    const before = [...containerProcesses(engine).keys()]
    const containers = isInstalled(engine)
      ? await new Engine(engine, timeLimit, signal).containers(project)
      : []
    this.note({ containers, others: before.filter((id) => !containers.some((own) => own.id === id)) })
    return containers
  }

  /** The engine learns of an exit, and of its status, a moment after the kernel. */
  async listSettled(timeLimit: Millis, signal?: AbortSignal): Promise<void> {
    const agrees = (all: readonly Container[]): boolean => {
      const { own } = this.running()
      return all.every((each) => each.status !== "running" || own.includes(each))
    }
    await pollUntil(() => this.list(timeLimit, signal), agrees, Math.min(timeLimit, exitDelayMax))
  }

  /** Stops and removes them within `time`. Rejects if one may still run. */
  async end(time: Millis): Promise<void> {
    const deadline = performance.now() + time
    const left = (): number => Math.max(1, Math.floor(deadline - performance.now()))
    // The engine may hang, so it gets only a share of the time for each step.
    const share = millis(Math.ceil(time / 5))
    const wasStarting = this.#record.phase === "starting"
    if (!wasStarting) this.note({ phase: "stopped" })
    let silence = await failureOf(this.list(share))
    const paused = this.#record.containers.filter(({ status }) => status === "paused")
    // If the engine fails to unpause them, the kernel still does.
    if (silence === undefined && paused.length > 0) await this.#order(["unpause"], paused, share / 2)
    this.#thaw()
    const byTurn = Map.groupBy(this.#record.containers, (each) => serviceRecordOf(each, this.#record).turn)
    for (const [, together] of [...byTurn].sort(([a], [b]) => a - b)) {
      const longest = Math.max(...together.map((each) => serviceRecordOf(each, this.#record).grace))
      const grace = Math.min(longest, Math.max(0, left() - 2 * share))
      const graceEnd = performance.now() + grace
      const running = this.running().own.filter((each) => together.includes(each))
      if (running.length === 0) continue
      // The engine would restart a container with a policy if it did not stop it itself.
      const managed = silence === undefined ? running.filter((each) => each.hasRestartPolicy) : []
      for (const container of running) if (!managed.includes(container)) this.#askToStop(container)
      if (managed.length > 0)
        silence = await this.#order(["stop", "-t", String(Math.floor(grace / 1_000))], managed, grace + share)
      await pollUntil(() => this.#processesOf(running), isEmpty, graceEnd - performance.now(), pollInterval)
      await this.#kill(running)
    }
    if (silence === undefined && this.#record.containers.length > 0)
      silence = await this.#remove(millis(Math.max(share, Math.floor(left() / 2))))
    await this.#kill(this.#record.containers)
    this.#confirm(silence, wasStarting)
  }

  /** Returns why the engine has not confirmed that none is left. */
  async #remove(timeLimit: Millis): Promise<string | undefined> {
    const { engine } = this.#config
    const words =
      engine === "podman" ? ["rm", "--force", "--depend", "--ignore", "-t", "0"] : ["rm", "--force"]
    const reason = await this.#order(words, this.#record.containers, timeLimit)
    const unlisted = await failureOf(this.list(timeLimit))
    return unlisted ?? (this.#record.containers.length > 0 ? (reason ?? "a container is left") : undefined)
  }

  #confirm(silence: string | undefined, wasStarting: boolean): void {
    const { own, unknown } = this.running()
    if (own.length > 0) throw new Error(`${namesOf(own)} survived SIGKILL`)
    if (silence !== undefined) {
      if (unknown.length > 0) throw new Error(`a container runs that may belong to the stack: ${silence}`)
      const mayReturn = wasStarting || this.#record.containers.some((each) => each.hasRestartPolicy)
      // Behind the gate, a container that returns reaches neither clients nor the mirror.
      if (mayReturn && this.#context.isGated !== true)
        throw new Error(`the engine may still start a container: ${silence}`)
      this.#context.log(`no container runs, but the engine has not removed them: ${silence}`)
    }
    this.note({ phase: "stopped" })
  }

  /** A frozen process handles no stop signal, and with cgroup v1 it even survives SIGKILL. */
  #thaw(): void {
    const processes = containerProcesses(this.#config.engine)
    for (const { id, name } of this.#record.containers) {
      const reason = attempt(() => thaw(id, processes.get(id) ?? []))
      if (reason !== undefined) this.#context.log(`cannot unpause ${name}: ${reason}`)
    }
  }

  /** As the engine would: the container's first process gets its stop signal. */
  #askToStop(container: Container): void {
    const [first] = (containerProcesses(this.#config.engine).get(container.id) ?? []).toSorted(
      (a, b) => Number(a.startTime) - Number(b.startTime) || a.pid - b.pid,
    )
    if (first !== undefined) attempt(() => process.kill(first.pid, signalNumber(container.stopSignal)))
  }

  async #kill(containers: readonly Container[]): Promise<void> {
    const killAll = (): readonly number[] => {
      const pids = this.#processesOf(containers)
      for (const pid of pids) sendSignal(pid, "SIGKILL")
      return pids
    }
    const stubborn = containers.filter((each) => this.#processesOf([each]).length > 0)
    if (stubborn.length === 0) return
    this.#context.log(`killing ${namesOf(stubborn)}`)
    await pollUntil(killAll, isEmpty, killTimeout, pollInterval)
  }

  #processesOf(containers: readonly Container[]): readonly number[] {
    const all = containerProcesses(this.#config.engine)
    return containers.flatMap(({ id }) => all.get(id) ?? []).map(({ pid }) => pid)
  }

  /** Returns the reason of a failure. */
  #order(words: readonly string[], of: readonly Container[], time: number): Promise<string | undefined> {
    const { engine } = this.#config
    const program = commandLine([engine, ...words, ...of.map(({ id }) => id)])
    const onLine = (line: string): void => void (/^[0-9a-f]{64}$/.test(line) || this.#context.log(line))
    const change = {
      verb: "stop",
      action: "stop",
      program,
      timeLimit: millis(Math.ceil(time)),
      onLine,
    } as const
    return failureOf(
      this.#context.run(change).then((status) => {
        if (status !== 0) throw new Error(`${engine} ${words[0]} has failed`)
      }),
    )
  }
}

const isEmpty = (list: readonly unknown[]): boolean => list.length === 0

export function namesOf(containers: readonly Container[]): string {
  return containers.map(({ name }) => name).join(", ")
}

/** glibc's first real-time signal. systemd in a container stops at `SIGRTMIN+3`. */
const realTimeMin = 34

function signalNumber(written: string | number): number {
  const name = String(written).toUpperCase().replace(/^SIG/, "")
  if (name.startsWith("RTMIN")) return realTimeMin + Number(name.slice("RTMIN".length))
  const signals: Readonly<Record<string, number>> = constants.signals
  return Number(name) || (signals[`SIG${name}`] ?? constants.signals.SIGTERM)
}
