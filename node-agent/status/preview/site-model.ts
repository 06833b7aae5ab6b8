/**
 * Builds a site's state from a configuration and a status, so that commands and dashboards can run the
 * coordinator's placement outside the agent. What the status does not mention is taken as healthy. Pure.
 */

import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { viewStanding } from "../../../protocol/configuration/votes.ts"
import {
  instant,
  type NodeId,
  nodeId,
  type ServiceName,
  type SiteId,
  siteId,
  wallTime,
} from "../../../protocol/units.ts"
import { sessionNonceBytes } from "../../core/link/hello.ts"
import type { View } from "../../core/quorum/state.ts"
import { viewOf } from "../../core/recovery/new-view.ts"
import type { ReportedPhase } from "../../core/replicated/messages.ts"
import type { OrderedState, ServiceRecord } from "../../core/replicated/state.ts"
import { type Hypothesis, hypothesisOf, withChange, withStart } from "../../core/service/plan/hypothesis.ts"
import { initialNode } from "../../core/start.ts"
import type { NodeState } from "../../core/state.ts"
import type { CheckResult } from "../../core/step/events.ts"
import { noPointer, type PointerFault } from "../../core/step/pointer.ts"
import { ringKeyId } from "../../core/step/ring-keys.ts"
import { nameOf } from "../../core/step/step.ts"
import { kinds } from "../../resources/kinds.ts"
import type { NodeStatus } from "../report/status.ts"
import { firstRingKeys, simulatedCryptography } from "./stand-in-cipher.ts"

export type ServiceFacts = NodeStatus["services"][number]

/** Nodes are given by name. All but `down` is about the one site. */
export interface SiteFacts
  extends Partial<Pick<NodeStatus, "maintenance" | "services" | "clones" | "checks">> {
  readonly down?: readonly string[]
  readonly standby?: readonly string[]
  /** Services that none of its nodes would run. */
  readonly unready?: readonly { readonly service: string; readonly reason?: string }[]
}

/** The names of the nodes that are not in a ring now. */
export function downNodes({ peers }: Pick<NodeStatus, "peers">): readonly string[] {
  return peers.filter(({ state }) => state !== "alive").map(({ name }) => name)
}

export function factsIn(status: NodeStatus): SiteFacts {
  const { node, peers, maintenance, services, clones, checks } = status
  const standby = [node, ...peers].filter((each) => each.standby).map(({ name }) => name)
  return { down: downNodes(status), standby, maintenance, services, clones, checks }
}

/** The site of the node that gave the status, with the tickets that it holds. */
export function modelOfStatus(config: ClusterConfig, status: NodeStatus): Hypothesis {
  const site = siteId(status.node.site)
  const isHeld = (name: string) => status.rights.mandates.find(({ ticket }) => ticket === name)?.held ?? true
  const held = config.tickets.filter(({ name, sites }) => sites.includes(site) && isHeld(name))
  return withChange(siteModel(config, site, factsIn(status)), {
    kind: "gain-tickets",
    tickets: held.map(({ name }) => name),
  })
}

/** The site holds no ticket until it gains one. */
export function siteModel(config: ClusterConfig, site: SiteId, facts: SiteFacts): Hypothesis {
  const nodes = config.nodes.filter((each) => each.site === site)
  const members = nodes.filter(({ name }) => !facts.down?.includes(name))
  const node = idleNode(config, nodes[0]?.id ?? nodeId(0))
  const factsOf = (name: string) => facts.services?.find((each) => each.name === name)
  const ordered: OrderedState = {
    ...node.ordered,
    services: node.ordered.services.map((record) => recordOf(record, factsOf(record.service), nodes)),
    standby: nodes.filter(({ name }) => facts.standby?.includes(name)).map(({ id }) => id),
    maintenance: facts.maintenance || undefined,
  }
  const tickets = config.tickets.map((each) => ({ ...each, sites: [] }))
  let model = hypothesisOf(
    { ...node, config: { ...config, tickets }, ordered },
    viewWith(node, members, facts),
    now,
  )
  for (const service of config.services) {
    const { owner, state } = factsOf(service.name) ?? {}
    const member = members.find(({ id, name }) => name === owner && service.nodes.includes(id))
    if (member !== undefined && state !== "stopped") model = withStart(model, service, member.id)
  }
  const dataObstacle: Hypothesis["dataObstacle"] = (service, member) => {
    const replica = factsOf(service)?.replicas?.find((each) => each.node === nameOf(node, member))
    return replica?.in_sync === false ? { code: "not-in-sync" } : undefined
  }
  return { ...model, dataObstacle }
}

const now = instant(0)

function idleNode(config: ClusterConfig, self: NodeId): NodeState {
  const keys = {
    cryptography: simulatedCryptography(),
    ringKeys: [ringKeyId(firstRingKeys.key)],
    sessionNonce: new Uint8Array(sessionNonceBytes),
  }
  return initialNode(
    { config, kinds, self, durable: undefined, seed: 0, wall: wallTime(1_000), gate: "none", ...keys },
    now,
  )
}

/** A service in manual mode that the status does not have is taken as started by an operator. */
function recordOf(
  record: ServiceRecord,
  facts: ServiceFacts | undefined,
  nodes: readonly NodeConfig[],
): ServiceRecord {
  const { mode = record.mode, reason_code, preferred, failures = [], maintenance } = facts ?? {}
  return {
    ...record,
    mode,
    wanted: reason_code === "stopped-by-operator" ? "stopped" : "running",
    summoned: reason_code !== "manual",
    preferred: nodes.find(({ name }) => name === preferred)?.id,
    failures: nodes.flatMap(({ id, name }) =>
      failures.flatMap((each) => (each.node === name ? { ...each, node: id } : [])),
    ),
    maintenance: maintenance || undefined,
  }
}

function viewWith(node: NodeState, nodes: readonly NodeConfig[], facts: SiteFacts): View {
  const { config, self } = node
  const byMember = <T>(of: (member: NodeConfig) => T) => new Map(nodes.map((each) => [each.id, of(each)]))
  const members = nodes.map(({ id }) => id)
  const ring = {
    id: { representative: self.id, sequence: 0, incarnation: node.incarnation },
    members,
    incarnations: byMember(() => node.incarnation),
  }
  return {
    ...viewOf(node, ring, new Map(), now, now),
    recordLost: [],
    voters: members,
    asksWitness: false,
    wasQuorate: true,
    joint: undefined,
    fileVotes: [],
    standing: viewStanding(config, self.site, members),
    phases: byMember((member) => phasesOn(config, member, facts)),
    checks: byMember((member) => checksOn(config, member, facts)),
    pointers: new Map(config.services.map(({ name }) => [name, faultsOf(name, nodes, facts)])),
  }
}

function phasesOn(
  config: ClusterConfig,
  member: NodeConfig,
  facts: SiteFacts,
): Map<ServiceName, ReportedPhase> {
  const stopped = { phase: "stopped", epoch: undefined, reason: "" } as const
  const isHere = ({ node }: { readonly node: string }) => node === member.name
  const phases = new Map<ServiceName, ReportedPhase>()
  for (const { name } of config.services) {
    const {
      unable = [],
      incomplete = [],
      owner,
      impairment,
    } = facts.services?.find((each) => each.name === name) ?? {}
    const detail =
      unable.find(isHere)?.detail ?? facts.unready?.find(({ service }) => service === name)?.reason
    const isStuck = owner === member.name && impairment?.cause === "resource-stuck"
    const minor = isStuck ? impairment : incomplete.find(isHere)
    const able: ReportedPhase = minor ? { ...stopped, expected: { ...minor, isUncertain: true } } : stopped
    // Placement treats all obstacles alike.
    phases.set(name, detail === undefined ? able : { ...stopped, cause: "no-program", detail })
  }
  for (const { name, nodes } of config.clones ?? []) {
    const phase = facts.clones?.find((each) => each.name === name)?.instances.find(isHere)?.state ?? "running"
    if (nodes.includes(member.id)) phases.set(name, { ...stopped, phase })
  }
  return phases
}

function checksOn(config: ClusterConfig, member: NodeConfig, facts: SiteFacts): Map<string, CheckResult> {
  const results = new Map<string, CheckResult>()
  for (const { name } of config.checks ?? []) {
    const reported = facts.checks?.find((each) => each.name === name)?.results
    const { state = "passing", output = "" } = reported?.find(({ node }) => node === member.name) ?? {}
    if (state !== "pending") results.set(name, { passes: state === "passing", output })
  }
  return results
}

/** Missing pointers are left to the model's own file, which may differ from that of the status. */
function faultsOf(
  service: ServiceName,
  members: readonly NodeConfig[],
  facts: SiteFacts,
): Map<NodeId, PointerFault> {
  const { pointer_faults = [], unreachable = [] } = facts.services?.find(({ name }) => name === service) ?? {}
  const faults = [
    ...pointer_faults.filter(({ cause }) => cause !== "missing"),
    ...unreachable.map(
      ({ in_rehearsal, ...fault }) =>
        ({
          ...fault,
          state: "unable",
          cause: in_rehearsal ? "rehearsal" : "blocked",
          pointer: noPointer,
        }) as const,
    ),
  ]
  return new Map(
    members.flatMap(({ id, name }) =>
      faults.filter(({ node }) => node === name).map((fault) => [id, fault] as const),
    ),
  )
}
