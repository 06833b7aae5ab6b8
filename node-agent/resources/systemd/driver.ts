/**
 * A resource that is a systemd unit. `systemctl start` and `stop` return when their job is done, and a stop
 * cancels a running start.
 *
 * With `KillMode=process` or `none`, a unit is "inactive" while some of its processes still run. The unit is
 * therefore treated as stopped only when its control group is empty too.
 *
 * systemd starts the unit, so the unit does not inherit variables. It reads them, including the epoch, from
 * the file `<runtime dir>/<service>.env` with `EnvironmentFile=`.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { after, millis } from "../../../protocol/units.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import { ask, outputOf } from "../../host/programs/query.ts"
import type { DriverContext, Question, Right } from "../context.ts"
import { canRun } from "../interpreter.ts"
import {
  type Driver,
  type Finding,
  failedCheck,
  failedIn,
  failureOf,
  neverStarted,
  type Resource,
} from "../resource.ts"
import type { SystemdResource as SystemdConfig } from "./description.ts"
import { countRestarts, noRestarts, type Restarts, restartsMax } from "./restarts.ts"
import {
  checkedOfStarters,
  checkedProperties,
  checkUnit,
  readProperties,
  startersOf,
  type UnitProperties,
} from "./unit-properties.ts"

const systemctl = "/usr/bin/systemctl"

export const systemdDriver: Driver<SystemdConfig> = {
  create: (config, context) => new SystemdResource(config, context),
  async checkMachine(config) {
    if (!canRun(systemctl)) return { problems: [`${systemctl} cannot be run`], warnings: [] }
    const properties = readProperties(await show(checkedProperties, [config.unit]))
    const starters = startersOf(properties)
    // `systemctl show` without a unit would describe systemd itself.
    const shown = starters.length === 0 ? "" : await show(checkedOfStarters, starters)
    return checkUnit(config, properties, shown.split("\n\n").map(readProperties))
  },
}

/** systemd no longer starts the unit at boot. A running unit keeps running. */
export async function disableUnit(unit: string): Promise<void> {
  outputOf(await ask({ program: [systemctl, "disable", "--", unit], timeLimit: millis(12_000) }))
}

/** An empty line separates the units. Returns an empty text if systemd does not answer. */
function show(properties: readonly string[], units: readonly string[]): Promise<string> {
  const program = [systemctl, "show", `--property=${properties.join(",")}`, "--", ...units]
  return ask({ program, timeLimit: millis(10_000) })
    .then(outputOf)
    .catch(() => "")
}

/** Exit status of `systemctl stop` for a unit that systemd does not know. Such a unit does not run. */
const noUnitStatus = 5

/** Values of LoadState for units that systemd does not start. */
const unusable: readonly string[] = ["not-found", "masked", "bad-setting", "error"]

/** Time in ms between two polls of a unit that is starting. */
const changePoll = 200

/** Paths of systemd. Tests override them. */
export interface SystemdPlaces {
  readonly systemctl: string
  /** Directory where control groups are mounted. */
  readonly controlGroups: string
}

const places: SystemdPlaces = { systemctl, controlGroups: "/sys/fs/cgroup" }

export class SystemdResource implements Resource {
  readonly config: SystemdConfig
  readonly #context: DriverContext
  readonly #places: SystemdPlaces
  /** `undefined` after a stop: a unit that is then started by hand is running, however often it restarts. */
  #restarts: Restarts | undefined = noRestarts
  /** As systemd last showed it. */
  #loadState = ""

  constructor(config: SystemdConfig, context: DriverContext, at = places) {
    this.config = config
    this.#context = context
    this.#places = at
  }

  async start(right: Right, signal: AbortSignal): Promise<void> {
    this.#writeVariables(right.epoch)
    this.#restarts = noRestarts
    const status = await this.#context.run({
      ...this.#job("start", right.epoch),
      action: "start",
      right,
      signal,
    })
    if (status !== 0 && !(await this.#comesUp(signal))) throw new Error(`systemctl: exit status ${status}`)
  }

  /** When systemd re-executes itself, systemctl loses its connection and fails, but the start continues. */
  async #comesUp(signal: AbortSignal): Promise<boolean> {
    const until = after(monotonicNow(), this.config.startTimeout)
    for (;;) {
      const { kind } = await this.monitor().catch(failedCheck)
      if (signal.aborted) return false
      if (kind !== "changing" || monotonicNow() >= until) return kind === "running"
      await sleep(changePoll)
    }
  }

  /** The unit's state decides whether the stop succeeded, not the exit status of systemctl. */
  async stop(epoch: string): Promise<void> {
    this.#restarts = undefined
    const stopped = this.#context.run({ ...this.#job("stop", epoch), action: "stop" }).then((status) => {
      if (status !== 0 && status !== noUnitStatus) throw new Error(`systemctl: exit status ${status}`)
    })
    const reason = await failureOf(stopped)
    const finding = await this.monitor().catch(failedCheck)
    if (finding.kind === "stopped") return
    throw new Error(reason ?? (finding.kind === "running" ? "the unit is active again" : finding.reason))
  }

  async monitor(epoch = neverStarted, signal?: AbortSignal): Promise<Finding> {
    const shown = this.#show("ActiveState,ControlGroup,Slice,NRestarts,LoadState", signal)
    return this.#judge(await shown.catch(failedIn("monitor")), epoch)
  }

  async obstacle(): Promise<Obstacle | undefined> {
    this.#loadState = ""
    // If systemd does not answer, the check of the resource reports that.
    if (canRun(this.#places.systemctl)) await this.#show("LoadState").catch(() => undefined)
    return await this.precheck()
  }

  async precheck(): Promise<Obstacle | undefined> {
    if (!canRun(this.#places.systemctl))
      return { cause: "no-program", detail: `${this.#places.systemctl} cannot be run` }
    const state = this.#loadState
    return unusable.includes(state)
      ? { cause: "no-program", detail: `systemd cannot start ${this.config.unit}: ${state}` }
      : undefined
  }

  #job(verb: "start" | "stop", epoch: string): Question {
    const program = [this.#places.systemctl, verb, "--", this.config.unit]
    return {
      verb,
      program,
      environment: { QUORUMBEAT_EPOCH: epoch },
      timeLimit: this.config[`${verb}Timeout`],
    }
  }

  async #show(properties: string, signal?: AbortSignal): Promise<UnitProperties> {
    const { unit, monitorTimeout: timeLimit } = this.config
    const program = [this.#places.systemctl, "show", `--property=${properties}`, "--", unit]
    const answer = await this.#context.ask({ verb: "monitor", program, timeLimit, signal })
    const shown = readProperties(outputOf(answer))
    this.#loadState = shown.get("LoadState") ?? ""
    return shown
  }

  #judge(properties: UnitProperties, epoch: string): Finding {
    const finding = this.#findingOf(properties)
    const isUp = finding.kind === "running" || finding.kind === "changing"
    if (!isUp || this.#restarts === undefined || epoch === neverStarted) return finding
    const count = Number(properties.get("NRestarts") ?? 0)
    this.#restarts = countRestarts(this.#restarts, count, monotonicNow())
    const { inARow } = this.#restarts
    return inARow < restartsMax
      ? finding
      : { kind: "failed", reason: `monitor: systemd had to restart the unit ${inARow} times in a row` }
  }

  /**
   * Maps ActiveState of org.freedesktop.systemd1. A unit in transition is neither running nor stopped.
   */
  #findingOf(properties: UnitProperties): Finding {
    const state = properties.get("ActiveState") ?? ""
    if (state === "active" || state === "reloading" || state === "refreshing") return { kind: "running" }
    if (state === "activating" || state === "deactivating")
      return { kind: "changing", reason: `monitor: the unit is ${state}` }
    if (state !== "inactive" && state !== "failed")
      return { kind: "failed", reason: `monitor: the unit is ${state}` }
    const named = properties.get("ControlGroup") ?? ""
    // systemd may have forgotten a unit whose control group still exists.
    const group = named === "" ? join(sliceFolder(properties.get("Slice") ?? ""), this.config.unit) : named
    // With cgroup v1, systemd mounts the v2 hierarchy in a subdirectory.
    const folders = [group, join("unified", group)].map((each) => join(this.#places.controlGroups, each))
    return folders.some(isPopulated)
      ? {
          kind: "failed",
          reason: `the unit is ${state}, but some of its processes still run; check its KillMode`,
        }
      : { kind: "stopped" }
  }

  #writeVariables(epoch: string): void {
    const { environment, runtimeDirectory, service } = this.#context
    const path = join(runtimeDirectory, `${service}.env`)
    const variables = { ...environment, QUORUMBEAT_EPOCH: epoch }
    const text = Object.entries(variables).map(([name, value]) => `${name}=${quoted(value)}\n`)
    replaceFileNow(path, text.join(""), { mode: 0o644, survives: "nothing" })
  }
}

/** systemd.slice(5): `a-b.slice` is inside `a.slice`. */
function sliceFolder(slice: string): string {
  const words = slice.replace(/\.slice$/, "").split("-")
  return words.map((_, index) => `${words.slice(0, index + 1).join("-")}.slice`).join("/")
}

/** cgroups(7): `populated` includes child groups. */
function isPopulated(folder: string): boolean {
  try {
    return /^populated 1$/m.test(readFileSync(join(folder, "cgroup.events"), "utf8"))
  } catch {
    // The group does not exist, so it has no processes.
    return false
  }
}

/** systemd.exec(5), EnvironmentFile: a backslash escapes these characters inside double quotes. */
function quoted(value: string): string {
  return `"${value.replace(/["\\`$]/g, "\\$&")}"`
}
