/**
 * A resource that runs an agent of the Open Cluster Framework, as in Debian's `resource-agents` (OCF resource
 * agent API 1.1): parameters as OCF_RESKEY_*, the action as the only argument, the exit status as answer.
 *
 * Parameters are checked against the agent's meta-data when the control process starts, which costs no time
 * during a takeover. If they are wrong, each start fails with that reason. The meta-data also has the
 * agent's advice for timeouts.
 */

import { elapsed, type Millis, type ServiceName } from "../../../protocol/units.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import type { Tracking } from "../../host/programs/operation.ts"
import type { CloneInstance, DriverContext, Right } from "../context.ts"
import type { Pointer } from "../pointer.ts"
import { type ProgramAction, ProgramResource, type Programs } from "../program.ts"
import { programPointer } from "../program-pointer.ts"
import type { Finding } from "../resource.ts"
import { type OcfResource, timeoutOf } from "./description.ts"
import { checkOcfParameters, ocfProgram, ocfRoot, problemsIn, readOcfMetadata } from "./metadata.ts"

/** OCF resource agent API 1.1, section "Return codes". */
const statusNames: Readonly<Record<number, string>> = {
  1: "error",
  2: "invalid arguments",
  3: "action not supported",
  4: "insufficient privileges",
  5: "not installed",
  6: "not configured properly",
  7: "not running",
  8: "running in promoted role",
  9: "failed in promoted role",
  190: "degraded",
  191: "degraded in promoted role",
}
const runningStatus = 0
const notRunningStatus = 7
/** "Not installed" and "not configured properly". */
const unavailableStatuses = [5, 6]
/** Only `monitor` returns it: the resource runs, but is likely to fail. */
const degradedStatus = 190

/** Time in ms until the meta-data of an agent that refused the parameters is read again. */
const recheckInterval = 60_000

/** Refuses to start a resource with wrong parameters. Stop and monitor always run. */
export class OcfAgent extends ProgramResource {
  readonly #check: () => Promise<readonly string[]>
  /** The first reading of the meta-data. It is over long before a takeover. */
  readonly #firstCheck: Promise<void>
  #problems: readonly string[] = []
  #checkedAt = monotonicNow()
  #wasMissing = false

  /** Tests override `root`. */
  constructor(config: OcfResource, context: DriverContext, root = ocfRoot) {
    const advice = new Map<string, Millis>()
    super(config, programsOf(config, context, root, advice), context)
    this.#check = async () => {
      const result = await readOcfMetadata(config.agent, root)
      if (result.kind === "read")
        for (const [action, time] of result.metadata.timeouts) advice.set(action, time)
      return problemsIn(config, result)
    }
    this.#firstCheck = this.#check().then((problems) => {
      this.#problems = problems
      for (const problem of problems) context.log(problem)
    })
  }

  override async start(right: Right, signal: AbortSignal, tracking?: Tracking): Promise<void> {
    await this.#firstCheck
    if (this.#problems.length > 0) throw new Error(this.#problems.join("; "))
    await super.start(right, signal, tracking)
  }

  override async monitor(epoch: string, signal?: AbortSignal): Promise<Finding> {
    await this.#firstCheck
    return await super.monitor(epoch, signal)
  }

  /** An agent that was missing or had no meta-data may have been installed since. */
  override async obstacle(): Promise<Obstacle | undefined> {
    const missing = await super.obstacle()
    if (missing === undefined && this.#problems.length > 0) await this.#recheck()
    return missing
  }

  /** A start would be refused for wrong parameters, too. */
  override async precheck(): Promise<Obstacle | undefined> {
    const missing = await super.precheck()
    const [problem] = this.#problems
    // The agent may have been installed or replaced since its meta-data was read.
    const isDue = this.#wasMissing || elapsed(this.#checkedAt, monotonicNow()) >= recheckInterval
    this.#wasMissing = missing !== undefined
    if (missing !== undefined || problem === undefined) return missing
    if (isDue) void this.#recheck()
    return { cause: "no-program", detail: problem }
  }

  async #recheck(): Promise<void> {
    this.#checkedAt = monotonicNow()
    this.#problems = await this.#check()
  }
}

/** Wrong parameters are reported in advance. They do not prevent an attempt, which can do no harm. */
export function ocfPointer(config: OcfResource, context: DriverContext, root = ocfRoot): Pointer {
  return {
    ...programPointer(config, programsOf(config, context, root), context),
    async probe() {
      const problems = await checkOcfParameters(config, root)
      if (problems.length > 0) throw new Error(problems.join("; "))
    },
  }
}

function programsOf(
  config: OcfResource,
  context: DriverContext,
  root: string,
  advice?: ReadonlyMap<string, Millis>,
): Programs {
  const timeout = (action: ProgramAction) => timeoutOf(config, action, advice?.get(action))
  return {
    timeout,
    line: (action: ProgramAction) => [ocfProgram(config.agent, root), action],
    environment: (action: ProgramAction, interval: Millis) => ({
      ...ocfVariables(config, context.service, { action, timeout: timeout(action), interval }),
      ...cloneVariables(config, context.clone),
    }),
    finding,
    failure,
    unavailable: unavailableStatuses,
    reasonIn: exitReason,
  }
}

/** The environment of an agent for one action (OCF resource agent API 1.1, section "Parameter passing"). */
export function ocfVariables(
  { name: resource, agent, parameters }: OcfResource,
  service: ServiceName,
  run: { readonly action: string; readonly timeout: Millis; readonly interval: Millis },
): Readonly<Record<string, string>> {
  const [, provider = "", type = ""] = agent.split(":")
  return {
    OCF_ROOT: ocfRoot,
    OCF_RA_VERSION_MAJOR: "1",
    OCF_RA_VERSION_MINOR: "1",
    OCF_RESOURCE_INSTANCE: `${service}_${resource}`,
    OCF_RESOURCE_PROVIDER: provider,
    OCF_RESOURCE_TYPE: type,
    OCF_CHECK_LEVEL: "0",
    OCF_RESKEY_CRM_meta_timeout: String(run.timeout),
    OCF_RESKEY_CRM_meta_name: run.action,
    OCF_RESKEY_CRM_meta_interval: String(run.interval),
    ...Object.fromEntries(Object.entries(parameters).map(([name, value]) => [`OCF_RESKEY_${name}`, value])),
  }
}

/**
 * Pacemaker's variables for an anonymous clone (SPEC S29.4). They make agents such as Filesystem and Raid1
 * refuse to use one disk on several nodes. IPaddr2 does not get them, because it would switch to load sharing
 * with CLUSTERIP, which the kernel no longer has.
 */
function cloneVariables(
  { agent }: OcfResource,
  clone: CloneInstance | undefined,
): Readonly<Record<string, string>> {
  if (clone === undefined || agent === "ocf:heartbeat:IPaddr2") return {}
  return {
    OCF_RESKEY_CRM_meta_clone: String(clone.index),
    OCF_RESKEY_CRM_meta_clone_max: String(clone.count),
    OCF_RESKEY_CRM_meta_clone_node_max: "1",
    OCF_RESKEY_CRM_meta_globally_unique: "false",
  }
}

/** Agents print the reason of a failure as `ocf-exit-reason:...` (resource-agents, ocf_exit_reason). */
export function exitReason(line: string): string | undefined {
  return /^ocf-exit-reason:(.+)/.exec(line)?.[1]
}

function finding(status: number): Finding {
  if (status === runningStatus || status === degradedStatus) return { kind: "running" }
  if (status === notRunningStatus) return { kind: "stopped" }
  return { kind: "failed", reason: `monitor: ${describeStatus(status)}` }
}

/** For a stop, "not running" is a success. */
function failure(action: ProgramAction, status: number): string | undefined {
  if (status === 0 || (action === "stop" && status === notRunningStatus)) return undefined
  return describeStatus(status)
}

export function describeStatus(status: number): string {
  const name = statusNames[status]
  return name === undefined ? `exit status ${status}` : `exit status ${status}, ${name}`
}
