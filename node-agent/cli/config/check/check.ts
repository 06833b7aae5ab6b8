/** `quorumbeat config check`: a verdict, warnings, and what happens to each service after each failure. */

import type {
  ClusterConfig,
  ResourceConfig,
  ServiceConfig,
} from "../../../../protocol/configuration/cluster.ts"
import { withPointers } from "../../../../protocol/configuration/kind.ts"
import { hasScopes, viewOf } from "../../../../protocol/configuration/scope.ts"
import { type FaultBound, faultBounds } from "../../../../protocol/proof-sheet/failover.ts"
import { shortLeaseWarning } from "../../../../protocol/proof-sheet/lease-advice.ts"
import { checkProblems } from "../../../control/checks/command.ts"
import { readSecrets } from "../../../control/fence/agent.ts"
import { fenceProblemsHere } from "../../../control/fence/installed.ts"
import { checkService, type MachineFinding } from "../../../control/preflight/check.ts"
import { checksOn } from "../../../core/service/checks/runs.ts"
import { tooLongToApply } from "../../../host/files/configuration-document.ts"
import { spellingWarnings } from "../../../host/files/toml-file.ts"
import { waitingFor } from "../../../host/kernel/waiting/progress.ts"
import { exitStatus, printJson } from "../../../host/output.ts"
import { kinds } from "../../../resources/kinds.ts"
import { type Survival, strandingsOf, strandingText, survivalOf } from "../../../status/preview/survival.ts"
import { duration } from "../../../status/verdict/words.ts"
import { paint, printColoured } from "../../colour.ts"
import { action } from "../../command-line/description.ts"
import { readInput } from "../../input.ts"
import { aligned } from "../../table.ts"
import { siteLossLines } from "../site-loss.ts"
import { findSelf, partialAdvice, readConfiguration } from "../this-node.ts"
import { warningsOf } from "../warnings.ts"
import { betweenSitesDocument, betweenSitesLines } from "./between-sites.ts"
import { profileLines } from "./profile-lines.ts"
import { proofSheet } from "./proof-sheet.ts"
import { spareLines } from "./spare-lines.ts"

type Finding = Pick<MachineFinding, "level" | "subject" | "text">

interface Checked {
  readonly config: ClusterConfig
  readonly warnings: readonly string[]
  /** Undefined without `--resources`. */
  readonly machine: readonly Finding[] | undefined
}

export const checkAction = action({
  summary: "check a configuration",
  about: `Says whether the configuration is valid, which services have no automatic failover, and what happens to each service after
each kind of failure. Lines that begin with "warning:" point out settings that are valid but probably unintended. The checksum
must be the same on every node. If the file has errors, the command prints them all on standard error, with line and key.`,
  words: ["FILE"],
  options: {
    all: {
      about:
        "also print the calculations: every timing rule with its numbers, the votes, how each time adds up, " +
        "and what the witness costs",
    },
    resources: {
      about:
        "also check whether this machine can run each resource and fence agent: programs, OCF agents " +
        "with their parameters and limits, systemd units",
    },
    node: {
      value: "NAME",
      about: "with --resources: check the resources of this node (default: the node with this host's name)",
    },
  },
  json: "document",
  exitStatus:
    "0 valid, possibly with warnings; 1 with --resources, something is missing on this machine; 2 invalid.",
  async run({ words: [file], values, isJson }) {
    const config = readConfiguration(file, partialAdvice)
    const text = readInput(file)
    const tooLong = tooLongToApply(text)
    const warnings = [
      ...spellingWarnings(text),
      ...warningsOf(config),
      ...(tooLong === undefined ? [] : [tooLong]),
    ]
    const machine = values.resources
      ? await waitingFor("the check of the resources", () => findingsHere(config, values.node))
      : undefined
    const checked = { config, warnings, machine }
    if (isJson) printJson(documentOf(checked), 2)
    else printColoured(() => textOf(checked, values.all))
    return has(machine, "problem") ? exitStatus.failed : exitStatus.done
  },
})

function has(findings: readonly Finding[] | undefined, wanted: Finding["level"]): boolean {
  return findings?.some(({ level }) => level === wanted) === true
}

async function findingsHere(whole: ClusterConfig, node: string | undefined): Promise<readonly Finding[]> {
  const config = resourcesHere(whole, node)
  const { services, clones = [], fences = [] } = config
  const findings: Finding[] = []
  for (const device of fences) {
    const subject = `fence device ${device.name}`
    readSecrets(device, (text) => findings.push({ level: "warning", subject, text }))
    for (const text of await fenceProblemsHere(device, config.nodes))
      findings.push({ level: "problem", subject, text })
  }
  const checks = node === undefined ? (whole.checks ?? []) : checksOn(whole, findSelf(whole, node).id)
  for (const check of checks)
    for (const text of await checkProblems(check))
      findings.push({ level: "problem", subject: `check ${check.name}`, text })
  for (const service of [...services, ...clones])
    for (const { level, subject, text } of (await checkService(config, service)).filter(
      ({ dataId }) => dataId === undefined,
    ))
      findings.push({ level, subject, text })
  return findings
}

/** Leaves out the resources of other nodes. Any machine can check a file without `sites` and `nodes`. */
function resourcesHere(config: ClusterConfig, node: string | undefined): ClusterConfig {
  const { services, clones = [] } = config
  if (node === undefined && ![...services, ...clones].some(hasScopes)) return config
  return { ...config, ...viewOf(config, findSelf(config, node).id) }
}

function textOf(checked: Checked, isAll: boolean): string {
  const { config, warnings, machine } = checked
  const paragraphs = [
    [
      headlineOf(checked),
      ...withoutFailover(config).map(
        ({ name, reason }) => `${paint("bad", "no automatic failover")} of ${name}: ${reason}`,
      ),
      ...(machine === undefined ? [] : machineLines(machine)),
      ...warnings.map((warning) => `${paint("warning", "warning:")} ${warning}`),
    ],
    summaryOf(config, isAll),
    ...(isAll ? [] : failureTables(config)),
    betweenSitesLines(config, isAll),
  ].filter((lines) => lines.length > 0)
  const text = paragraphs.map((lines) => lines.join("\n")).join("\n\n")
  return isAll ? `${text}\n${proofSheet(config)}` : text
}

function headlineOf({ config, warnings, machine }: Checked): string {
  const names = withoutFailover(config).map(({ name }) => name)
  const objections = [
    ...(has(machine, "problem") ? ["this machine cannot run every resource"] : []),
    ...(names.length === 0
      ? []
      : [`${names.join(", ")} ${names.length === 1 ? "has" : "have"} no automatic failover`]),
    ...(shortLeaseWarning(config) === undefined ? [] : ["the death of an idle node may restart services"]),
  ]
  const count = warnings.length + (machine ?? []).filter(({ level }) => level === "warning").length
  const warned = count === 0 ? "" : ` (${count} ${count === 1 ? "warning" : "warnings"})`
  if (objections.length > 0) return paint("warning", `valid, but ${objections.join(", and ")}${warned}`)
  const promise =
    config.services.length === 0 ? "no service to fail over" : "every service survives the loss of a node"
  return `${paint("good", "valid")}: ${promise}${warned}`
}

function withoutFailover(
  config: ClusterConfig,
): readonly { readonly name: string; readonly reason: string }[] {
  return config.services.flatMap((service) => {
    const { node } = survivalOf(config, service)
    return node.kind === "survived" ? [] : [{ name: service.name, reason: node.reason }]
  })
}

function machineLines(findings: readonly Finding[]): readonly string[] {
  const labels = { problem: "", warning: `${paint("warning", "warning:")} `, note: "note: " }
  const proviso = has(findings, "warning") ? ", unless a warning above applies" : ""
  return [
    ...findings.map(({ level, subject, text }) => `${labels[level]}${subject}: ${text}`),
    ...(has(findings, "problem") ? [] : [`this machine can run every resource${proviso}`]),
  ]
}

function summaryOf(config: ClusterConfig, isAll: boolean): readonly string[] {
  const { timings } = config
  const sites = config.sites.map((site) => {
    const nodes = config.nodes.filter((node) => node.site === site.name)
    const names = nodes.map((node) => (node.votes === 1 ? node.name : `${node.name} (${node.votes} votes)`))
    return `site ${site.name}: ${names.join(", ")}`
  })
  const services = config.services.map((service) => {
    const ticket = isAll || sites.length > 1 ? `, ticket ${service.ticket}` : ""
    const resources = withPointers(service).map(labelOf).join(", ") || "no resources"
    return `service ${service.name}: ${resources} (mode ${service.mode}${ticket}, fencing by proof ${service.proof.kind})`
  })
  const clones = (config.clones ?? []).map(
    ({ name, resources }) => `clone ${name}: ${resources.map(labelOf).join(", ")}`,
  )
  const profile = `profile ${config.profile}: heartbeat ${timings.heartbeat} ms, lease ${timings.lease} ms`
  return [
    `cluster ${config.name}, version ${config.version}`,
    ...(isAll ? [profile] : []),
    ...profileLines(config),
    ...sites,
    ...config.sites.flatMap(({ name }) => spareLines(config, name)),
    config.witness === undefined ? "no witness" : `witness ${config.witness.url}`,
    ...services,
    ...siteLossLines(config),
    ...clones,
    `checksum ${config.checksum}`,
  ]
}

function labelOf({ name, sites, nodes }: ResourceConfig): string {
  if (sites !== undefined) return `${name} (at ${sites.join(" ")})`
  return nodes === undefined ? name : `${name} (on ${nodes.join(" ")})`
}

/** Services that fare alike share a table. */
function failureTables(config: ClusterConfig): readonly (readonly string[])[] {
  const tableOf = (service: ServiceConfig): string =>
    aligned(
      faultBounds(config, service, kinds).map((bound) => [
        "",
        `if ${bound.words ?? bound.fault}`,
        failureOf(config, service, bound).outcome,
      ]),
    ).join("\n")
  return [...Map.groupBy(config.services, tableOf)].map(([rows, services]) => [
    `what happens to ${services.map(({ name }) => name).join(", ")} (the times do not include the service's own start)`,
    rows,
  ])
}

interface Failure {
  readonly failure: string
  readonly outcome: string
  /** Null if the service is down until an operator acts. */
  readonly downtime_ms: number | null
}

function failureOf(config: ClusterConfig, service: ServiceConfig, bound: FaultBound): Failure {
  const { fault: failure, worst } = bound
  if (service.mode === "manual" && (bound.successor !== undefined || bound.isRestarted))
    return { failure, outcome: "stops until an operator starts it (manual mode)", downtime_ms: null }
  const stranding = bound.successor && strandingsOf(config)[bound.successor].get(service.name)
  if (stranding !== undefined && stranding.reason.code !== "no-quorum")
    return { failure, outcome: strandingText(stranding), downtime_ms: null }
  return { failure, outcome: outcomeOf(bound), downtime_ms: worst === undefined ? null : Math.ceil(worst) }
}

function outcomeOf({
  outcome,
  stays,
  stopsWithin,
  worst,
  successor,
  isBlocked,
  isRestarted,
  restartRisk,
}: FaultBound): string {
  if (isBlocked) return "stops until an operator runs `quorumbeat fence confirm NODE`"
  const plain = `${stays ? "keeps running" : ""}${outcome}${stopsWithin ? ` within ${duration(stopsWithin.time)}` : ""}`
  if (worst === undefined || worst === 0) return plain
  const time = duration(worst)
  if (isRestarted) return `restarts within ${time}, on another node if possible`
  if (successor === "node") return `fails over to another node within ${time}`
  if (restartRisk) return `keeps running, and may pause for up to ${time}${restartRisk}`
  return successor === "site" ? `${plain}, within ${time}` : `${plain} for up to ${time}`
}

function documentOf({ config, warnings, machine }: Checked): object {
  const loss = (survival: Survival): object =>
    survival.kind === "survived"
      ? { survived: true, within_ms: Math.ceil(survival.within) }
      : { survived: false, reason: survival.reason }
  const services = config.services.map((service) => {
    const { node, site } = survivalOf(config, service)
    const failures = faultBounds(config, service, kinds).map((bound) => failureOf(config, service, bound))
    return { name: service.name, node_loss: loss(node), site_loss: site && loss(site), failures }
  })
  const { name: cluster, version, checksum } = config
  const between_sites = betweenSitesDocument(config)
  return { cluster, version, checksum, warnings, services, between_sites, resources: machine }
}
