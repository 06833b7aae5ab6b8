/** What a rehearsal would do, and why it would not begin. Pure. */
import type { ClusterConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import type { NodeStatus } from "../../core/status.ts"
import type { StatusAnswer } from "../../host/control/api/local-api.ts"
import { usageFailure } from "../command.ts"
import { judge, reasonsOf } from "../status/verdict.ts"

/** The cluster before the rehearsal. */
export interface Survey {
  readonly config: ClusterConfig
  readonly own: StatusAnswer
  /** The statuses of the other nodes. */
  readonly others: readonly StatusAnswer[]
  /** Nodes that did not answer or that run a rehearsal, one sentence each. */
  readonly obstacles: readonly string[]
}

/** One switchover and the way back. */
export interface Trip {
  readonly service: string
  readonly from: string
  readonly kind: "node" | "site"
  readonly to: string
  /** Other services that are switched over too. */
  readonly moves_along: readonly string[]
  /** Services that keep running, although they start `after` one that moves. */
  readonly dependents: readonly string[]
  /** Why the trip is left out. */
  readonly skipped: string | undefined
}

/** Reasons not to begin. Maintenance is one of the faults of a status. */
export function refusalsOf({ own, others, obstacles }: Survey): readonly string[] {
  const faults = new Map<string, string>()
  for (const answer of [own, ...others])
    for (const reason of faultsOf(answer))
      if (!faults.has(reason)) faults.set(reason, `${answer.status.node.name} reports: ${reason}`)
  return [...faults.values(), ...obstacles]
}

export function faultsOf(answer: StatusAnswer): readonly string[] {
  const verdict = judge(answer)
  if (verdict.kind === "healthy") return []
  const reasons = reasonsOf(verdict)
  return reasons.length > 0 ? reasons : [`the status is ${verdict.kind}`]
}

/** Without a name, the trips of all services that run at this site. A ticket visits each site only once. */
export function tripsOf(survey: Survey, name: string | undefined): readonly Trip[] {
  const { config, own } = survey
  const running = config.services.filter((service) => stateOf(own.status, service)?.state === "running")
  if (name !== undefined && !running.some((service) => service.name === name))
    throw usageFailure(whyNotHere(survey, name))
  const chosen = running.filter((service) => name === undefined || service.name === name)
  const leaders = chosen.filter((each) => chosen.find(({ ticket }) => ticket === each.ticket) === each)
  return [
    ...chosen.flatMap((service) => nodeTrips(survey, service, running)),
    ...leaders.flatMap((service) => siteTrips(survey, service, running)),
  ]
}

function whyNotHere({ config, own: { status } }: Survey, name: string): string {
  if (config.clones?.some((clone) => clone.name === name))
    return `${name} is a clone: it runs on all of its nodes and never fails over`
  const service = config.services.find((each) => each.name === name)
  if (service === undefined) return `there is no service ${name}`
  const { held, holder } = status.rights.mandates.find(({ ticket }) => ticket === service.ticket) ?? {}
  if (held === false && holder !== undefined)
    return `site ${holder} holds the ticket of ${name}; run the command there`
  return `${name} is not running at this site; see quorumbeat status`
}

function stateOf(status: NodeStatus, { name }: ServiceConfig): NodeStatus["services"][number] | undefined {
  return status.services.find((each) => each.name === name)
}

function nodesAt({ nodes }: ClusterConfig, service: ServiceConfig, site: string): readonly string[] {
  return service.nodes.flatMap((id) => nodes.find((node) => node.id === id && node.site === site)?.name ?? [])
}

function tripFrom(
  status: NodeStatus,
  service: ServiceConfig,
  moving: readonly ServiceConfig[],
  running: readonly ServiceConfig[],
): Omit<Trip, "kind" | "to" | "skipped"> {
  const dependents = running.filter(
    (each) => !moving.includes(each) && moving.some(({ name }) => each.after?.includes(name)),
  )
  return {
    service: service.name,
    from: stateOf(status, service)?.owner ?? "",
    moves_along: moving.filter((each) => each !== service).map(({ name }) => name),
    dependents: dependents.map(({ name }) => name),
  }
}

function nodeTrips(survey: Survey, service: ServiceConfig, running: readonly ServiceConfig[]): Trip[] {
  const { status } = survey.own
  const group = new Set([service])
  for (const leader of group)
    for (const each of running) if (each.onlyWith?.includes(leader.name)) group.add(each)
  const moving = [...group]
  const trip = tripFrom(status, service, moving, running)
  return nodesAt(survey.config, service, status.node.site)
    .filter((to) => to !== trip.from)
    .map((to) => {
      const obstacles = moving.map((each) => {
        const obstacle =
          obstacleOn(survey.config, status, each, to) ?? neighbourObstacle(survey, each, to, moving)
        return obstacle === undefined || each === service
          ? obstacle
          : `${each.name} could not follow: ${obstacle}`
      })
      return { ...trip, kind: "node", to, skipped: obstacles.find((each) => each !== undefined) }
    })
}

/** Why the node cannot take the service, according to a status of the node's own site. */
function obstacleOn(
  config: ClusterConfig,
  status: NodeStatus,
  service: ServiceConfig,
  to: string,
): string | undefined {
  const state = stateOf(status, service)
  if (state === undefined || !nodesAt(config, service, status.node.site).includes(to))
    return `${to} may not run it`
  if ([status.node, ...status.peers].some(({ name, standby }) => name === to && standby))
    return `${to} is in standby`
  const unable = state.unable.find(({ node }) => node === to)
  if (unable !== undefined) return `${to} is unable to run it: ${unable.detail}`
  if (state.failures.some(({ node, count }) => node === to && count >= state.migration_threshold))
    return `it has failed too often on ${to}`
  if (state.replicas?.some(({ node, in_sync }) => node === to && in_sync) === false)
    return `the replica on ${to} is not in sync and may lack writes`
  return undefined
}

/** Obstacles that come from other services, or from a setting that could not be restored. */
function neighbourObstacle(
  { config, own: { status } }: Survey,
  service: ServiceConfig,
  to: string,
  moving: readonly ServiceConfig[],
): string | undefined {
  const { mode, preferred, owner } = stateOf(status, service) ?? {}
  // Restoring the preference would also allow one automatic start.
  if (mode === "manual" && preferred !== undefined && preferred !== owner)
    return `it is in manual mode and waits to move to ${preferred}`
  for (const other of config.services.filter((each) => !moving.includes(each))) {
    const isThere = stateOf(status, other)?.owner === to
    const isRival = service.antiAffinity?.includes(other.name) || other.antiAffinity?.includes(service.name)
    if (isThere && isRival) return `${other.name} runs on ${to} (anti_affinity)`
    if (!isThere && service.onlyWith?.includes(other.name))
      return `${other.name} does not run on ${to} (only_with)`
  }
  return undefined
}

function siteTrips(survey: Survey, service: ServiceConfig, running: readonly ServiceConfig[]): Trip[] {
  const { config, own, others } = survey
  const all = config.services.filter(({ ticket }) => ticket === service.ticket)
  const moving = running.filter((each) => all.includes(each))
  const sites = config.tickets.find(({ name }) => name === service.ticket)?.sites ?? []
  return sites
    .filter((to) => to !== own.status.node.site)
    .map((to) => {
      const there = others.find(({ status }) => status.node.site === to)?.status
      const obstacles = all.map((each) =>
        there === undefined ? `site ${to} does not answer` : obstacleAt(survey, there, each),
      )
      const skipped = obstacles.find((each) => each !== undefined)
      return { ...tripFrom(own.status, service, moving, running), kind: "site", to, skipped }
    })
}

/** Each site has its own modes, so a ticket move could start or stop a service that an operator did not. */
function obstacleAt({ config, own }: Survey, there: NodeStatus, service: ServiceConfig): string | undefined {
  const { name } = service
  const { site } = there.node
  const nodes = nodesAt(config, service, site)
  const [here, remote] = [stateOf(own.status, service), stateOf(there, service)]
  const isWanted = remote?.mode === "automatic" && remote.reason_code !== "stopped-by-operator"
  if (here?.state !== "running") {
    const wouldStart = nodes.length > 0 && (isWanted || remote?.reason_code === "no-ticket")
    return wouldStart ? `${name} is stopped here, but would start at ${site}` : undefined
  }
  if (nodes.length === 0) return `no node of ${site} may run ${name}`
  if (here.mode === "manual") return `${name} is in manual mode, so it would not start again here`
  if (!isWanted) return `${name} is stopped or in manual mode at ${site}`
  const obstacles = nodes.map((node) => obstacleOn(config, there, service, node))
  return obstacles.includes(undefined) ? undefined : `no node can take ${name}: ${obstacles.join("; ")}`
}
