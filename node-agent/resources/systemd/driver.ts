/**
 * A resource that is a systemd unit, with its members and triggers (SPEC SU). Their state decides
 * whether a start or stop has succeeded. The exit status of systemctl is 0 for a skipped start, and is not 0
 * if systemd re-executes itself during a job.
 *
 * systemd starts the unit, so the unit does not inherit variables. It reads them, including the epoch, from
 * the file `<runtime dir>/<service>.env` with `EnvironmentFile=`.
 */

import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { endings } from "../../../protocol/public-phrases.ts"
import { attempt, reasonOf } from "../../../protocol/result.ts"
import { type AdjustedInstant, after, elapsed, millis } from "../../../protocol/units.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import { removeQuietly, replaceFileNow } from "../../host/files/replace.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import { sendSignal } from "../../host/programs/processes.ts"
import { outputOf } from "../../host/programs/query.ts"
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
import { checkUnit, unmanagedMounts, withLocalData } from "./check.ts"
import { cleanupUnit, mayHaveLeftWorkload, serviceSettings } from "./cleanup.ts"
import { controlGroups, processesOf } from "./control-group.ts"
import type { SystemdResource as SystemdConfig } from "./description.ts"
import {
  findingOnOwner,
  findingOnStandby,
  isInactive,
  type Processes,
  remainsOf,
  watchedMembers,
} from "./findings.ts"
import { readGroup, type UnitGroup, unitsOf } from "./group.ts"
import { isGuardedAtBoot, revocationPath, volatile } from "./guards.ts"
import { countRestarts, noRestarts, type Restarts, restartsMax } from "./restarts.ts"
import { linesOf, listed, type Systemctl, systemctl, systemctlPath, type Unit } from "./systemctl.ts"

export const systemdDriver: Driver<SystemdConfig> = {
  create: (config, context) => new SystemdResource(config, context),
  leaveRunning: async ({ unit }) => `systemctl enable ${unit}`,
  async checkMachine(config, service, cluster) {
    const { services, clones = [] } = cluster
    if (!canRun(systemctlPath)) return { problems: [`${systemctlPath} cannot be run`], warnings: [] }
    const check = await checkUnit(
      systemctl,
      config,
      [...services, ...clones].flatMap(({ resources }) => resources),
    )
    return await withLocalData(check, config.unit, service.name, cluster)
  },
}

/** Exit status of `systemctl stop` for a unit that systemd does not know. Such a unit does not run. */
const noUnitStatus = 5

/** Values of LoadState for units that systemd does not start. */
const unusable: readonly string[] = ["not-found", "masked", "bad-setting", "error"]

/** Time in ms between two polls of a unit that is starting or stopping. */
const changePoll = 200
/** Polls fail for a moment while systemd re-executes itself. */
const unansweredMax = 5
const mountsInterval = millis(60_000)

/** Paths of systemd. Tests override them. */
export interface SystemdPlaces {
  readonly systemctl: string
  /** Directory where control groups are mounted. */
  readonly controlGroups: string
  /** Directory for temporary units. */
  readonly units?: string
}

const places: SystemdPlaces = { systemctl: systemctlPath, controlGroups }

export class SystemdResource implements Resource {
  readonly config: SystemdConfig
  readonly reportsTransitions = true
  readonly #context: DriverContext
  readonly #places: SystemdPlaces
  readonly #revocation: string
  /** Lists the units whose start left a daemon, also for the next control process. */
  readonly #daemons: string
  /** The invocation IDs for `areOutside`, and their file for the next control process. */
  #outside: readonly string[]
  readonly #outsidePath: string
  #mounts: { readonly unmanaged: readonly string[]; readonly until: AdjustedInstant } | undefined
  /** `undefined` after a stop: a unit that is then started by hand is running, however often it restarts. */
  #restarts: Restarts | undefined = noRestarts
  /** Whether a start has preceded this stop, and its failed units have not been examined yet. */
  #wasStarted = false
  /** As systemd last showed it. */
  #group: UnitGroup | undefined
  /** The condition for which systemd skipped the last start, as long as it fails. */
  #unmet: string | undefined
  readonly #processes: Processes = {
    exist: (unit) => processesOf(unit, this.#places.controlGroups).length > 0,
    areExpected: ({ Id }) => wordsIn(this.#daemons).includes(Id),
    areOutside: ({ InvocationID }) => this.#outside.includes(InvocationID),
  }

  constructor(config: SystemdConfig, context: DriverContext, at = places) {
    this.config = config
    this.#context = context
    this.#places = at
    this.#revocation = revocationPath(context.runtimeDirectory, context.service, config.name)
    this.#daemons = join(context.runtimeDirectory, `${context.service}~${config.name}.daemons`)
    this.#outsidePath = join(context.runtimeDirectory, `${context.service}~${config.name}.invocations`)
    this.#outside = wordsIn(this.#outsidePath)
  }

  async start(right: Right, signal: AbortSignal): Promise<void> {
    const deadline = after(monotonicNow(), this.config.startTimeout)
    this.#writeVariables(right.epoch)
    this.#restarts = noRestarts
    this.#unmet = undefined
    // This also resets the start limit. It fails for a unit that is not loaded, which has nothing to reset.
    await failureOf(this.#systemctl(signal)("reset-failed", "--", ...this.#names))
    for (const path of [this.#revocation, this.#daemons]) removeQuietly(path)
    // The unit may rely on an enabled socket, which its guard or the last stop has kept inactive.
    const enabled = this.#group?.triggers.filter(({ UnitFileState }) => UnitFileState === "enabled") ?? []
    const job = this.#job("start", right.epoch, ["--", ...enabled.map(({ Id }) => Id), this.config.unit])
    const status = await this.#context.run({ ...job, action: "start", right, signal })
    const finding = await settled(
      () => this.#read(signal).then((group) => this.#judge(group)),
      deadline,
      signal,
    )
    if (finding.kind === "running") return this.#noteDaemons()
    const main = this.#group?.main
    if (main?.ActiveState === "failed" && main.Result !== "")
      throw new Error(`${endings.unitFailed} with result ${main.Result}`)
    // systemd starts the members of a unit that it skips.
    if (main?.ActiveState === "inactive" && !signal.aborted) this.#unmet = await this.#unmetCondition()
    if (finding.kind !== "stopped") throw new Error(this.#unmet ?? finding.reason)
    const reason = status === 0 ? endings.unitSkipped : `systemctl: ${endings.exited(status)}`
    throw new Error(this.#unmet ?? reason)
  }

  async stop(epoch: string): Promise<void> {
    const deadline = after(monotonicNow(), this.config.stopTimeout)
    this.#restarts = undefined
    this.#wasStarted ||= !existsSync(this.#revocation)
    this.#closeGuard()
    // An operator may have restarted it since the last check.
    if (this.#outside.length > 0) await failureOf(this.#read())
    const stopped = new Set<string>()
    let reason: string | undefined
    const remains = async (): Promise<Finding> => remainsOf(await this.#read(), this.#processes)
    let finding: Finding
    // The group may have grown since the last check.
    do {
      // systemctl waits only for the units that it names.
      const names = new Set([...this.#names, ...listed(this.#units, "ConsistsOf")])
      for (const name of names) stopped.add(name)
      const job = this.#job("stop", epoch, ["--job-mode=replace-irreversibly", "--", ...names])
      reason = await this.#context
        .run({ ...job, action: "stop" })
        .then(
          (status) =>
            status === 0 || status === noUnitStatus ? undefined : `systemctl: ${endings.exited(status)}`,
          reasonOf,
        )
      finding = await settled(remains, deadline)
      if (await this.#cleanUp(epoch, deadline)) finding = await settled(remains, deadline)
      if (finding.kind === "stopped") return
    } while (this.#names.some((name) => !stopped.has(name)) && monotonicNow() < deadline)
    await this.#endProcesses(deadline)
    finding = await remains().catch(failedCheck)
    if ("reason" in finding) throw new Error(reason ?? finding.reason)
  }

  async monitor(_epoch = neverStarted, signal?: AbortSignal): Promise<Finding> {
    const group = await this.#read(signal)
    if (this.#unmet !== undefined) this.#unmet = await this.#unmetCondition()
    const isStandby = this.#context.clone === undefined && this.#context.isActivated?.() === false
    // After a boot, the activation alone would open the guard, before earlier resources have started.
    if (isStandby && !existsSync(this.#revocation)) this.#closeGuard()
    if (!isStandby && this.#context.clone === undefined) await failureOf(this.#findMounts(group, signal))
    return isStandby ? findingOnStandby(group, this.#processes) : this.#judge(group)
  }

  async obstacle(): Promise<Obstacle | undefined> {
    // If systemd does not answer, the check of the resource reports that.
    if (canRun(this.#places.systemctl)) await failureOf(this.#read())
    if (this.#unmet !== undefined) this.#unmet = await this.#unmetCondition()
    return await this.precheck()
  }

  async precheck(): Promise<Obstacle | undefined> {
    if (!canRun(this.#places.systemctl))
      return { cause: "no-program", detail: `${this.#places.systemctl} cannot be run` }
    const why = unusable.find((state) => state === this.#group?.main.LoadState) ?? this.#unmet
    return why === undefined
      ? undefined
      : { cause: "no-program", detail: `systemd cannot start ${this.config.unit}: ${why}` }
  }

  remark(): string | undefined {
    const main = this.#group?.main
    if (main?.UnitFileState !== "enabled" || isGuardedAtBoot(main)) return undefined
    return `${main.Id} is enabled, and would start at boot`
  }

  impairment(): Obstacle | undefined {
    const mounts = this.#mounts?.unmanaged.join(", ")
    return mounts ? { cause: "unmanaged-mount", detail: `a move would leave ${mounts} mounted` } : undefined
  }

  async #findMounts(group: UnitGroup, signal?: AbortSignal): Promise<void> {
    if (this.#mounts !== undefined && monotonicNow() < this.#mounts.until) return
    const unmanaged = await unmanagedMounts(this.#systemctl(signal), group, this.#resources)
    this.#mounts = { unmanaged, until: after(monotonicNow(), mountsInterval) }
  }

  #closeGuard(): void {
    this.#tryWrite(this.#revocation, "", "the unit can be started while its service starts or stops")
  }

  #tryWrite(path: string, text: string, otherwise: string): void {
    const reason = attempt(() => writeFileSync(path, text))
    if (reason !== undefined) this.#context.log(`${otherwise}: ${reason}`)
  }

  get #resources(): readonly ResourceConfig[] {
    return [...(this.#context.serviceResources ?? []), ...(this.#context.nodeResources?.() ?? [])]
  }

  get #units(): readonly Unit[] {
    return this.#group === undefined ? [] : unitsOf(this.#group)
  }

  get #names(): readonly string[] {
    return this.#group === undefined ? [this.config.unit] : this.#units.map(({ Id }) => Id)
  }

  #job(verb: "start" | "stop", epoch: string, words: readonly string[]): Question {
    const program = [this.#places.systemctl, verb, ...words]
    return {
      verb,
      program,
      environment: { QUORUMBEAT_EPOCH: epoch },
      timeLimit: this.config[`${verb}Timeout`],
    }
  }

  /** Its calls share one monitor timeout. */
  #systemctl(signal?: AbortSignal): Systemctl {
    const since = monotonicNow()
    return async (...words) => {
      const timeLimit = millis(
        Math.max(1, Math.ceil(this.config.monitorTimeout - elapsed(since, monotonicNow()))),
      )
      const program = [this.#places.systemctl, ...words]
      return outputOf(await this.#context.ask({ verb: "monitor", program, timeLimit, signal }))
    }
  }

  async #read(signal?: AbortSignal): Promise<UnitGroup> {
    this.#group = await readGroup(this.#systemctl(signal), this.config.unit, this.#resources).catch(
      failedIn("monitor"),
    )
    this.#noteOutside()
    return this.#group
  }

  #noteOutside(): void {
    const { exist, areExpected, areOutside } = this.#processes
    const runs = this.#units
      .filter(
        (unit) => areOutside(unit) || (unit.SubState === "exited" && !exist(unit) && !areExpected(unit)),
      )
      .flatMap(({ InvocationID }) => InvocationID || [])
    this.#setOutside(runs)
  }

  /** Returns whether a failed unit may have left a workload. It stays failed unless its ExecStop succeeds. */
  async #cleanUp(epoch: string, deadline: AdjustedInstant): Promise<boolean> {
    const { areOutside, areExpected } = this.#processes
    let isFound = false
    for (const unit of this.#units.filter(({ ActiveState }) => ActiveState === "failed")) {
      if (!areOutside(unit) && (!this.#wasStarted || areExpected(unit))) continue
      const settings = serviceSettings(await linesOf(this.#systemctl(), unit.Id))
      if (!areOutside(unit) && !mayHaveLeftWorkload(unit, settings)) continue
      isFound = true
      this.#setOutside([...new Set([...this.#outside, unit.InvocationID])])
      const reason = await failureOf(this.#runExecStop(unit, settings, epoch, deadline))
      if (reason !== undefined) this.#context.log(`cannot run the ExecStop of ${unit.Id}: ${reason}`)
    }
    this.#wasStarted &&= !this.#units.every(isInactive)
    return isFound
  }

  async #runExecStop(
    { Id }: Unit,
    settings: readonly string[],
    epoch: string,
    deadline: AdjustedInstant,
  ): Promise<void> {
    const timeLimit = millis(Math.floor(elapsed(monotonicNow(), deadline)))
    const copy = cleanupUnit(Id, settings, timeLimit)
    if (copy === undefined || timeLimit <= 0) return
    const path = join(this.#places.units ?? volatile, copy.name)
    // The settings may include secrets.
    writeFileSync(path, copy.text, { mode: 0o600 })
    const job = { ...this.#job("start", epoch, ["--", copy.name]), verb: "stop", timeLimit }
    const status = await this.#context.run({ ...job, action: "stop" }).finally(() => removeQuietly(path))
    if (status === 0) await this.#systemctl()("reset-failed", "--", Id)
  }

  #setOutside(runs: readonly string[]): void {
    if (runs.join() === this.#outside.join()) return
    this.#outside = runs
    this.#tryWrite(this.#outsidePath, runs.join("\n"), "a restart of the agent would hide a failed stop")
  }

  #judge(group: UnitGroup): Finding {
    const finding = findingOnOwner(group, this.#processes)
    const isUp = finding.kind === "running" || finding.kind === "changing"
    if (!isUp || this.#restarts === undefined || this.#context.clone !== undefined) return finding
    const count = Math.max(
      ...[group.main, ...watchedMembers(group)].map(({ NRestarts }) => Number(NRestarts)),
    )
    this.#restarts = countRestarts(this.#restarts, count, monotonicNow())
    const { inARow } = this.#restarts
    return inARow < restartsMax
      ? finding
      : { kind: "failed", reason: `monitor: systemd had to restart the unit ${inARow} times in a row` }
  }

  /** With the excluded types, the process may be a job that has not finished yet. */
  #noteDaemons(): void {
    const daemons = this.#units
      .filter(({ RemainAfterExit, Type }) => RemainAfterExit === "yes" && !/^(simple|exec|idle)$/.test(Type))
      .filter(this.#processes.exist)
    if (daemons.length > 0) writeFileSync(this.#daemons, daemons.map(({ Id }) => Id).join("\n"))
  }

  /** Ends what `KillMode=process` or `none` has left. SIGKILL follows after half of the remaining time. */
  async #endProcesses(deadline: AdjustedInstant): Promise<void> {
    const units = this.#units
    if (!units.every(isInactive)) return
    const left = (of: readonly Unit[]): readonly number[] =>
      of.flatMap((unit) => processesOf(unit, this.#places.controlGroups)).filter((pid) => pid > 1)
    const killAt = after(monotonicNow(), millis(Math.max(0, elapsed(monotonicNow(), deadline)) / 2))
    const pids = left(units)
    if (pids.length > 0) this.#context.log(`ending the processes that the unit has left: ${pids.join(", ")}`)
    for (const pid of pids) sendSignal(pid, "SIGTERM")
    while (left(units).length > 0 && monotonicNow() < deadline) {
      if (monotonicNow() >= killAt)
        for (const pid of left(units.filter(({ SendSIGKILL }) => SendSIGKILL !== "no")))
          sendSignal(pid, "SIGKILL")
      await sleep(changePoll)
    }
  }

  /**
   * systemd forgets why it skipped a unit, and tests conditions only at a start. Left out are those that
   * cannot be tested alone: with specifiers, alternatives, or the agent's own files.
   */
  async #unmetCondition(): Promise<string | undefined> {
    const conditions = (await linesOf(this.#systemctl(), this.config.unit)).filter(
      (line) => /^(Condition|Assert)\w+=[^%|]*$/.test(line) && !line.includes(this.#context.runtimeDirectory),
    )
    if (conditions.length === 0) return undefined
    const program = [join(dirname(this.#places.systemctl), "systemd-analyze"), "condition", ...conditions]
    const question = { verb: "monitor", program, timeLimit: this.config.monitorTimeout }
    const answer = await this.#context.ask(question).catch(() => undefined)
    return answer?.stderr.match(/(Condition|Assert)\w+=.* failed/)?.[0]
  }

  #writeVariables(epoch: string): void {
    const { environment, runtimeDirectory, service } = this.#context
    const path = join(runtimeDirectory, `${service}.env`)
    const variables = { ...environment, QUORUMBEAT_EPOCH: epoch }
    const text = Object.entries(variables).map(([name, value]) => `${name}=${quoted(value)}\n`)
    replaceFileNow(path, text.join(""), { mode: 0o644, survives: "nothing" })
  }
}

function wordsIn(path: string): readonly string[] {
  return (existsSync(path) && readFileSync(path, "utf8").match(/\S+/g)) || []
}

/** Repeats a check while systemd is at work or does not answer. */
async function settled(
  check: () => Promise<Finding>,
  deadline: AdjustedInstant,
  signal?: AbortSignal,
): Promise<Finding> {
  for (let unanswered = 0; ; await sleep(changePoll)) {
    const finding = await check().catch((cause): Finding => {
      unanswered += 1
      return { kind: unanswered < unansweredMax ? "changing" : "failed", reason: reasonOf(cause) }
    })
    if (finding.kind !== "changing" || signal?.aborted || monotonicNow() >= deadline) return finding
  }
}

/** systemd.exec(5), EnvironmentFile: a backslash escapes these characters inside double quotes. */
function quoted(value: string): string {
  return `"${value.replace(/["\\`$]/g, "\\$&")}"`
}
