/**
 * A pointer that is set by the program `start` and checked by `monitor` (SPEC PT). Both are recorded
 * operations, so neither begins without a lease, and the next control process kills what is left of them.
 */
import type { ResourceConfig } from "../../protocol/configuration/cluster.ts"
import type { pointerKeys } from "../../protocol/configuration/pointer-keys.ts"
import type { ValidOf } from "../../protocol/configuration/schema.ts"
import { endings } from "../../protocol/public-phrases.ts"
import { millis } from "../../protocol/units.ts"
import type { DriverContext } from "./context.ts"
import { type Attempt, type Pointer, PointsElsewhere, type Quota } from "./pointer.ts"
import { missingProgram, type Programs } from "./program.ts"
import { failedIn } from "./resource.ts"

type ProgramPointerConfig = ResourceConfig & ValidOf<typeof pointerKeys>

/** With the default `monitor_interval_ms`, each node runs `probe` once a minute. */
const checksPerProbe = 6

export function programPointer(
  config: ProgramPointerConfig,
  programs: Programs,
  context: DriverContext,
): Pointer {
  const precheck = (): string | undefined =>
    [programs.line("start"), programs.line("monitor"), config.probe]
      .map((line) => line && missingProgram(line[0])?.detail)
      .find(Boolean)
  const run = async (verb: "start" | "monitor", { right, signal }: Attempt): Promise<void> => {
    const program = programs.line(verb)
    const missing = missingProgram(program[0])
    if (missing !== undefined) throw new Error(missing.detail)
    // Output may contain secrets, so only a reason that the program marks as such leaves the node's log.
    let reason: string | undefined
    const onLine = (line: string): void => {
      reason = programs.reasonIn?.(line) ?? reason
      context.log(line)
    }
    const interval = verb === "start" ? millis(0) : config.monitorInterval
    const environment = { ...programs.environment(verb, interval), QUORUMBEAT_EPOCH: right.epoch }
    const timeLimit = config[`${verb}Timeout`]
    const status = await context
      .run({ action: "point", verb, program, environment, timeLimit, onLine, right, signal })
      .catch(failedIn(verb))
    const found = verb === "monitor" ? programs.finding(status).kind : undefined
    if (found === "running") return
    const failure = found === "stopped" ? "it does not name this node" : programs.failure(verb, status)
    if (failure === undefined) return
    const text = [verb, failure, reason ?? []].flat().join(": ")
    throw found === "stopped" ? new PointsElsewhere(text) : new Error(text)
  }
  const pointer: Pointer = {
    set: (attempt) => run("start", attempt),
    check: (attempt) => run("monitor", attempt),
    precheck,
  }
  const { probe: program, startTimeout: timeLimit } = config
  if (program === undefined) return pointer
  return {
    ...pointer,
    probeInterval: millis(checksPerProbe * config.monitorInterval),
    async probe(signal) {
      const environment = programs.environment("monitor", millis(0))
      const { status } = await context
        .ask({ verb: "probe", program, environment, timeLimit, signal, logged: "all" })
        .catch(failedIn("probe"))
      if (status !== 0) throw new Error(`probe: ${endings.exited(status)}`)
    },
  }
}

export function programQuota(
  { runsPerHour: requests }: ProgramPointerConfig,
  provider: string,
): Quota | undefined {
  if (requests === undefined) return undefined
  return { provider, requests, period: millis(3_600_000), costs: { set: 1, check: 1, probe: 1 } }
}

/** For the preview of a change. */
export function probeNotes({ pointer, probe }: ProgramPointerConfig): readonly string[] {
  return pointer && probe === undefined
    ? ["without the key probe, wrong credentials show only in a takeover"]
    : []
}
