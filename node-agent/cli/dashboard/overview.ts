/** The status of a node as the dashboard shows it. */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { formatLink, linksOf } from "../../../protocol/configuration/spare-links.ts"
import type { Ballot, LinkRow, NodeRow, Overview, ServiceRow } from "../../../worker/dashboard/overview.ts"
import { addressWords } from "../../../worker/dashboard/words.ts"
import type { NodeStatus } from "../../core/status.ts"
import type { StatusAnswer } from "../../host/control/api/local-api.ts"
import { siteLossWords } from "../status/site-loss.ts"
import { judge } from "../status/verdict.ts"
import { idleAtHolder, lostTickets } from "../status/whereabouts.ts"
import { shownReason } from "../status/words.ts"

/** `now` is this machine's wall-clock time. */
export function overviewOf(answer: StatusAnswer, config: ClusterConfig, now: number): Overview {
  const { status } = answer
  const verdict = judge(answer)
  const { witness, node } = status
  const lost = lostTickets(status)
  return {
    cluster: status.cluster,
    from: node.name,
    verdict: {
      kind: verdict.state,
      problems: [...verdict.not_running, ...verdict.faults, ...verdict.threats, ...verdict.site_loss],
      ...{ condition: verdict.kind === "healthy" ? "healthy" : "degraded", sentence: "", answers: [] },
      nextFailure: verdict.next_failure.outcome,
      notes: [
        `Next failure: ${verdict.next_failure.text}`,
        ...verdict.next_failure.details,
        ...verdict.standby_site,
      ],
    },
    services: status.services.map((service) => serviceRow(service, answer, config)),
    nodes: nodeRows(status, now),
    sites: status.sites.map(({ name, state, heard_ms }) => ({
      name,
      state: state === "silent" ? state : "up",
      heardAt: before(now, heard_ms),
    })),
    paths: [],
    ballots: status.rights.mandates.map((mandate) =>
      ticketRow(lost.includes(mandate) ? { ...mandate, holder: undefined } : mandate, config),
    ),
    witness:
      witness.state === "none"
        ? undefined
        : { state: "unknown", title: witness.state, detail: witness.reason ?? answer.witness_location ?? "" },
    maintenance: status.maintenance,
    links: linkRows(status),
    addresses: config.nodes
      .filter(({ site }) => site === node.site)
      .map((each) => ({ node: each.name, links: linksOf(each).map(formatLink) })),
  }
}

function before(now: number, ago: number | undefined): number | undefined {
  return ago === undefined ? undefined : now - ago
}

function serviceRow(
  service: NodeStatus["services"][number],
  { status: { peers, node }, virtual_ips }: StatusAnswer,
  config: ClusterConfig,
): ServiceRow {
  const { name, state, owner, failures, preferred, maintenance, replicas = [] } = service
  const reason = shownReason(service)
  const isElsewhere = state === "stopped" && service.expected === false && service.active_site !== undefined
  const able = config.services.find((each) => each.name === name)?.nodes ?? []
  const here = [
    { id: node.id, name: node.name, canRun: !node.standby },
    ...peers
      .filter(({ site }) => site === node.site)
      .map((peer) => ({ id: peer.id, name: peer.name, canRun: peer.state === "alive" && !peer.standby })),
  ]
  return {
    ...{ name, owner, maintenance },
    state: isElsewhere ? "elsewhere" : state,
    remarks: [
      ...(service.active_site === undefined ? [] : [`active at site ${service.active_site}`]),
      ...addressWords(virtual_ips, name),
      ...[idleAtHolder(service.at_holder) ?? []].flat(),
      ...failures.map((each) => `failures on ${each.node}: ${each.count} of ${service.migration_threshold}`),
      ...(preferred === undefined ? [] : [`prefers ${preferred}`]),
      ...(reason === undefined ? [] : [reason]),
      ...(service.site_loss === undefined
        ? []
        : siteLossWords(service.site_loss).map((text, index) => (index === 0 ? `site loss ${text}` : text))),
    ],
    replicas: replicas.map((replica) => ({
      node: replica.node,
      role: replica.role,
      inSync: replica.in_sync,
    })),
    controls: {
      maintenance,
      isStopped: owner === undefined,
      targets: here
        .filter(
          ({ id, name: target, canRun }) => canRun && target !== owner && able.some((each) => each === id),
        )
        .map(({ id, name: target }) => ({ id, name: target })),
    },
  }
}

/** This node comes first. */
function nodeRows({ node, membership, peers, services }: NodeStatus, now: number): readonly NodeRow[] {
  const own: NodeRow = {
    ...{ id: node.id, name: node.name, site: node.site, standby: node.standby, isHere: true },
    state: membership === "operational" ? "up" : "joining",
    heardAt: undefined,
    needsConfirmation: false,
  }
  const others = peers.map(
    ({ id, name, site, state, standby, heard_ms }): NodeRow => ({
      ...{ id, name, site, standby, isHere: site === node.site },
      state: state === "alive" ? "up" : state === "init" ? "joining" : state,
      heardAt: before(now, heard_ms),
      needsConfirmation: state !== "alive" && services.some((service) => waitsFor(service, name)),
    }),
  )
  return [own, ...others]
}

function waitsFor({ reason_code, reason_nodes = [] }: NodeStatus["services"][number], name: string): boolean {
  return reason_code === "needs-confirmation" && reason_nodes.includes(name)
}

function ticketRow(
  { ticket, held, holder }: NodeStatus["rights"]["mandates"][number],
  { tickets }: ClusterConfig,
): Ballot {
  const sites = tickets.find(({ name }) => name === ticket)?.sites ?? []
  return {
    title: `${holder ?? "no site"} holds ticket ${ticket}`,
    votes: [],
    move: { ticket, targets: held ? sites.filter((site) => site !== holder) : [] },
  }
}

/** The inbound direction is measured here; the outbound direction is reported by the peer. */
function linkRows({ node, peers }: NodeStatus): readonly LinkRow[] {
  return peers.flatMap((peer) =>
    peer.links.flatMap((link): LinkRow[] => [
      {
        ...{ from: peer.name, to: node.name, link: link.link, state: link.in.state, rttMs: link.rtt_ms },
        ...{ jitterMs: link.in.jitter_ms, lossPercent: link.in.loss_percent, reason: link.reason },
      },
      {
        ...{ from: node.name, to: peer.name, link: link.link, rttMs: link.rtt_ms },
        state: link.out?.state ?? "unknown",
        ...{ jitterMs: link.out?.jitter_ms, lossPercent: link.out?.loss_percent, reason: undefined },
      },
    ]),
  )
}
