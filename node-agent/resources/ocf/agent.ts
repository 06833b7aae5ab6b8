/**
 * A resource that runs an agent of the Open Cluster Framework, as in Debian's `resource-agents` (OCF resource
 * agent API 1.1): parameters as OCF_RESKEY_*, the action as the only argument, the exit status as answer.
 *
 * The agent's meta-data is read when the control process starts, which costs no time during a takeover. It
 * has the agent's advice for timeouts. Doubts about the parameters are only logged, because meta-data is
 * often wrong.
 */

import { endings } from "../../../protocol/public-phrases.ts"
import type { Millis, ServiceName } from "../../../protocol/units.ts"
import type { Tracking } from "../../host/programs/operation.ts"
import type { CloneInstance, DriverContext, Right } from "../context.ts"
import type { Pointer } from "../pointer.ts"
import { type ProgramAction, ProgramResource, type Programs } from "../program.ts"
import { programPointer } from "../program-pointer.ts"
import type { Finding } from "../resource.ts"
import { instanceOf, type OcfResource, timeoutOf } from "./description.ts"
import { doubtsIn, ocfProgram, ocfRoot, readOcfMetadata } from "./metadata.ts"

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
/** The resource runs, but is likely to fail. */
const degradedStatus = 190

export class OcfAgent extends ProgramResource {
  readonly #readMetadata: () => Promise<boolean>
  #isDescribed: Promise<boolean>

  /** Tests override `root`. */
  constructor(config: OcfResource, context: DriverContext, root = ocfRoot) {
    const advice = new Map<string, Millis>()
    super(config, programsOf(config, context, root, advice), context)
    this.#readMetadata = async () => {
      const result = await readOcfMetadata(config.agent, root)
      for (const doubt of doubtsIn(config, result)) context.log(doubt)
      if (result.kind === "read")
        for (const [action, time] of result.metadata.timeouts) advice.set(action, time)
      return result.kind === "read"
    }
    this.#isDescribed = this.#readMetadata()
  }

  /** The agent may have been installed since, or be on a disk that is mounted only now. */
  override async start(right: Right, signal: AbortSignal, tracking?: Tracking): Promise<void> {
    if (!(await this.#isDescribed)) this.#isDescribed = this.#readMetadata()
    await this.#isDescribed
    await super.start(right, signal, tracking)
  }

  override async monitor(epoch: string, signal?: AbortSignal): Promise<Finding> {
    await this.#isDescribed
    return await super.monitor(epoch, signal)
  }
}

/** Doubtful parameters are reported in advance. They do not prevent an attempt, which can do no harm. */
export function ocfPointer(config: OcfResource, context: DriverContext, root = ocfRoot): Pointer {
  const pointer = programPointer(config, programsOf(config, context, root), context)
  return {
    ...pointer,
    async probe(signal) {
      await pointer.probe?.(signal)
      const doubts = doubtsIn(config, await readOcfMetadata(config.agent, root))
      if (doubts.length > 0) throw new Error(doubts.join("; "))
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
  let lastStatus = runningStatus
  return {
    timeout,
    line: (action: ProgramAction) => [ocfProgram(config.agent, root), action],
    environment: (action: ProgramAction, interval: Millis) => ({
      ...ocfVariables(config, context.service, { action, timeout: timeout(action), interval }),
      ...cloneVariables(config, context.clone),
      OCF_RESKEY_CRM_meta_on_node: context.environment.QUORUMBEAT_NODE ?? "",
    }),
    finding(status) {
      if (status === degradedStatus && status !== lastStatus)
        context.log(`monitor: ${describeStatus(status)}`)
      lastStatus = status
      return finding(status)
    },
    failure,
    unavailable: unavailableStatuses,
    reasonIn: exitReason,
  }
}

/** The environment of an agent for one action (OCF resource agent API 1.1, section "Parameter passing"). */
export function ocfVariables(
  config: OcfResource,
  service: ServiceName,
  run: { readonly action: string; readonly timeout: Millis; readonly interval: Millis },
): Readonly<Record<string, string>> {
  const { agent, parameters, checkLevel = 0 } = config
  const [, provider = "", type = ""] = agent.split(":")
  return {
    OCF_ROOT: ocfRoot,
    OCF_RA_VERSION_MAJOR: "1",
    OCF_RA_VERSION_MINOR: "1",
    OCF_RESOURCE_INSTANCE: instanceOf(config, service),
    OCF_RESOURCE_PROVIDER: provider,
    OCF_RESOURCE_TYPE: type,
    OCF_EXIT_REASON_PREFIX: "ocf-exit-reason:",
    OCF_OUTPUT_FORMAT: "text",
    OCF_CHECK_LEVEL: String(run.interval > 0 ? checkLevel : 0),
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

/** For a stop, "not running" is a success, and for a start "degraded" is. */
function failure(action: ProgramAction, status: number): string | undefined {
  if (status === 0 || status === (action === "stop" ? notRunningStatus : degradedStatus)) return undefined
  return describeStatus(status)
}

export function describeStatus(status: number): string {
  const name = statusNames[status]
  return name === undefined ? endings.exited(status) : `${endings.exited(status)}, ${name}`
}
