/**
 * Runs the health checks of this node, and reports their results to the core (SPEC CK2).
 *
 * Each run is an operation, so the next control process finds and kills one that hangs. The records have
 * their own directory, because no service has to wait for that.
 */

import { randomUUID } from "node:crypto"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { isSameData } from "../../../protocol/canonical.ts"
import type { CheckConfig, ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { endings } from "../../../protocol/public-phrases.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { elapsed, millis } from "../../../protocol/units.ts"
import { checksOn, noRuns, withRun } from "../../core/service/checks/runs.ts"
import { removeQuietly } from "../../host/files/replace.ts"
import { monotonicNow, wallNow } from "../../host/kernel/clock.ts"
import { bootId } from "../../host/kernel/machine-identity.ts"
import { BackgroundGroups } from "../../host/programs/background.ts"
import { endLeftovers, endLeftoversOf } from "../../host/programs/leftovers.ts"
import { runOperation } from "../../host/programs/operation.ts"
import { statusOf } from "../../host/programs/outcome.ts"
import { OutputFile, outputPath } from "../../host/programs/output-file.ts"
import { missingProgram } from "../../resources/program.ts"
import type { RunnersOptions } from "../services/runners.ts"
import { builtInFailure, programOf } from "./built-in.ts"
import { type Account, accountOf } from "./command.ts"
import { derivedRun, type Standing } from "./derived.ts"
import { KeepalivedStandIn } from "./keepalived.ts"

type Options = Pick<RunnersOptions, "config" | "node" | "runtimeDirectory" | "emit">

/** Minimum time in ms between reports that differ only in their output, which may contain a timestamp. */
const outputInterval = 10_000

/** A user is looked up once, before the first run. Meanwhile the core keeps the check's last result. */
const lookupLimit = millis(30_000)

export class HealthChecks {
  readonly #options: Options
  readonly #directory: string
  readonly #runners = new Map<string, CheckRunner>()
  /** By check: resolves when its previous runner has ended. */
  readonly #ended = new Map<string, Promise<unknown>>()
  readonly #leftovers: Promise<unknown>
  #isClosed = false

  /** Starts the checks. */
  constructor(options: Options) {
    this.#options = options
    this.#directory = join(options.runtimeDirectory, "checks")
    // Each runner looks again, and fails if that is not possible.
    this.#leftovers = endLeftovers(this.#directory).catch(() => undefined)
    this.configure(options.config)
  }

  /** A changed check starts again. The core keeps its result until there is a new one. */
  configure(config: ClusterConfig): void {
    const wanted = this.#isClosed ? [] : checksOn(config, this.#options.node.id)
    for (const [name, runner] of this.#runners) {
      if (wanted.some((check) => isSameData(check, runner.check))) continue
      runner.abort()
      this.#runners.delete(name)
    }
    for (const check of wanted.filter(({ name }) => !this.#runners.has(name))) {
      const runner = new CheckRunner(check, this.#directory, this.#options, this.#runners)
      this.#runners.set(check.name, runner)
      const previous = this.#ended.get(check.name) ?? this.#leftovers
      this.#ended.set(
        check.name,
        previous.then(() => runner.run()),
      )
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.configure(this.#options.config)
    await Promise.all(this.#ended.values())
  }
}

class CheckRunner implements Standing {
  readonly check: CheckConfig
  passes: boolean | undefined
  hasStopped: boolean | undefined
  readonly #others: ReadonlyMap<string, Standing>
  readonly #standIn: KeepalivedStandIn | undefined
  readonly #directory: string
  readonly #options: Options
  readonly #aborter = new AbortController()
  readonly #background = new BackgroundGroups()
  #account: Account | undefined
  /** Processes of an earlier run may still exist. */
  #mayLinger = true
  #lastLine = ""

  constructor(
    check: CheckConfig,
    directory: string,
    options: Options,
    others: ReadonlyMap<string, Standing>,
  ) {
    this.check = check
    this.#others = others
    this.#standIn = check.hasStandIn ? new KeepalivedStandIn(options.runtimeDirectory, check.name) : undefined
    this.#directory = directory
    this.#options = options
  }

  abort(): void {
    this.#aborter.abort()
  }

  /** Resolves after `abort`, when the last run has been killed. */
  async run(): Promise<void> {
    const { check } = this
    const { signal } = this.#aborter
    const file = new OutputFile(this.#directory, check.name, (line) => {
      this.#lastLine = line.replace(/\p{Cc}+/gu, " ").trim() || this.#lastLine
    })
    let tally = noRuns
    let reported = { output: "", at: monotonicNow() }
    while (!signal.aborted) {
      const begin = monotonicNow()
      const run = await this.#nextRun(file)
      if (signal.aborted) break
      const before = tally.passes
      // A stopped keepalived did not wait for further failures either.
      const limits = this.hasStopped ? { ...check, fall: 1 } : check
      if (run !== undefined) tally = withRun(tally, run.failure === undefined, limits)
      const { passes } = tally
      this.passes = passes
      const output = passes === false ? (run?.failure ?? reported.output) : ""
      const isNews = output !== reported.output && elapsed(reported.at, begin) >= outputInterval
      if (passes !== undefined && (passes !== before || isNews)) {
        reported = { output, at: begin }
        this.#options.emit({ kind: "check-ran", check: check.name, passes, output })
      }
      const rest = Math.max(0, check.interval - elapsed(begin, monotonicNow()))
      // Rejects only when aborted, which ends the loop.
      await sleep(rest, undefined, { signal }).catch(() => undefined)
    }
    this.#standIn?.close()
    file.close()
    removeQuietly(outputPath(this.#directory, check.name))
  }

  async #nextRun(file: OutputFile): Promise<ReturnType<typeof derivedRun>> {
    if (programOf(this.check).length === 0) return derivedRun(this.check, (name) => this.#others.get(name))
    const failure = await this.#runOnce(file).catch(reasonOf)
    const isStop = (await this.#standIn?.wasStopped()) === true
    this.hasStopped = isStop || (this.hasStopped === true && failure !== undefined)
    return { failure: isStop ? "it tried to stop keepalived" : failure }
  }

  /** Returns or throws why the run failed. Undefined if it succeeded. */
  async #runOnce(file: OutputFile): Promise<string | undefined> {
    const { name, user, timeout } = this.check
    const run = programOf(this.check)
    const { config, node } = this.#options
    const { signal } = this.#aborter
    if (this.#mayLinger && (await endLeftoversOf(name, this.#directory)).some(({ ended }) => !ended))
      return "its previous run cannot be killed"
    this.#mayLinger = false
    const missing = missingProgram(run[0])
    if (missing !== undefined) return missing.detail
    if (user !== undefined && this.#account === undefined) {
      const account = await accountOf(user, signal, lookupLimit)
      if (account.kind === "error") return account.error
      this.#account = account.value
    }
    const standIn = (await this.#standIn?.prefix()) ?? []
    this.#lastLine = ""
    const outcome = await file.capture("check", (output) =>
      runOperation({
        record: { id: randomUUID(), service: name, resource: name, action: "check", boot: bootId() },
        directory: this.#directory,
        program: [...standIn, ...(this.#account?.prefix ?? []), ...run],
        environment: {
          ...this.#account?.environment,
          QUORUMBEAT_CLUSTER: config.name,
          QUORUMBEAT_SITE: node.site,
          QUORUMBEAT_NODE: node.name,
          QUORUMBEAT_CHECK: name,
        },
        isBare: user !== undefined,
        background: this.#background,
        deadline: undefined,
        output,
        timeLimit: timeout,
        signal,
      }),
    )
    file.drain()
    this.#mayLinger = outcome.kind === "not-ended"
    if (outcome.kind === "exited" && outcome.status === 0)
      return builtInFailure(this.check, this.#lastLine, wallNow())
    const why = outcome.kind === "timed-out" ? endings.timedOut(timeout) : endings.exited(statusOf(outcome))
    return this.#lastLine === "" ? why : `${why}: ${this.#lastLine}`
  }
}
