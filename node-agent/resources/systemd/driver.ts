/**
 * A resource that is a systemd unit. `systemctl start` and `stop` return when their job is done, and a stop
 * cancels a running start.
 *
 * With `KillMode=process` or `none`, a unit is "inactive" while some of its processes still run. The unit
 * therefore counts as stopped only when its control group is empty too.
 *
 * systemd starts the unit, so the unit does not inherit variables. It reads them, including the epoch, from
 * the file `<runtime dir>/<service>.env` with `EnvironmentFile=`.
 */
import { execFile } from "node:child_process"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { reasonOf } from "../../../protocol/result.ts"
import { type AdjustedInstant, after } from "../../../protocol/units.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import { canRun } from "../interpreter.ts"
import { OperatedPrograms, type Programs } from "../program.ts"
import {
  type Action,
  type Check,
  type Finding,
  failed,
  neverStarted,
  type Resource,
  type ResourceContext,
} from "../resource.ts"
import type { SystemdResource as SystemdConfig } from "./description.ts"
import { countRestarts, noRestarts, type Restarts, restartsMax } from "./restarts.ts"
import { readProperties, type UnitProperties } from "./unit-properties.ts"

export const systemctl = "/usr/bin/systemctl"

/** Exit status of `systemctl stop` for a unit that systemd does not know. Such a unit does not run. */
const noUnitStatus = 5

/** Values of LoadState for units that systemd does not start. */
const unusable: readonly string[] = ["not-found", "masked", "bad-setting", "error"]

/** Time in ms between two looks at a unit that is being started. */
const changePoll = 200

/** Paths of systemd. Tests use others. */
export interface SystemdPlaces {
  readonly systemctl: string
  /** Directory where control groups are mounted. */
  readonly controlGroups: string
}

const places: SystemdPlaces = { systemctl, controlGroups: "/sys/fs/cgroup" }

export class SystemdResource implements Resource {
  readonly config: SystemdConfig
  readonly #context: ResourceContext
  readonly #places: SystemdPlaces
  readonly #program: OperatedPrograms
  /** `undefined` after a stop: a unit that a person starts then is running, however often it is restarted. */
  #restarts: Restarts | undefined = noRestarts

  constructor(config: SystemdConfig, context: ResourceContext, at = places) {
    this.config = config
    this.#context = context
    this.#places = at
    const programs: Programs = {
      line: (action) => [at.systemctl, action, "--", config.unit],
      environment: () => ({}),
      failure: (action, status) =>
        status === 0 || (action === "stop" && status === noUnitStatus)
          ? undefined
          : `systemctl: exit status ${status}`,
    }
    this.#program = new OperatedPrograms(config, programs, context)
  }

  start(epoch: string, deadline: AdjustedInstant): Action {
    const unwritten = this.#writeVariables(epoch)
    if (unwritten !== undefined) return failed(unwritten)
    this.#restarts = noRestarts
    const { outcome, failure, cancel } = this.#program.start(epoch, deadline)
    let isCancelled = false
    const surely = async (): Promise<string | undefined> => {
      const reason = await failure
      if (reason === undefined || (await outcome).kind !== "exited") return reason
      const isRunning = await this.#comesUp(() => isCancelled)
      return isRunning && !isCancelled ? undefined : reason
    }
    const cancelled = (): void => {
      isCancelled = true
      cancel()
    }
    return { failure: surely(), cancel: cancelled }
  }

  /** When systemd executes itself again, systemctl loses its connection and fails, but the start goes on. */
  async #comesUp(isCancelled: () => boolean): Promise<boolean> {
    const until = after(monotonicNow(), this.config.startTimeout)
    for (;;) {
      const { kind } = await this.monitor().finding
      if (kind !== "changing" || isCancelled() || monotonicNow() >= until) return kind === "running"
      await sleep(changePoll)
    }
  }

  /** The state of the unit tells whether the stop has succeeded, and not the status of systemctl. */
  stop(epoch: string): Action {
    this.#restarts = undefined
    const { failure, cancel } = this.#program.stop(epoch)
    const surely = async (): Promise<string | undefined> => {
      const reason = await failure
      const finding = await this.monitor().finding
      if (finding.kind === "stopped") return undefined
      return reason ?? (finding.kind === "running" ? "the unit is active again" : finding.reason)
    }
    return { failure: surely(), cancel }
  }

  monitor(epoch = neverStarted): Check {
    const { unit, monitorTimeout } = this.config
    let cancel = (): void => undefined
    const finding = new Promise<Finding>((resolve) => {
      const parameters = ["show", "--property=ActiveState,ControlGroup,Slice,NRestarts", "--", unit]
      const ended = (cause: Error | null, printed: string): void =>
        resolve(
          cause === null
            ? this.#judge(readProperties(printed), epoch)
            : { kind: "failed", reason: `monitor: ${cause.message}` },
        )
      const child = execFile(this.#places.systemctl, parameters, { timeout: monitorTimeout }, ended)
      cancel = () => child.kill("SIGKILL")
    })
    return { finding, cancel: () => cancel() }
  }

  async obstacle(): Promise<Obstacle | undefined> {
    const { unit, monitorTimeout } = this.config
    if (!canRun(this.#places.systemctl))
      return { cause: "no-program", detail: `${this.#places.systemctl} cannot be run` }
    const printed = await new Promise<string>((resolve) => {
      const parameters = ["show", "--property=LoadState", "--", unit]
      const ended = (_cause: Error | null, text: string): void => resolve(text)
      execFile(this.#places.systemctl, parameters, { timeout: monitorTimeout }, ended)
    })
    const state = readProperties(printed).get("LoadState") ?? ""
    return unusable.includes(state)
      ? { cause: "no-program", detail: `systemd cannot start ${unit}: ${state}` }
      : undefined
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
   * ActiveState of org.freedesktop.systemd1. A unit between two states counts as neither running nor stopped.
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
    // With control groups of version 1, systemd keeps those of version 2 in a subdirectory.
    const folders = [group, join("unified", group)].map((each) => join(this.#places.controlGroups, each))
    return folders.some(isPopulated)
      ? {
          kind: "failed",
          reason: `the unit is ${state}, but some of its processes still run; check its KillMode`,
        }
      : { kind: "stopped" }
  }

  close(): void {
    this.#program.close()
  }

  /** Returns the reason if the file cannot be written, otherwise `undefined`. */
  #writeVariables(epoch: string): string | undefined {
    const { environment, runtimeDirectory, service } = this.#context
    const path = join(runtimeDirectory, `${service}.env`)
    const variables = { ...environment, QUORUMBEAT_EPOCH: epoch }
    const text = Object.entries(variables).map(([name, value]) => `${name}=${quoted(value)}\n`)
    try {
      replaceFileNow(path, text.join(""), { mode: 0o644, survives: "nothing" })
      return undefined
    } catch (cause) {
      return reasonOf(cause)
    }
  }
}

/** systemd.slice(5): `a-b.slice` is inside `a.slice`. */
function sliceFolder(slice: string): string {
  const words = slice.replace(/\.slice$/, "").split("-")
  return words.map((_, index) => `${words.slice(0, index + 1).join("-")}.slice`).join("/")
}

/** cgroups(7): `populated` includes the groups inside. */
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
