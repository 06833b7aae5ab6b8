/**
 * Checks whether this machine can run an OCF agent with its parameters, before the cluster starts it. The
 * agent's own check is its action `validate-all`, which by the standard changes nothing.
 */

import type { CloneConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { millis } from "../../../protocol/units.ts"
import { ask } from "../../host/programs/query.ts"
import { driverProblem } from "../drbd/commands.ts"
import { canRun, interpreterProblem } from "../interpreter.ts"
import { kindOf } from "../kinds.ts"
import { probeNotes } from "../program-pointer.ts"
import type { MachineCheck } from "../resource.ts"
import { describeStatus, exitReason, ocfVariables } from "./agent.ts"
import type { OcfResource } from "./description.ts"
import { replicatedDisk, timeoutOf } from "./description.ts"
import { drbdVariables } from "./drbd.ts"
import { checkDrbd } from "./drbd-settings.ts"
import { doubtsIn, type OcfMetadata, ocfProgram, ocfRoot, readOcfMetadata } from "./metadata.ts"

/** Tests override `root`. */
export async function checkOcf(
  config: OcfResource,
  service: CloneConfig & Partial<Pick<ServiceConfig, "replicas">>,
  root = ocfRoot,
): Promise<MachineCheck> {
  const { agent } = config
  if (agent === replicatedDisk && service.replicas !== true)
    return found([`${agent} only works in a service with replicas = true, as its first resource`])
  const unsupported = agent === replicatedDisk ? await driverProblem() : undefined
  if (unsupported !== undefined) return found([unsupported])
  if (pacemakerAgents.has(agent))
    return found([`${agent} only works with Pacemaker, because it needs its programs or roles`])
  const unreadable = interpreterProblem(ocfProgram(agent, root))
  if (unreadable !== undefined) return found([unreadable])
  const result = await readOcfMetadata(agent, root)
  const doubts = doubtsIn(config, result)
  if (result.kind === "failed")
    return canRun(ocfProgram(agent, root)) ? { problems: [], warnings: doubts } : found(doubts)
  const { metadata } = result
  const isReplicated = service.replicas === true && service.resources[0] === config
  const { short, notes } = checkTimeouts(config, metadata, !isReplicated && config.pointer !== true)
  const { problems, warnings } = await checkParameters(config, service, metadata, root)
  const changes = [...notes, ...probeNotes(config)]
  return {
    problems,
    warnings: [...doubts, ...warnings, ...short],
    ...(changes.length > 0 && { changes }),
  }
}

async function checkParameters(
  config: OcfResource,
  service: CloneConfig,
  metadata: OcfMetadata,
  root: string,
): Promise<MachineCheck> {
  const { agent } = config
  if (!metadata.timeouts.has("validate-all")) return found([])
  const refusal = await validate(config, service, root, "0")
  if (refusal === undefined) {
    const own = agent === replicatedDisk ? await checkDrbd(config) : found([])
    // Level 10 also judges the machine, where a device or file may appear only with the service.
    const unfit = await validate(config, service, root, "10")
    return {
      problems: own.problems.map((each) => `${agent}: ${each}`),
      warnings: [
        ...own.warnings,
        ...(unfit === undefined ? [] : [`validate-all on this machine: ${unfit}`]),
      ].map((each) => `${agent}: ${each}`),
    }
  }
  const reason = `${agent}: validate-all: ${refusal}`
  // The data or configuration may be on a disk that an earlier resource mounts.
  const earlier = config.pointer ? [] : service.resources.slice(0, service.resources.indexOf(config))
  if (!earlier.some((each) => kindOf(each).providesFiles)) return found([reason])
  const hint = "this is harmless if it needs an earlier resource of the service, which is not active here"
  return { problems: [], warnings: [`${reason}; ${hint}`] }
}

function found(problems: readonly string[]): MachineCheck {
  return { problems, warnings: [] }
}

/**
 * Agents that only set Pacemaker node attributes, or that provide no service until Pacemaker promotes them.
 * Other promotable agents, such as pgsql and redis, also work without promotion.
 */
const pacemakerAgents: ReadonlySet<string> = new Set([
  ...[
    "ClusterMon",
    "NodeUtilization",
    "SysInfo",
    "azure-events",
    "azure-events-az",
    "ethmonitor",
    "lxd-info",
    "machine-info",
    "openstack-info",
    "ovsmonitor",
    "pingd",
    "storage-mon",
    "galera",
    "mariadb",
    "rabbitmq-cluster",
    "rabbitmq-server-ha",
    // These would report "running" without reserving a disk or taking over connections.
    "Stateful",
    "conntrackd",
    "mpathpersist",
    "sg_persist",
  ].map((type) => `ocf:heartbeat:${type}`),
  ...["ClusterMon", "SysInfo", "ping"].map((type) => `ocf:pacemaker:${type}`),
])

/** Timeouts below the agent's advice get warnings. A note shows them all if the advice has changed one. */
function checkTimeouts(config: OcfResource, { timeouts }: OcfMetadata, takesAdvice: boolean) {
  const limits = (["start", "stop", "monitor"] as const).map((action) => {
    const advised = timeouts.get(action) ?? 0
    const used = timeoutOf(config, action, takesAdvice ? advised : 0)
    return { key: `${action}_timeout_ms`, advised, used, isRaised: used !== config[`${action}Timeout`] }
  })
  const short = limits
    .filter(({ used, advised }) => used < advised)
    .map(
      ({ key, used, advised }) => `${key} is ${used}, ${config.agent} advises ${advised}; set it in the file`,
    )
  const texts = limits.map(
    ({ key, used, isRaised }) => `${key} = ${used}${isRaised ? " (the agent's advice)" : ""}`,
  )
  return { short, notes: limits.some(({ isRaised }) => isRaised) ? [`uses ${texts.join(", ")}`] : [] }
}

const unimplementedStatus = 3
const validationTimeout = millis(20_000)

/** Returns the agent's reason if it refuses its parameters on this machine, otherwise `undefined`. */
function validate(
  config: OcfResource,
  service: CloneConfig,
  root: string,
  level: "0" | "10",
): Promise<string | undefined> {
  const run = { action: "validate-all", timeout: validationTimeout, interval: millis(0) }
  const program = [ocfProgram(config.agent, root), run.action]
  const environment = {
    ...ocfVariables(config, service.name, run),
    OCF_CHECK_LEVEL: level,
    ...(config.agent === replicatedDisk ? drbdVariables : {}),
  }
  return ask({ program, environment, timeLimit: validationTimeout }).then(({ status, stderr }) => {
    const reason = stderr.split("\n").flatMap((line) => exitReason(line) ?? [])
    return status === 0 || status === unimplementedStatus
      ? undefined
      : [describeStatus(status), ...reason].join(": ")
  }, reasonOf)
}
