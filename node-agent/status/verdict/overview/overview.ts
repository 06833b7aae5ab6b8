/** The status of a node as the dashboard shows it. */

import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { formatLink, linksOf } from "../../../../protocol/configuration/spare-links.ts"
import type { Loss } from "../../../../protocol/losses.ts"
import { onThisNode, type Viewpoint } from "../../../../protocol/verdict.ts"
import { outOfDate } from "../../../../worker/portable/dashboard/out-of-date.ts"
import type {
  IfLost,
  LinkRow,
  NodeRow,
  Overview,
  SiteRow,
  Topology,
} from "../../../../worker/portable/dashboard/overview.ts"
import type { StatusAnswer } from "../../report/answer.ts"
import type { NodeStatus } from "../../report/status.ts"
import { membershipOf } from "../membership.ts"
import { judge, type Verdict } from "../verdict.ts"
import { briefOf } from "./brief.ts"
import { standbyAnswers } from "./losses.ts"
import { serviceRows } from "./services.ts"
import { readyWithout } from "./still-ready.ts"
import { ballotsOf, nodeLeg, pathsOf, siteLeg, witnessOf } from "./votes.ts"

interface Source {
  readonly answer: StatusAnswer
  readonly verdict: Verdict
  readonly losses: readonly Loss[]
  readonly config: ClusterConfig
  readonly now: number
}

/** What this site knows by itself; `withOtherSites` adds the rest. `now` is wall-clock time. */
export function overviewOf(
  answer: StatusAnswer,
  config: ClusterConfig,
  now: number,
  from: Viewpoint = onThisNode,
): Overview {
  const { status } = answer
  const verdict = judge(answer, from)
  const { losses, ...brief } = briefOf(answer, verdict, from)
  const source = { answer, verdict, losses, config, now }
  const witness = witnessOf(status, answer.witness_location)
  const topology: Topology = {
    sites: status.sites.map((site) => siteRow(site, source)),
    nodes: nodeRows(source),
    services: serviceRows(answer, verdict, config),
    witness: witness && {
      ...witness,
      ifLost: witness.state === "unreachable" ? undefined : ifLost(source, "witness"),
    },
    paths: pathsOf(status),
    ballots: ballotsOf(status, config),
  }
  return {
    ...(verdict.kind === "hangs" ? outOfDate(topology, now - answer.age_ms) : topology),
    cluster: status.cluster,
    from: status.node.name,
    verdict: { ...brief, notes: [] },
    maintenance: status.maintenance,
    links: linkRows(status),
    checksum: config.checksum,
    addresses: config.nodes
      .filter(({ site }) => site === status.node.site)
      .map((each) => ({ node: each.name, links: linksOf(each).map(formatLink) })),
  }
}

/** A site forecasts only for its own services, and for those that it would take over. */
function ifLost(source: Source, kind: Loss["kind"], name?: string): IfLost | undefined {
  const { answer, verdict, losses, config } = source
  const found = losses.find((each) => each.kind === kind && each.name === name)
  if (found !== undefined) return { answer: found.answer, text: found.text }
  return kind === "node" && name !== undefined ? readyWithout(name, answer, verdict, config) : undefined
}

function before(now: number, ago: number | undefined): number | undefined {
  return ago === undefined ? undefined : now - ago
}

function siteRow(site: NodeStatus["sites"][number], source: Source): SiteRow {
  const { name, heard_ms } = site
  const { status } = source.answer
  const holdsAll = status.services.every(({ ticket }) =>
    status.rights.mandates.some((each) => each.ticket === ticket && each.held),
  )
  return {
    name,
    state: roleOf(site, source),
    heardAt: before(source.now, heard_ms),
    remarks:
      site.state === "silent" && holdsAll
        ? ["Cut off or without power. It has no ticket, and starts nothing."]
        : [],
    links: site.state === "own" && !isPair(status) ? linksUp(status) : undefined,
    toWitness: siteLeg(status, site),
    ifLost: site.state === "silent" ? undefined : ifLost(source, "site", name),
  }
}

/** A pair has a line for its links. */
const isPair = ({ sites, peers }: NodeStatus): boolean => sites.length === 1 && peers.length === 1

/** The links over which this node reaches all members. */
function linksUp({ peers }: NodeStatus): string | undefined {
  const links = peers.flatMap((peer) => (peer.state === "alive" ? peer.links : []))
  const byNumber = [...Map.groupBy(links, ({ link }) => link).values()]
  const up = byNumber.filter((same) => same.every(({ state }) => state === "up")).length
  if (up < byNumber.length) return `${up} of ${byNumber.length} links up`
  return up === 0 ? undefined : `${up} ${up === 1 ? "link" : "links"} up`
}

function roleOf(
  { name, state, takeover = [] }: NodeStatus["sites"][number],
  { answer, verdict }: Source,
): SiteRow["state"] {
  const { sites, rights, services, forecast = [], node } = answer.status
  if (state === "silent") return state
  if (state === "own" && verdict.kind === "no-rights") return "no-quorum"
  const holds = rights.mandates.some(
    ({ held, holder, holder_heard }) => holder === name && (held || holder_heard),
  )
  const runs = services.some((each) =>
    state === "own" ? each.state === "running" : each.active_site === name,
  )
  if (sites.length === 1 || holds || runs) return "active"
  if (state === "own") {
    const answers = standbyAnswers(answer, verdict).map((each) => each.answer)
    if (answers.includes("no")) return "not-ready"
    return answers.includes("yes") && !answers.includes("unknown") ? "ready" : "up"
  }
  const fates = forecast.find((each) => each.kind === "site" && each.name === node.site)?.services ?? []
  const isThreat = fates.some(({ outcome, by_design }) => outcome === "not-survived" && by_design !== true)
  if (isThreat) return "not-ready"
  const isReady =
    takeover.some(({ readiness }) => readiness === "ready") &&
    !takeover.some(({ readiness }) => readiness === "unknown")
  return isReady && fates.some(({ outcome }) => outcome === "survived") ? "ready" : "up"
}

const nodeStates = { alive: "up", init: "joining", down: "down" } as const

function nodeRows(source: Source): readonly NodeRow[] {
  const { status } = source.answer
  const { node, membership, peers, services, sites } = status
  const own: NodeRow = {
    id: node.id,
    name: node.name,
    site: node.site,
    standby: node.standby,
    isHere: true,
    isSelf: true,
    heardAt: undefined,
    needsConfirmation: false,
    state: membership === "operational" ? "up" : "joining",
    toWitness: nodeLeg(status, undefined),
    ifLost: ifLost(source, "node", node.name),
  }
  const others = peers.map((peer): NodeRow => {
    const { id, name, site, state, standby, heard_ms } = peer
    const isSilent = sites.some((each) => each.name === site && each.state === "silent")
    const broken = state === "alive" ? peer.links.filter((link) => link.state === "down") : []
    const isAwaited = state !== "alive" && services.some((service) => waitsFor(service, name))
    const lostIn = isAwaited ? membershipOf(status) : undefined
    return {
      id,
      name,
      site,
      standby,
      isHere: site === node.site,
      state: isSilent ? "unknown" : nodeStates[state],
      // The nodes of another site are mostly heard of through their coordinator.
      heardAt: site === node.site ? before(source.now, heard_ms) : undefined,
      needsConfirmation: lostIn !== undefined,
      lostIn,
      remark: broken.map(({ link }) => `link ${link} is down`).join(", ") || undefined,
      toWitness: nodeLeg(status, peer),
      ifLost: ifLost(source, "node", name),
    }
  })
  return [own, ...others].toSorted((a, b) => a.id - b.id)
}

function waitsFor({ reason_code, reason_nodes = [] }: NodeStatus["services"][number], name: string): boolean {
  return reason_code === "needs-confirmation" && reason_nodes.includes(name)
}

/** The inbound direction is measured here; the outbound direction is reported by the peer. */
function linkRows({ node, peers }: NodeStatus): readonly LinkRow[] {
  return peers.flatMap((peer) =>
    peer.links.flatMap((link): LinkRow[] => [
      {
        from: peer.name,
        to: node.name,
        link: link.link,
        state: link.in.state,
        rttMs: link.rtt_ms,
        jitterMs: link.in.jitter_ms,
        lossPercent: link.in.loss_percent,
        reason: link.reason,
      },
      {
        from: node.name,
        to: peer.name,
        link: link.link,
        rttMs: link.rtt_ms,
        state: link.out?.state ?? "unknown",
        jitterMs: link.out?.jitter_ms,
        lossPercent: link.out?.loss_percent,
        reason: undefined,
      },
    ]),
  )
}
