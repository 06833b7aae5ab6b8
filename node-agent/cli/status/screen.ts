/** The text of `quorumbeat status --all`, with the most important information first. */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { isSpareText } from "../../../protocol/configuration/spare-links.ts"
import { addressWords, percent } from "../../../worker/portable/dashboard/words.ts"
import type { ReplicaStatus } from "../../core/service/replicas/status.ts"
import type { StatusAnswer } from "../../status/report/answer.ts"
import type { ServiceOutlook } from "../../status/report/outlook.ts"
import type { NodeHealth, NodeStatus } from "../../status/report/status.ts"
import { dataWords, undetectedWords } from "../../status/verdict/services/copies.ts"
import { pagingWarnings } from "../../status/verdict/setup-faults.ts"
import { watchdogWarnings } from "../../status/verdict/watchdogs.ts"
import { deferredWords, duration, shownReason } from "../../status/verdict/words.ts"
import { paint } from "../colour.ts"
import { labelled, table } from "../table.ts"
import { eventLines, warningsIn } from "./events.ts"
import { forecastTable } from "./forecast-table.ts"
import { headline, withFix } from "./headline.ts"
import { hostLines } from "./host.ts"
import { lastRunLines } from "./last-run.ts"
import { orderLines } from "./orders.ts"
import { resourcesOf } from "./resources.ts"
import { paintState } from "./tones.ts"

/** `config` is undefined if the agent did not send it. `now` is the wall-clock time in ms. */
export function formatDetails(answer: StatusAnswer, config: ClusterConfig | undefined, now: number): string {
  const { status } = answer
  return [
    ...headline(answer, "all"),
    ...servicesTable(answer),
    ...forecastTable(status),
    ...replicasTable(status),
    ...clonesTable(status),
    ...nodesTable(status),
    ...linksTable(status),
    ...sitesTable(status),
    ...labelled("resources", resourceLines(status, config)),
    ...labelled("orders", orderLines(status)),
    ...lastRunLines(answer),
    ...clusterLines(answer),
    ...rightsLines(status),
    ...labelled(
      paint("warning", "warnings"),
      [...pagingWarnings(answer), ...watchdogWarnings(answer), ...warningsIn(status, now)].flatMap(withFix),
    ),
    "",
    ...hostLines(answer),
    ...eventLines(status),
  ].join("\n")
}

function resourceLines(status: NodeStatus, config: ClusterConfig | undefined): readonly string[] {
  return [...status.services, ...(status.clones ?? [])].map(({ name }) => {
    const { addresses = [], others = ["unknown"] } = resourcesOf(name, status, config) ?? {}
    return `${name}: ${[...addresses, ...others].join(", ")}`
  })
}

function clusterLines({ status, witness_location }: StatusAnswer): readonly string[] {
  const { version, checksum, profile, agreed } = status.configuration
  const { ring } = status
  const members = ring === undefined ? "" : `  ring ${ring.id}: ${ring.members.join(" ")}`
  return [
    `configuration  version ${version}, ${checksum.slice(0, 8)}, ${profile}, ${agreed ? "agreed" : paint("bad", "NOT AGREED")}`,
    `membership     ${status.membership}${members}`,
    `witness        ${paintState(status.witness.state)}${witnessDetail(status, witness_location)}`,
  ]
}

function witnessDetail({ witness, node }: NodeStatus, location: string | undefined): string {
  // The other nodes only probe the witness, and a probe is not treated as a reply.
  const isReporter = witness.reporter === undefined || witness.reporter === node.name
  const parts = [
    ...(location === undefined ? [] : [`location ${location}`]),
    ...(witness.reporter === undefined ? [] : [`reporter ${witness.reporter}`]),
    ...(witness.last_reply_ms === undefined || !isReporter
      ? []
      : [`last reply ${duration(witness.last_reply_ms)} ago`]),
    ...(witness.reason === undefined ? [] : [witness.reason]),
  ]
  return parts.length === 0 ? "" : `, ${parts.join(", ")}`
}

function rightsLines({ rights }: NodeStatus): readonly string[] {
  const { voice, mandates } = rights
  const active = rights.active_in_ms > 0 ? `, acts in ${duration(rights.active_in_ms)}` : ""
  return [
    `ring lease     ${rights.ring_lease_ms === undefined ? "none" : duration(rights.ring_lease_ms)}${active}`,
    `quorum         ${held(voice.held)} (${voice.by}), epoch ${voice.epoch}${remaining(voice.remaining_ms)}`,
    ...mandates.map((mandate) => {
      const holder = mandate.holder === undefined ? "" : `, holder ${mandate.holder}`
      const pledge = mandate.pledged_to === undefined ? "" : `, vote for ${mandate.pledged_to}`
      const words = `${held(mandate.held)}, epoch ${mandate.epoch}${holder}${remaining(mandate.remaining_ms)}${pledge}`
      return `ticket         ${mandate.ticket}: ${words}`
    }),
  ]
}

/** This node comes first. */
function nodesTable({ node, membership, peers }: NodeStatus): readonly string[] {
  const own = membership === "operational" ? "alive" : membership
  const rows = peers.map((peer) => [
    peer.name,
    peer.site,
    `${paintState(peer.state)}${peer.standby ? ", standby" : ""}`,
    ago(peer.heard_ms),
    ...healthCells(peer),
    peer.configuration_agrees === false ? paint("bad", "DIFFERS") : "",
  ])
  return table(
    ["NODE", "SITE", "STATE", "HEARD", "CPU", "MEMORY", "CLOCK", "LATENESS", "UPLINK", ""],
    [
      [node.name, node.site, node.standby ? `${own}, standby` : own, "here", ...healthCells(node.health)],
      ...rows,
    ],
  )
}

function healthCells(health: NodeHealth | undefined): readonly string[] {
  return [
    percent(health?.cpu_load_percent),
    percent(health?.memory_pressure_percent),
    clock(health?.clock_deviation_us, health?.clock_source),
    health?.lateness_ms === undefined ? "-" : `${health.lateness_ms} ms`,
    paintState(health?.uplink ?? "-"),
  ]
}

/** Jitter and loss of received datagrams, then of sent ones. */
function linksTable({ peers }: NodeStatus): readonly string[] {
  const rows = peers.flatMap((peer) =>
    peer.links.map((link) => [
      peer.name,
      linkName(link),
      paintState(link.state),
      ago(link.in.heard_ms),
      link.rtt_ms === undefined ? "-" : `${link.rtt_ms} ms`,
      `${link.in.jitter_ms} / ${link.out?.jitter_ms ?? "-"} ms`,
      `${link.in.loss_percent} / ${link.out?.loss_percent ?? "-"} %`,
      link.reason ?? "",
    ]),
  )
  if (rows.length === 0) return []
  return table(["NODE", "LINK", "STATE", "HEARD", "RTT", "JITTER", "LOSS", ""], rows)
}

/** A link that is not a network shows its kind after its number. */
function linkName({ link, address }: NodeStatus["peers"][number]["links"][number]): string {
  return isSpareText(address) ? `${link} ${address.split(":")[0]}` : String(link)
}

function sitesTable({ sites }: NodeStatus): readonly string[] {
  if (sites.length <= 1) return []
  return table(
    ["SITE", "STATE", "HEARD"],
    sites.map((site) => [site.name, paintState(site.state), ago(site.heard_ms)]),
  )
}

function servicesTable(answer: StatusAnswer): readonly string[] {
  const { services, outlook = [] } = answer.status
  if (services.length === 0) return []
  const rows = services.map((service) => [
    service.name,
    service.ticket,
    service.mode,
    paintState(service.state),
    service.owner ?? "-",
    service.epoch ?? "-",
    successorOf(outlook.find((each) => each.service === service.name)),
    proofWord(service.safety),
    takeoverTimes(
      service.safety,
      outlook.find((each) => each.service === service.name),
    ),
    [...remarksOn(service), ...addressWords(answer.virtual_ips, service.name)].join("; "),
  ])
  return table(
    ["SERVICE", "TICKET", "MODE", "STATE", "OWNER", "EPOCH", "NEXT", "PROOF", "TAKEOVER", ""],
    rows,
  )
}

/** The instances of services with replicas. */
export function replicasTable({ services, rights }: NodeStatus): readonly string[] {
  // Only PostgreSQL has timelines.
  const hasTimeline = services.some(({ replicas }) => replicas?.some((each) => each.timeline !== undefined))
  const ifTimeline = (cell: string): readonly string[] => (hasTimeline ? [cell] : [])
  const rows = services.flatMap(({ name, replicas = [], rollback_undetected: undetected }) =>
    replicas.map(({ behind, timeline, diverged, notes = [], ...replica }) => [
      name,
      replica.node,
      ...roleAndData(replica, rights.voice.held),
      behind === undefined ? "-" : behind === 0 ? "0" : `${behind / 2 ** 20} MiB`,
      ...ifTimeline(timeline === undefined ? "-" : String(timeline)),
      [
        ...new Set([
          ...notes.flatMap(({ effect, text, fix }) =>
            effect === "info" ? [fix ? `${text} (${fix})` : text] : [],
          ),
          ...(diverged === undefined ? [] : [`kept ${diverged.path}`]),
          ...(undetected && replica.role === "primary" ? [undetectedWords[undetected]] : []),
        ]),
      ].join("; "),
    ]),
  )
  if (rows.length === 0) return []
  return table(["SERVICE", "NODE", "ROLE", "DATA", "BEHIND", ...ifTimeline("TIMELINE"), ""], rows)
}

/** A node without quorum does not learn of a new primary, or of a new in-sync set. */
function roleAndData(replica: ReplicaStatus, hasQuorum: boolean): readonly string[] {
  const { role, in_sync, flaw } = replica
  const isGood = in_sync && flaw === undefined
  if (hasQuorum) return [paintState(role), paint(isGood ? "good" : "warning", dataWords(replica))]
  return [
    role === "primary" || role === "opening" ? paint("warning", "last primary") : paintState(role),
    paint("warning", isGood ? "was in sync, unknown without quorum" : dataWords(replica)),
  ]
}

function clonesTable({ clones = [] }: NodeStatus): readonly string[] {
  const rows = clones.flatMap(({ name, instances }) =>
    instances.map(({ node, state, reason }) => [name, node, paintState(state), reason]),
  )
  return rows.length === 0 ? [] : table(["CLONE", "NODE", "STATE", ""], rows)
}

/** The node or site that would take over if the owner were lost now. */
function successorOf(outlook: ServiceOutlook | undefined): string {
  return outlook?.next_node ?? outlook?.next_site ?? "-"
}

type ServiceSafety = NodeStatus["services"][number]["safety"]

function proofWord(safety: ServiceSafety): string {
  if (safety === undefined) return "-"
  const words = safety.grade.replace("-", " ")
  return safety.grade === "operator-only" ? paint("bad", words.toUpperCase()) : words
}

/** The longest time until another node, then until another site, has taken over. */
function takeoverTimes(safety: ServiceSafety, outlook: ServiceOutlook | undefined): string {
  const forecast = outlook?.next_node === undefined ? undefined : outlook.takeover_ms
  const times = [forecast ?? safety?.takeover_ms, safety?.site_takeover_ms].flatMap((time) =>
    time === undefined ? [] : [duration(time)],
  )
  return times.length === 0 ? "-" : `<= ${times.join(" / ")}`
}

function remarksOn(service: NodeStatus["services"][number]): readonly string[] {
  const { preferred } = service
  const reason = shownReason(service)
  return [
    ...failureWords(service),
    ...(preferred === undefined ? [] : [`prefers ${preferred}`]),
    ...(reason === undefined ? [] : [reason]),
    ...deferredWords(service),
    ...(service.active_site === undefined ? [] : [`active at site ${service.active_site}`]),
  ]
}

export function failureWords(service: NodeStatus["services"][number]): readonly string[] {
  const { failures, migration_threshold: threshold } = service
  if (failures.length === 0) return []
  return [`failures ${failures.map(({ node, count }) => `${node} ${count} of ${threshold}`).join(", ")}`]
}

const held = (isHeld: boolean): string => (isHeld ? "held" : "not held")
const ago = (time: number | undefined): string => (time === undefined ? "-" : duration(time))

function clock(deviation: number | undefined, source: string | undefined): string {
  if (source === undefined) return "-"
  return deviation === undefined || source === "none" ? source : `${source} ${deviation} us`
}

function remaining(time: number | undefined): string {
  return time === undefined ? "" : `, ${duration(time)} left`
}
