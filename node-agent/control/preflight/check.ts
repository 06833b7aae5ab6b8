/** Checks whether this machine could do its part of a configuration. Changes nothing. */

import type {
  CloneConfig,
  ClusterConfig,
  NodeConfig,
  ServiceConfig,
} from "../../../protocol/configuration/cluster.ts"
import { withPointers } from "../../../protocol/configuration/kind.ts"
import { viewOf } from "../../../protocol/configuration/scope.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { checksOn } from "../../core/service/checks/runs.ts"
import { isUnstoppable } from "../../host/watchdog/drivers.ts"
import { watchdogProblem } from "../../host/watchdog/preflight.ts"
import { keepalivedUse } from "../../resources/command/keepalived-scripts.ts"
import { wrappedProblems } from "../../resources/command/wrapped.ts"
import { mirrorOf } from "../../resources/directory/mirror-of.ts"
import { anyDriverOf } from "../../resources/drivers.ts"
import type { DataCopy, MachineCheck } from "../../resources/resource.ts"
import { checkProblems, missingDirectory } from "../checks/command.ts"
import { expectedBypass } from "../fence/gate-bypass.ts"
import { fenceProblemsHere } from "../fence/installed.ts"
import { closedMirrorPort } from "../firewall/mirror-port.ts"
import { readOwnRuleset } from "../firewall/ruleset.ts"
import { type PortUse, portUses } from "./ports.ts"

/** The parts of a configuration that a node is asked to check. */
export interface Checklist {
  /** Services and clones. */
  readonly services: readonly string[]
  readonly fences: readonly string[]
  /** Health checks. */
  readonly checks?: readonly string[] | undefined
  /** The node's watchdog is new, so the agent does not have it open. */
  readonly watchdog: boolean
  /** Also report what the data directories hold. */
  readonly copies?: boolean | undefined
  /** Also report the listeners. */
  readonly ports?: boolean | undefined
}

export interface MachineFinding {
  /** `problem`: the node cannot do its part. `note`: something that the agent would change. */
  readonly level: "problem" | "warning" | "note"
  /** For example `service web, resource address`. */
  readonly subject: string
  readonly text: string
  /** The services that cannot run on the node because of this. */
  readonly prevents: readonly string[]
  /** The finding is that systemd starts this unit at boot. */
  readonly enabledUnit?: string | undefined
  /** The finding is that a stop of this resource may take `time` ms, which is longer than its timeout. */
  readonly slowStop?: { readonly resource: string; readonly time: number } | undefined
  /** The same for a start. Agents before 0.4.0 do not send it. */
  readonly slowStart?: MachineFinding["slowStop"]
  /** The finding is that the data in these paths would stay behind in a failover. */
  readonly localData?: readonly string[]
  /** The finding is that the gate cannot fence the service. */
  readonly isUngated?: true
  /** A warning for which `service add` refuses a new service, or `watch add` a new check. */
  readonly isDanger?: true
  /** The finding is about a fence device. */
  readonly isFencing?: true | undefined
  /** Identifies the node's data. The finding applies only if another node has other data for the subject. */
  readonly dataId?: string | undefined
  /** The finding is what the data directory holds. It has no text. */
  readonly copy?: DataCopy | undefined
  /** The finding lists the node's listeners. It has no text. */
  readonly ports?: PortUse
  /** The script of a check reports a failure in that way, and not by its exit status. */
  readonly stopsKeepalived?: true
}

export async function checkMachine(
  config: ClusterConfig,
  self: NodeConfig,
  checklist: Checklist,
): Promise<readonly MachineFinding[]> {
  const { services, clones } = viewOf(config, self.id)
  const wanted = [...services, ...clones].filter(({ name }) => checklist.services.includes(name))
  const fences = (config.fences ?? []).filter(({ name }) => checklist.fences.includes(name))
  const found = await Promise.all([
    ...wanted.map((service) => checkService(config, service, checklist.copies)),
    ...services.filter((service) => wanted.includes(service)).map((service) => checkGate(service, config)),
    ...services
      .filter((service) => wanted.includes(service))
      .map((service) => checkMirrorPort(config, self, service)),
    ...checksOn(config, self.id)
      .filter(({ name }) => checklist.checks?.includes(name))
      .map(async (check) => {
        const prevents = services.filter((each) => each.require?.includes(check.name)).map(({ name }) => name)
        const subject = `check ${check.name}`
        const { run = [] } = check
        const problems = [...(await checkProblems(check)), ...wrappedProblems(run)].map(
          (text): MachineFinding => ({ level: "problem", subject, text, prevents }),
        )
        const warnings = (check.hasStandIn ? [] : run)
          .flatMap((word) => (word.startsWith("/") && keepalivedUse(word)) || [])
          .map((use): MachineFinding => ({ level: "warning", subject, ...use, prevents: [] }))
        const text = await missingDirectory(check)
        const dangers: readonly MachineFinding[] =
          text === undefined ? [] : [{ level: "warning", subject, text, prevents: [], isDanger: true }]
        return [...problems, ...warnings, ...dangers]
      }),
    // The check of the resource reports it if systemd does not answer.
    portUses(checklist.ports ? wanted : [], services).catch(() => []),
    ...fences.map(async (device) =>
      (await fenceProblemsHere(device, config.nodes)).map(
        (text): MachineFinding => ({
          level: "problem",
          subject: `fence device ${device.name}`,
          text,
          prevents: [],
          isFencing: true,
        }),
      ),
    ),
  ])
  const watchdog = checklist.watchdog ? self.watchdog : undefined
  const text = watchdog && (await watchdogProblem(watchdog))
  if (watchdog !== undefined && isUnstoppable(watchdog.device)) {
    const warning = `${watchdog.device} has nowayout, so stopping the agent resets this node, even if it is idle`
    found.unshift([{ level: "warning", subject: "watchdog", text: warning, prevents: [] }])
  }
  if (text === undefined) return found.flat()
  const prevents = services.filter(({ proof }) => proof.kind === "watchdog").map(({ name }) => name)
  return [{ level: "problem", subject: "watchdog", text, prevents }, ...found.flat()]
}

async function checkGate(service: ServiceConfig, config: ClusterConfig): Promise<readonly MachineFinding[]> {
  const all = [...config.services, ...(config.clones ?? [])].flatMap(({ resources }) => resources)
  const bypass = service.proof.kind === "gate" ? await expectedBypass(service, all) : undefined
  if (bypass === undefined) return []
  const { name } = service
  return [
    { level: "problem", subject: `service ${name}`, text: bypass.detail, prevents: [name], isUngated: true },
  ]
}

async function checkMirrorPort(
  config: ClusterConfig,
  self: NodeConfig,
  service: ServiceConfig,
): Promise<readonly MachineFinding[]> {
  const ruleset = mirrorOf(service) && (await readOwnRuleset())
  if (ruleset === undefined) return []
  return closedMirrorPort(config, self, service, ruleset).map(({ text, command }) => ({
    level: "warning",
    subject: `service ${service.name}`,
    text: `${text}; run there: ${command}`,
    prevents: [],
    isDanger: true,
  }))
}

export async function checkService(
  config: ClusterConfig,
  service: CloneConfig,
  withCopies = false,
): Promise<readonly MachineFinding[]> {
  const findings: MachineFinding[] = []
  for (const resource of withPointers(service)) {
    const subject = `service ${service.name}, resource ${resource.name}`
    const { problems, warnings, dangers, changes, enabled, slowStart, slowStop, data, copy, localData } =
      await anyDriverOf(resource)
        .checkMachine(resource, service, config)
        .catch(
          (cause): MachineCheck => ({ problems: [`the check failed: ${reasonOf(cause)}`], warnings: [] }),
        )
    // A service runs without its pointers.
    const prevents =
      service.resources.includes(resource) && resource.importance !== "optional" ? [service.name] : []
    for (const text of problems)
      findings.push(
        text === enabled?.problem
          ? { level: "problem", subject, text, prevents: [], enabledUnit: enabled.unit }
          : { level: "problem", subject, text, prevents },
      )
    for (const text of changes ?? []) findings.push({ level: "note", subject, text, prevents: [] })
    for (const text of warnings) {
      const timeOf = (slow: MachineCheck["slowStop"]): MachineFinding["slowStop"] =>
        text === slow?.warning ? { resource: resource.name, time: slow.time } : undefined
      const more = { slowStart: timeOf(slowStart), slowStop: timeOf(slowStop) }
      const danger = dangers?.includes(text) && { isDanger: true as const }
      const kept = text === localData?.warning && { localData: localData.paths }
      findings.push({ level: "warning", subject, text, prevents: [], ...more, ...danger, ...kept })
    }
    if (copy && withCopies) findings.push({ level: "note", subject, text: "", prevents: [], copy })
    if (data) findings.push({ level: "problem", subject, text: data.conflict, prevents, dataId: data.id })
  }
  return findings
}
