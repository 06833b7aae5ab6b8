/**
 * A resource that is a Compose stack (SPEC CT). Each start creates the containers without a restart policy,
 * and each stop removes them, so the engine has nothing that it could start by itself.
 */
import { existsSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { endings } from "../../../protocol/public-phrases.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { type Millis, millis } from "../../../protocol/units.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import type { DriverContext, Right } from "../context.ts"
import { type Driver, type Finding, failedIn, failureOf, type Resource } from "../resource.ts"
import { checkStack, hasDrifted, startProblems } from "./check.ts"
import { Containers, namesOf } from "./containers.ts"
import type { ComposeResource as ComposeConfig } from "./description.ts"
import { type Container, commandLine, Engine, isInstalled } from "./engine.ts"
import { Health } from "./health.ts"
import { inputsOf } from "./inputs.ts"
import { readStack } from "./reading.ts"
import { serviceRecordOf, serviceRecords } from "./record.ts"
import type { Stack } from "./stack.ts"
import { toolWords, upCommand } from "./tool.ts"

export const composeDriver: Driver<ComposeConfig> = {
  create: (config, context) => new ComposeResource(config, context),
  checkMachine: checkStack,
  leaveRunning: async (config) => upCommand(config),
}

/** In ms: how long no container may exit before a start has succeeded. */
const settleTime = 2_000
/** During a start, so often a container is started again if the file gives it a restart policy. */
const restartsMax = 5
/** In ms: how often the files and images are checked. */
const reviewInterval = 300_000
/** In ms. */
const obstacleTime = 5_000

class ComposeResource implements Resource {
  config: ComposeConfig
  readonly reportsTransitions = true
  readonly #context: DriverContext
  readonly #containers: Containers
  readonly #health: Health
  readonly #closed = new AbortController()
  /** The last finding that the engine has confirmed, and the containers that ran then. */
  #last: { readonly running: string; readonly finding: Finding } | undefined
  /** What the last review has found. */
  #problem: string | undefined
  #digest: string | undefined
  /** A `performance.now()`. */
  #reviewAt = 0

  constructor(config: ComposeConfig, context: DriverContext) {
    this.config = config
    this.#context = context
    this.#containers = new Containers(config, context)
    const engine = new Engine(config.engine, config.monitorTimeout, this.#closed.signal)
    this.#health = new Health(() => engine.containers(config.project))
  }

  async start(right: Right, signal: AbortSignal): Promise<void> {
    const { engine, file, project, startTimeout, stopTimeout } = this.config
    const deadline = performance.now() + startTimeout
    const left = (): Millis => millis(Math.max(1, Math.floor(deadline - performance.now())))
    const run = (words: readonly string[], directory?: string): Promise<string | undefined> =>
      this.#run(commandLine(words, directory), { right, signal, timeLimit: left() })
    const containers = this.#containers
    if (containers.record.phase === "started" && (await this.monitor("", signal)).kind === "running") return
    const reading = await readStack(new Engine(engine, left(), signal), file, project)
    const { tool, stack } = reading
    this.#problem = startProblems(reading, engine, this.#context.isGated === true)[0]
    this.#reviewAt = Math.min(this.#reviewAt, performance.now() + reviewInterval / 10)
    if (this.#problem !== undefined) throw new Error(this.#problem)
    this.#last = undefined
    // These may have a restart policy, or the directories that were there before the mirror.
    if ((await containers.list(left(), signal)).length > 0) await containers.end(stopTimeout)
    const up = [...toolWords(tool, project, this.#writeOverride(stack)), "up", "--no-build"]
    const complaint = await run([...up, "--no-start"], tool.directory)
    refuseCreated(stack, await containers.list(left(), signal), complaint)
    containers.note({ phase: "starting", services: serviceRecords(stack) })
    await run([...up, "--no-recreate", "-d"], tool.directory)
    for (let restarts = 0; ; restarts += 1) {
      await sleep(settleTime * (1 + restarts), undefined, { signal })
      await containers.listSettled(left(), signal)
      const failed = this.#failedBeside(containers.running().own)
      const mayRestart = ({ service }: Container): boolean =>
        stack.services.some(({ name, restart }) => name === service && restart !== "no")
      if (failed.length === 0) break
      if (restarts === restartsMax || !failed.every(mayRestart)) throw new Error(await this.#explain(failed))
      this.#context.log(`starting ${namesOf(failed)} again`)
      await run([engine, "start", ...failed.map(({ id }) => id)])
    }
    if (containers.running().own.length === 0) throw new Error("all its containers have exited")
    containers.note({ phase: "started" })
    this.#last = undefined
    this.#reviewAt = 0
  }

  async stop(): Promise<void> {
    this.#last = undefined
    this.#health.see({ own: [], paused: [] })
    await this.#containers.end(this.config.stopTimeout)
  }

  async monitor(_epoch: string, signal?: AbortSignal): Promise<Finding> {
    if (performance.now() >= this.#reviewAt) {
      // A container that was created but not started changes nothing in the kernel.
      this.#last = undefined
      void this.#review()
    }
    const containers = this.#containers
    const idsOf = (all: readonly Container[]): string => all.map(({ id }) => id).join()
    const { own, paused, unknown } = containers.running()
    this.#health.see({ own, paused })
    const isUnchanged = this.#last?.running === idsOf(own)
    if (this.#last !== undefined && isUnchanged && unknown.length === 0) return this.#last.finding
    const timeLimit = millis(Math.ceil(this.config.monitorTimeout / 2))
    // The engine may be down while its containers keep running. Its last answer then holds.
    const silence = await failureOf(containers.listSettled(timeLimit, signal))
    if (silence !== undefined && unknown.length > 0 && own.length === 0) failedIn("monitor")(silence)
    const now = containers.running().own
    const finding = this.#judge(now, silence)
    const isSettled = finding.kind === "running" || finding.kind === "stopped"
    this.#last = isSettled ? { running: idsOf(now), finding } : undefined
    return finding
  }

  #judge(own: readonly Container[], silence: string | undefined): Finding {
    const { phase, services, containers: all } = this.#containers.record
    if (phase !== "started") {
      if (own.length > 0) return { kind: "running" }
      const armed = all.filter(({ hasRestartPolicy }) => hasRestartPolicy && silence === undefined)
      return armed.length === 0
        ? { kind: "stopped" }
        : { kind: "failed", reason: `monitor: the engine may start ${namesOf(armed)} by itself` }
    }
    const [failed] = this.#failedBeside(own)
    if (failed !== undefined && (own.length > 0 || failed.exitCode !== 0))
      return { kind: "failed", reason: `monitor: ${endOf(failed)}` }
    if (own.length === 0) return { kind: "stopped" }
    const gone = Object.keys(services).find(
      (name) => services[name]?.isLasting && !own.some(({ service }) => service === name),
    )
    return gone === undefined
      ? { kind: "running" }
      : { kind: "failed", reason: `monitor: ${gone} has no container` }
  }

  /** Those that have no process, except jobs that the engine has seen succeed. */
  #failedBeside(own: readonly Container[]): readonly Container[] {
    const all = this.#containers.record.containers
    const isDone = (each: Container): boolean =>
      !serviceRecordOf(each, this.#containers.record).isLasting &&
      each.exitCode === 0 &&
      ["exited", "stopped"].includes(each.status)
    return all.filter((each) => !each.isOneOff && !own.some(({ id }) => id === each.id) && !isDone(each))
  }

  /** The stop that follows removes the containers, and their logs with them. */
  async #explain(failed: readonly Container[]): Promise<string> {
    const { engine, monitorTimeout } = this.config
    for (const { id, name } of failed) {
      const asked = new Engine(engine, monitorTimeout).ask([engine, "logs", "--tail", "10", id])
      const { stdout = "", stderr = "" } = (await asked.catch(() => undefined)) ?? {}
      for (const line of `${stdout}${stderr}`.match(/.+/g) ?? []) this.#context.log(`${name}: ${line}`)
    }
    return failed.map(endOf).join("; ")
  }

  async obstacle(): Promise<Obstacle | undefined> {
    // A failed start waits for this answer before it is undone, and the engine may hang.
    if (this.#problem === undefined || performance.now() >= this.#reviewAt)
      await Promise.race([this.#review(), sleep(obstacleTime, undefined, { ref: false })])
    return await this.precheck()
  }

  async precheck(): Promise<Obstacle | undefined> {
    const { engine, file } = this.config
    const missing = existsSync(file) ? this.#problem : `${file} does not exist`
    const detail = isInstalled(engine) ? missing : `${engine} is not installed`
    return detail === undefined ? undefined : { cause: "no-program", detail }
  }

  remark(): string | undefined {
    if (this.#problem !== undefined) return `its next start would fail: ${this.#problem}`
    return hasDrifted(this.config, this.#digest)
  }

  impairment(): Obstacle | undefined {
    const { problem } = this.#health
    if (problem !== undefined) return { cause: "unhealthy-container", detail: problem }
    const detail = this.remark()
    return detail === undefined ? undefined : { cause: "invalid-settings", detail }
  }

  configure(config: ResourceConfig): void {
    const { digest } = config as ComposeConfig
    if (digest === this.config.digest) return
    this.config = { ...this.config, digest }
    this.#digest = undefined
    this.#reviewAt = 0
  }

  close(): void {
    this.#closed.abort()
  }

  async #review(): Promise<void> {
    const { engine, file, project } = this.config
    this.#reviewAt = performance.now() + reviewInterval
    try {
      const reading = await readStack(
        new Engine(engine, this.config.startTimeout, this.#closed.signal),
        file,
        project,
      )
      this.#problem = startProblems(reading, engine, this.#context.isGated === true)[0]
      this.#digest = (await inputsOf(reading, this.#context.serviceResources ?? [])).digest
    } catch (cause) {
      this.#problem = reasonOf(cause)
    }
    // An operator who repairs it should soon see the result.
    if (this.remark() !== undefined) this.#reviewAt = performance.now() + reviewInterval / 10
  }

  /** JSON is YAML. A start must not pull, because the node would then run another image than its peer. */
  #writeOverride({ services }: Stack): string {
    const path = join(
      this.#context.runtimeDirectory,
      `${this.#context.service}~${this.config.name}.override.json`,
    )
    const overrides = services.map(({ name, keys }) => {
      const deploy = keys.deploy?.restart_policy ? { restart_policy: { condition: "none" } } : undefined
      const pull_policy = keys.pull_policy === undefined ? undefined : "never"
      // podman-compose merges only values of the same type, and YAML 1.1 reads a bare `no` as false.
      return [name, { restart: keys.restart === false ? undefined : "no", deploy, pull_policy }]
    })
    writeFileSync(path, JSON.stringify({ services: Object.fromEntries(overrides) }))
    return path
  }

  /** Returns its last error. Only errors are logged, because podman-compose prints the file's secrets. */
  async #run(
    program: readonly string[],
    limits: { readonly right: Right; readonly signal: AbortSignal; readonly timeLimit: Millis },
  ): Promise<string | undefined> {
    let reason: string | undefined
    const onLine = (line: string): void => {
      if (!errorLine.test(line) || line.includes("is already in use")) return
      reason = line.trim()
      this.#context.log(reason)
    }
    const status = await this.#context.run({ ...limits, verb: "start", action: "start", program, onLine })
    if (status !== 0) throw new Error(reason ?? `Compose: ${endings.exited(status)}`)
    return reason
  }
}

const errorLine = /^(\w*error|dependency failed|service ".*" didn't|container .* is unhealthy)/i

/** podman-compose exits with 0 even if it could not create a container. */
function refuseCreated(
  { services }: Stack,
  created: readonly Container[],
  complaint = "it gave no reason",
): void {
  const missing = services.find(
    ({ name, isOptional }) => !isOptional && !created.some(({ service }) => service === name),
  )
  if (missing !== undefined)
    throw new Error(`Compose has created no container for ${missing.name}: ${complaint}`)
  const armed = created.filter(({ hasRestartPolicy }) => hasRestartPolicy)
  if (armed.length > 0) throw new Error(`Compose has kept the restart policy of ${namesOf(armed)}`)
}

function endOf({ name, status, exitCode }: Container): string {
  if (status === "running") return `the container ${name} has no process in its control group`
  if (["exited", "stopped"].includes(status))
    return `the container ${name} has exited with status ${exitCode}`
  return `the container ${name} has not started`
}
