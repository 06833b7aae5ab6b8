/**
 * The maximum downtime of a service after one fault, computed from the timings: for each kind of fault what
 * happens, the bound, and how it adds up.
 *
 * The bounds hold while nothing else fails, while passes and event loops keep within their budgets
 * (`passTime`, `lateness_ms`), and while witness and WAN answer within the times assumed below. The time that
 * a service needs to start comes on top. Tests compare the bounds with simulated clusters of the same
 * configuration.
 */

import type { ClusterConfig, NodeConfig, ServiceConfig, SiteConfig } from "../configuration/cluster.ts"
import type { Kinds } from "../configuration/kind.ts"
import { wanPatience } from "../configuration/profiles.ts"
import { siteLayout, standingIn, ticketVoters } from "../configuration/votes.ts"
import { type Millis, millis, type NodeId, stretched } from "../units.ts"
import {
  answerBeforeRestart,
  assumed,
  leavingOf,
  newView,
  otherStarts,
  progressInterval,
  restartTime,
  type Times,
  timesOf,
  writePause,
} from "./durations.ts"
import { figure } from "./figure.ts"
import { isLeaseTooShort, leaseNeeded, type RingSize, ringAt } from "./next-ring.ts"
import { serviceFaults } from "./service-faults.ts"
import { othersOnTicket, siteLossLimit } from "./site-loss.ts"

export interface FaultBound {
  /** Identifies the entry in `config check --json`, so its wording does not change. */
  readonly fault: string
  /** Printed instead of `fault`. */
  readonly words?: string
  /** The fault without its circumstances, if `fault` has any. */
  readonly loss?: string
  /** If `stays` is set, this continues the words "keeps running". */
  readonly outcome: string
  /** The service keeps its node. */
  readonly stays?: true
  /** The end of `outcome` that warns of a restart instead of a pause. `worst` does not cover the restart. */
  readonly restartRisk?: string
  /** The timing that bounds the stop that `outcome` announces. */
  readonly stopsWithin?: { readonly key: string; readonly time: Millis }
  /** The maximum downtime; `undefined` if the service stays down until something is repaired. */
  readonly worst: Millis | undefined
  /** How the bound adds up; empty if there is nothing to add. */
  readonly figures: string
  /** Where the service starts again without an operator. */
  readonly successor?: "node" | "site"
  /** The failover waits until an operator confirms the fencing. */
  readonly isBlocked?: true
  /** The service itself has failed, and its node has not. */
  readonly isRestarted?: true
}

/** In the words of the proof sheet. */
export function outcomeText({ outcome, stays, stopsWithin: limit }: FaultBound): string {
  return `${stays ? "keeps running" : ""}${outcome}${limit ? ` within ${limit.key} ${figure(limit.time)}` : ""}`
}

/** The longest automatic failovers; `undefined` if there is none. */
export interface TakeoverBounds {
  /** To another node of the site. */
  readonly node: Millis | undefined
  /** To another site. */
  readonly site: Millis | undefined
}

/** Heartbeats that must be missing before another site treats the holder as gone (SPEC M10). */
const heartbeatsMissing = 3

/** Every kind of fault that the service can encounter in this cluster. */
export function faultBounds(
  config: ClusterConfig,
  service: ServiceConfig,
  kinds: Kinds,
): readonly FaultBound[] {
  const setting = settingOf(config, service)
  return [...clusterFaults(setting), ...serviceFaults(service, setting.times.order, kinds)]
}

function clusterFaults(setting: ServiceSetting): readonly FaultBound[] {
  return [
    ...setting.sites.flatMap((site) => nodeFaults(setting, site)),
    ...siteFaults(setting),
    ...witnessFaults(setting),
  ]
}

/** The deaths of single nodes, and the loss of the service's site if its ticket has another. */
export function lossBounds(
  config: ClusterConfig,
  service: ServiceConfig,
): { readonly nodes: readonly FaultBound[]; readonly site: FaultBound | undefined } {
  const setting = settingOf(config, service)
  return { nodes: setting.sites.flatMap((site) => nodeFaults(setting, site)), site: siteFaults(setting)[0] }
}

function settingOf(config: ClusterConfig, service: ServiceConfig): ServiceSetting {
  const ticket = config.tickets.find(({ name }) => name === service.ticket)
  const sites = config.sites.filter(({ name }) => ticket?.sites.includes(name))
  return { config, service, sites, times: timesOf(config, service) }
}

export function takeoverBounds(config: ClusterConfig, service: ServiceConfig): TakeoverBounds {
  const bounds = clusterFaults(settingOf(config, service))
  const longest = (successor: FaultBound["successor"]): Millis | undefined => {
    const times = bounds.flatMap((bound) =>
      bound.successor === successor && bound.worst !== undefined ? [bound.worst] : [],
    )
    return times.length === 0 ? undefined : millis(Math.max(...times))
  }
  return { node: longest("node"), site: longest("site") }
}

interface ServiceSetting {
  readonly config: ClusterConfig
  readonly service: ServiceConfig
  readonly sites: readonly SiteConfig[]
  readonly times: Times
}

const standings = ["majority-alone", "needs-witness", "minority"] as const

/** The nodes of a site, grouped by the quorum that the site has without them. */
function nodeFaults(setting: ServiceSetting, site: SiteConfig): readonly FaultBound[] {
  const { config } = setting
  const nodes = config.nodes.filter((node) => node.site === site.name)
  const layout = siteLayout(config, site.name)
  const without = nodes.map(({ id }) => {
    const rest = nodes.map((node) => node.id).filter((other) => other !== id)
    return rest.length === 0 ? "minority" : standingIn(layout, rest).kind
  })
  return standings.flatMap((standing) => {
    const group = nodes.filter((_, index) => without[index] === standing)
    if (group.length === 0) return []
    const who = nameGroup(site, nodes, group)
    const successors = (dead: NodeId): boolean =>
      setting.service.nodes.some((id) => id !== dead && nodes.some((node) => node.id === id))
    const owners = group.filter(({ id }) => setting.service.nodes.includes(id))
    const here = owners.filter(({ id }) => successors(id))
    const away = owners.filter(({ id }) => !successors(id))
    if (standing === "minority") return [siteStops(setting, site, `${who} dies`)]
    const owner = { loss: `${who} dies`, words: `${who} dies while it runs the service` }
    const bystander = { words: `${who} dies while another node runs the service` }
    return [
      ...(here.length > 0 ? [{ ...ownerDies(setting, who, standing), ...owner }] : []),
      ...(away.length > 0 ? [{ ...noSuccessor(setting, site, who), ...owner }] : []),
      ...(nodes.length > 1 ? [{ ...bystanderDies(setting, site, who, standing), ...bystander }] : []),
    ]
  })
}

function nameGroup(site: SiteConfig, all: readonly NodeConfig[], group: readonly NodeConfig[]): string {
  return group.length === all.length && group.length > 1
    ? `one node of ${site.name}`
    : group.map(({ name }) => name).join(" or ")
}

function ownerDies({ config, service, times }: ServiceSetting, who: string, standing: string): FaultBound {
  const fault = `${who} dies, running the service`
  const proof = times.margin ?? times.fence
  if (proof === undefined) return blocked(fault)
  const { total, figures } = newView(times, standing)
  const word = times.margin === undefined ? "fence" : "margin"
  const queued = otherStarts(config, service)
  return {
    fault,
    outcome:
      standing === "needs-witness"
        ? "the other nodes continue with the witness's vote"
        : "the other nodes continue",
    worst: millis(total + proof + times.order + queued),
    figures: `${figures} + ${word} ${figure(proof)} + order ${figure(times.order)}${queued > 0 ? ` + other starts ${figure(queued)}` : ""}`,
    successor: "node",
  }
}

function bystanderDies(
  { config, times }: ServiceSetting,
  site: SiteConfig,
  who: string,
  standing: string,
): FaultBound {
  const { total, figures } = newView(times, standing)
  const size = ringAt(config, site.name)
  const fault = `${who} dies, not running the service`
  const pause = Math.max(0, total - times.leaseLeft)
  const pauseFigures = `${figures} - lease left ${figure(times.leaseLeft)}`
  if (isLeaseTooShort(config.timings, size))
    return {
      fault,
      outcome: `restarts, if its lease ends first: lease_ms is below ${leaseNeeded(config.timings, size)} (T21)`,
      worst: millis(pause + restartTime(config)),
      figures: `${pauseFigures} + restart ${figure(restartTime(config))}, and its own stop`,
    }
  const restart = standing === "needs-witness" ? restartByWitness(config, size) : ""
  return {
    fault,
    stays: true,
    outcome: `, and may pause${restart}`,
    restartRisk: restart,
    worst: millis(pause),
    figures: pauseFigures,
  }
}

/** Empty if a witness that answers within the assumed time is fast enough. */
function restartByWitness(config: ClusterConfig, size: RingSize): string {
  const answer = answerBeforeRestart(config, size)
  return answer < assumed.witnessAnswer
    ? `; may restart if the witness needs more than ${answer} ms to answer`
    : ""
}

function noSuccessor(setting: ServiceSetting, site: SiteConfig, who: string): FaultBound {
  const { config, service, times } = setting
  const fault = `${who} dies, running the service`
  // The site lets the ticket expire, once it has a membership without the node (SPEC RS21).
  if (siteLossLimit(config, service) === undefined && othersOnTicket(config, service).length === 0) {
    const { worst, figures, ...lost } = siteLost(setting, fault)
    const { total } = newView(times, "needs-witness")
    return { ...lost, worst: worst && millis(total + worst), figures: `view ${figure(total)} + ${figures}` }
  }
  return {
    fault,
    outcome: `stops until an operator moves the ticket, because no other node of ${site.name} can run the service`,
    worst: undefined,
    figures: "",
  }
}

function blocked(fault: string): FaultBound {
  return {
    fault,
    outcome: "blocked until `quorumbeat fence confirm` (proof operator)",
    isBlocked: true,
    worst: undefined,
    figures: "",
  }
}

/** The site loses its quorum, with the same effect as the loss of the site. */
function siteStops(setting: ServiceSetting, site: SiteConfig, fault: string): FaultBound {
  if (setting.sites.length < 2)
    return {
      fault,
      outcome: `stops until ${site.name} has quorum again`,
      worst: undefined,
      figures: "",
    }
  return siteLost(setting, fault)
}

function siteFaults(setting: ServiceSetting): readonly FaultBound[] {
  const { sites, config, service } = setting
  const { mandateTtl, voiceTtl } = config.timings
  // The vote that was renewed last: that of the other site, or that of the witness, which was woken before
  // the witness failed.
  const stopsWithin =
    voiceTtl > mandateTtl ? { key: "voice_ttl", time: voiceTtl } : { key: "mandate_ttl", time: mandateTtl }
  if (sites.length < 2) return []
  const witnessVotes = ticketVoters(config, service.ticket).some(({ kind }) => kind === "witness")
  const goesOn = sites.length > 2 || witnessVotes
  const unless = (outcome: string, where: string) =>
    goesOn
      ? { stays: true as const, ...withoutOtherSite(setting, where) }
      : { outcome, worst: undefined, figures: "" }
  return [
    siteLost(setting, "the site that holds the ticket is lost"),
    {
      fault: "another site is lost",
      ...unless("stops, because one of two sites is not a majority", ""),
    },
    {
      fault: sites.length > 2 ? "a site without the ticket is cut off from the others" : "the WAN is cut",
      ...unless("stops everywhere, because no witness breaks the tie", " at the site that holds the ticket"),
    },
    ...(witnessVotes
      ? [
          {
            fault: "the WAN is cut and the witness cannot be reached",
            outcome: "stops everywhere",
            stopsWithin,
            worst: undefined,
            figures: "",
          },
        ]
      : []),
  ]
}

function siteLost({ config, sites, service, times }: ServiceSetting, fault: string): FaultBound {
  const t = config.timings
  const voters = ticketVoters(config, service.ticket)
  if (sites.length === 2 && voters.length === 2)
    return {
      fault,
      outcome: "stops, because one of two sites is not a majority",
      worst: undefined,
      figures: "",
    }
  if (service.replicas === true && service.otherSites === undefined)
    return {
      fault,
      outcome: "stops until the site is back, or until `quorumbeat service accept-loss` at another one",
      worst: undefined,
      figures: "",
    }
  if (times.margin === undefined) return blocked(fault)
  const ttl = stretched(t.mandateTtl, t.rho)
  // A vote binds from its delivery. The witness's vote is idle, unless the sites did not hear each other
  // just before (SPEC M12).
  const seen = assumed.wanDelay + times.order + assumed.write
  const turn = Math.max(heartbeatsMissing * t.wanHeartbeat, t.wanSilent) + assumed.wanDelay
  const free =
    sites.length > 2 ? ttl + seen + (sites.length - 1) * t.claimStagger : Math.max(ttl + seen, turn)
  // A claim that meets a higher epoch is made a second time.
  const claim = 2 * (2 * assumed.wanDelay + assumed.witnessAnswer + times.order + assumed.write)
  const ranks = sites.length > 2 ? ` + rank ${figure((sites.length - 1) * t.claimStagger)}` : ""
  const isReplicated = service.replicas === true
  const set = isReplicated ? leavingOf(times) : 0
  return {
    fault,
    outcome: `${sites.length === 2 ? "the other site" : "the next site of the ticket"} takes over${isReplicated ? ", with all writes if it is in sync" : ""}`,
    worst: millis(free + claim + times.margin + times.order + set),
    figures: `mandate_ttl' ${figure(ttl)} + seen ${figure(seen)}${ranks} + claim ${figure(claim)} + margin ${figure(times.margin)} + order ${figure(times.order)}${isReplicated ? ` + set ${figure(set)}` : ""}`,
    successor: "site",
  }
}

/** The outcome when a primary loses the replicas of another site. */
function withoutOtherSite(
  { config, service, sites, times }: ServiceSetting,
  where: string,
): Omit<FaultBound, "fault"> {
  if (service.otherSites === undefined) return { outcome: where, worst: millis(0), figures: "" }
  const { alone, synchronous = 1 } = service
  const patience = wanPatience(config.timings, service.patience)
  const nodes = config.nodes.filter(({ id }) => service.nodes.includes(id))
  const fewest = Math.min(...sites.map(({ name }) => nodes.filter(({ site }) => site !== name).length))
  if (alone === "wait" && fewest <= synchronous)
    return { outcome: `${where}, and takes no writes (alone = "wait")`, worst: undefined, figures: "" }
  const set = leavingOf(times)
  return {
    outcome: `${where}, and writes pause`,
    worst: millis(writePause(config, patience)),
    figures: `patience ${figure(patience)} + progress ${figure(2 * progressInterval)} + set ${figure(set)}`,
  }
}

function witnessFaults({ config, sites }: ServiceSetting): readonly FaultBound[] {
  if (config.witness === undefined) return []
  return [
    {
      fault: "the witness cannot be reached",
      stays: true,
      outcome: `, as long as ${conditionWithoutWitness(config, sites)}`,
      worst: millis(0),
      figures: "",
    },
  ]
}

function conditionWithoutWitness(config: ClusterConfig, sites: readonly SiteConfig[]): string {
  if (sites.length > 1) return "the sites reach each other, and each has quorum without the witness"
  const nodes = config.nodes.filter(({ site }) => site === sites[0]?.name)
  const needsOther = ({ id, site }: NodeConfig): boolean =>
    standingIn(siteLayout(config, site), [id]).kind !== "majority-alone"
  return nodes.length === 2 && nodes.every(needsOther)
    ? "both nodes are up and reach each other"
    : "its site has quorum without the witness"
}
