/**
 * The maximum downtime of a service after one fault, computed from the timings: for each kind of fault what
 * happens, the bound, and how it adds up.
 *
 * The bounds hold while nothing else fails, while passes and event loops keep within their budgets
 * (`pass_ms`, `lateness_ms`), and while witness and WAN answer within the times assumed below. The time that
 * a service needs to start comes on top. Tests compare the bounds with simulated clusters of the same
 * configuration.
 */

import { never } from "../assert.ts"
import { enabledFences } from "../configuration/checks/hazards.ts"
import type {
  ClusterConfig,
  NodeConfig,
  ServiceConfig,
  SiteConfig,
  Timings,
} from "../configuration/cluster.ts"
import type { Kinds } from "../configuration/kind.ts"
import { defaults, wanPatience } from "../configuration/profiles.ts"
import { siteLayout, standingIn, ticketVoters } from "../configuration/votes.ts"
import { outlasted, restMax, slowdownMax } from "../handover.ts"
import { type Millis, millis, type NodeId, stretched } from "../units.ts"
import { resetSurelyAfter } from "../watchdog.ts"
import { figure } from "./figure.ts"
import { serviceFaults } from "./service-faults.ts"
import { othersOnTicket, siteLossLimit } from "./site-loss.ts"

/** Assumptions about the network outside the ring, printed next to the bounds. */
export const assumed = {
  /** From sending a claim to its answer, without the arbitration window. */
  witnessAnswer: millis(250),
  /** The witness holds back claims that would change the holder, in case rival claims arrive (SPEC W10). */
  arbitrationWindow: millis(50),
  /** Between two sites, one way. */
  wanDelay: millis(100),
  /** From ordering a durable write to its end. */
  write: millis(50),
} as const

export interface FaultBound {
  readonly fault: string
  readonly outcome: string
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

/** The longest automatic failovers; `undefined` if there is none. */
export interface TakeoverBounds {
  /** To another node of the site. */
  readonly node: Millis | undefined
  /** To another site. */
  readonly site: Millis | undefined
}

/**
 * Passes from the first join to the installed membership: joins, commit token, reports, and two until all
 * members have them.
 */
const formingPasses = 6
/**
 * Passes until an ordered message is delivered everywhere: one to pick it up, two until all members have it.
 */
export const orderPasses = 3
/** Heartbeats that must be missing before another site treats the holder as gone (SPEC M10). */
const heartbeatsMissing = 3

/** Every kind of fault that the service can encounter in this cluster. */
export function faultBounds(
  config: ClusterConfig,
  service: ServiceConfig,
  kinds: Kinds,
): readonly FaultBound[] {
  const scene = sceneOf(config, service)
  return [...clusterFaults(scene), ...serviceFaults(service, scene.times.order, kinds)]
}

function clusterFaults(scene: Scene): readonly FaultBound[] {
  return [
    ...scene.sites.flatMap((site) => nodeFaults(scene, site)),
    ...siteFaults(scene),
    ...witnessFaults(scene),
  ]
}

/** The deaths of single nodes, and the loss of the service's site if its ticket has another. */
export function lossBounds(
  config: ClusterConfig,
  service: ServiceConfig,
): { readonly nodes: readonly FaultBound[]; readonly site: FaultBound | undefined } {
  const scene = sceneOf(config, service)
  return { nodes: scene.sites.flatMap((site) => nodeFaults(scene, site)), site: siteFaults(scene)[0] }
}

function sceneOf(config: ClusterConfig, service: ServiceConfig): Scene {
  const ticket = config.tickets.find(({ name }) => name === service.ticket)
  const sites = config.sites.filter(({ name }) => ticket?.sites.includes(name))
  return { config, service, sites, times: timesOf(config, service) }
}

export function takeoverBounds(config: ClusterConfig, service: ServiceConfig): TakeoverBounds {
  const bounds = clusterFaults(sceneOf(config, service))
  const longest = (successor: FaultBound["successor"]): Millis | undefined => {
    const times = bounds.flatMap((bound) =>
      bound.successor === successor && bound.worst !== undefined ? [bound.worst] : [],
    )
    return times.length === 0 ? undefined : millis(Math.max(...times))
  }
  return { node: longest("node"), site: longest("site") }
}

/** From the death of a node until the other members may act again. */
export function viewBound(timings: Timings, needsWitness: boolean): number {
  return newView(ringTimesOf(timings), needsWitness ? "needs-witness" : "majority-alone").total
}

/** Like `takeoverBounds` for a node, but for the membership and the fence devices of the moment. */
export function nodeTakeoverBound(
  config: ClusterConfig,
  service: ServiceConfig,
  state: { readonly needsWitness: boolean; readonly deadDevices: readonly string[] },
): number | undefined {
  const { order } = ringTimesOf(config.timings)
  const proof = marginOf(config, service) ?? fenceOf(config, service, order, state.deadDevices)
  if (proof === undefined) return undefined
  return viewBound(config.timings, state.needsWitness) + proof + order + otherStarts(config, service)
}

/** A few starts fit into the budgets of the ring. Each further one is assumed to take this many ms. */
const starts = { included: 8, each: 4 }

/** Gated services fail over at the same instant, and one process starts them all. */
function otherStarts({ services }: ClusterConfig, service: ServiceConfig): number {
  if (service.proof.kind !== "gate") return 0
  const together = services.filter(
    ({ proof, nodes }) => proof.kind === "gate" && nodes.some((id) => service.nodes.includes(id)),
  )
  return Math.max(together.length - starts.included, 0) * starts.each
}

/** How long a primary takes no writes after it lost a replica that it waits for. */
export function writePause(timings: Timings, patience = defaults.patience): number {
  return patience + 2 * progressInterval + leavingOf(ringTimesOf(timings))
}

interface Scene {
  readonly config: ClusterConfig
  readonly service: ServiceConfig
  readonly sites: readonly SiteConfig[]
  readonly times: Times
}

/** The parts that bounds are made of. */
interface Times {
  /** From the death of a node until it is declared failed (as in T1). */
  readonly detect: number
  readonly form: number
  /** From the death until activateAt. A survivor may have handled the token one pass later (SPEC L4). */
  readonly debt: number
  readonly order: number
  /** How long the owner's lease file still lets the owner act when another node dies (SPEC Q6). */
  readonly leaseLeft: number
  /**
   * From the end of its rights until a lost owner is guaranteed to have stopped; `undefined` if an operator
   * has to confirm it.
   */
  readonly margin: number | undefined
  /**
   * Until fence devices have turned the owner off and the confirmation is ordered; `undefined` if a node has
   * no device.
   */
  readonly fence: number | undefined
  /** Until a membership that needs the witness has its vote and all members know it. */
  readonly voice: number
}

type RingTimes = Omit<Times, "margin" | "fence">

function timesOf(config: ClusterConfig, service: ServiceConfig): Times {
  const times = ringTimesOf(config.timings)
  return { ...times, margin: marginOf(config, service), fence: fenceOf(config, service, times.order, []) }
}

function ringTimesOf(t: Timings): RingTimes {
  const order = orderPasses * t.pass
  return {
    detect: t.heartbeat + 2 * t.pass + t.misses * t.retransmit + t.lateness,
    form: formingPasses * t.pass,
    debt: t.pass + stretched(t.lease, t.rho),
    order,
    leaseLeft: t.lease - t.heartbeat - 2 * t.pass - slowdownMax * restMax,
    // The first answer may bring a memo of another membership. The plan is then written with one more claim
    // (SPEC VL5).
    voice: 2 * assumed.witnessAnswer + assumed.arbitrationWindow + assumed.write + order,
  }
}

function marginOf({ nodes, timings }: ClusterConfig, service: ServiceConfig): number | undefined {
  switch (service.proof.kind) {
    case "self-lease":
      return outlasted(service.proof.margin, timings.rho)
    case "watchdog":
      return Math.max(
        ...nodes.flatMap(({ id, watchdog }) =>
          watchdog !== undefined && service.nodes.includes(id)
            ? [resetSurelyAfter(watchdog.timeout, timings.rho)]
            : [],
        ),
      )
    // The kernel closes the gate when the lease ends.
    case "gate":
      return 0
    case "operator":
      return undefined
    default:
      return never(service.proof)
  }
}

/**
 * Only the first level without a dead device, because a failure of that level would be a second fault. Each
 * agent runs `off`, then `status`.
 */
function fenceOf(
  config: ClusterConfig,
  service: ServiceConfig,
  order: number,
  dead: readonly string[],
): number | undefined {
  const fences = enabledFences(config)
  const times = service.nodes.map((id) => {
    const devices = fences.filter((device) => device.nodes.some(({ node }) => node === id))
    const broken = devices.filter(({ name }) => dead.includes(name)).map(({ level }) => level)
    const first = Math.min(...devices.map(({ level }) => level).filter((level) => !broken.includes(level)))
    return Math.max(
      ...devices.filter(({ level }) => level === first).map(({ delay, timeout }) => delay + 2 * timeout),
    )
  })
  return times.every(Number.isFinite) ? Math.max(...times) + order : undefined
}

const standings = ["majority-alone", "needs-witness", "minority"] as const

/** The nodes of a site, grouped by the quorum that the site has without them. */
function nodeFaults(scene: Scene, site: SiteConfig): readonly FaultBound[] {
  const { config } = scene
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
      scene.service.nodes.some((id) => id !== dead && nodes.some((node) => node.id === id))
    const owners = group.filter(({ id }) => scene.service.nodes.includes(id))
    const here = owners.filter(({ id }) => successors(id))
    const away = owners.filter(({ id }) => !successors(id))
    if (standing === "minority") return [siteStops(scene, site, `${who} dies`)]
    return [
      ...(here.length > 0 ? [ownerDies(scene, who, standing)] : []),
      ...(away.length > 0 ? [noSuccessor(scene, site, who)] : []),
      ...(nodes.length > 1 ? [bystanderDies(scene, who, standing)] : []),
    ]
  })
}

function nameGroup(site: SiteConfig, all: readonly NodeConfig[], group: readonly NodeConfig[]): string {
  return group.length === all.length && group.length > 1
    ? `one node of ${site.name}`
    : group.map(({ name }) => name).join(" or ")
}

function ownerDies({ config, service, times }: Scene, who: string, standing: string): FaultBound {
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

/**
 * Until a new membership may act: the old leases of absent members have expired, the membership is installed,
 * and it has the witness's vote if it needs that.
 */
function newView(times: RingTimes, standing: string): { readonly total: number; readonly figures: string } {
  const { debt, detect, form, voice } = times
  const formed = `detect ${figure(detect)} + form ${figure(form)}`
  return standing === "needs-witness"
    ? {
        total: Math.max(debt, detect + form + voice),
        figures: `max(lease' ${figure(debt)}, ${formed} + voice ${figure(voice)})`,
      }
    : {
        total: Math.max(debt, detect + form),
        figures: `max(lease' ${figure(debt)}, ${formed})`,
      }
}

function bystanderDies({ times }: Scene, who: string, standing: string): FaultBound {
  const { total, figures } = newView(times, standing)
  return {
    fault: `${who} dies, not running the service`,
    outcome: "stays, and may pause",
    worst: millis(Math.max(0, total - times.leaseLeft)),
    figures: `${figures} - lease left ${figure(times.leaseLeft)}`,
  }
}

function noSuccessor(scene: Scene, site: SiteConfig, who: string): FaultBound {
  const { config, service, times } = scene
  const fault = `${who} dies, running the service`
  // The site lets the ticket expire, once it has a membership without the node (SPEC RS21).
  if (siteLossLimit(config, service) === undefined && othersOnTicket(config, service).length === 0) {
    const { worst, figures, ...lost } = siteLost(scene, fault)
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
function siteStops(scene: Scene, site: SiteConfig, fault: string): FaultBound {
  if (scene.sites.length < 2)
    return {
      fault,
      outcome: `stops until ${site.name} has quorum again`,
      worst: undefined,
      figures: "",
    }
  return siteLost(scene, fault)
}

function siteFaults(scene: Scene): readonly FaultBound[] {
  const { sites, config, service } = scene
  const { mandateTtl, voiceTtl } = config.timings
  // The vote that was renewed last: that of the other site, or that of the witness, which was woken before
  // the witness failed.
  const last = voiceTtl > mandateTtl ? `voice_ttl ${figure(voiceTtl)}` : `mandate_ttl ${figure(mandateTtl)}`
  if (sites.length < 2) return []
  const witnessVotes = ticketVoters(config, service.ticket).some(({ kind }) => kind === "witness")
  const goesOn = sites.length > 2 || witnessVotes
  const unless = (outcome: string, stays: string) =>
    goesOn ? withoutOtherSite(scene, stays) : { outcome, worst: undefined, figures: "" }
  return [
    siteLost(scene, "the site that holds the ticket is lost"),
    {
      fault: "another site is lost",
      ...unless("stops, because one of two sites is not a majority", "stays"),
    },
    {
      fault: sites.length > 2 ? "a site without the ticket is cut off from the others" : "the WAN is cut",
      ...unless(
        "stops everywhere, because no witness breaks the tie",
        "stays at the site that holds the ticket",
      ),
    },
    ...(witnessVotes
      ? [
          {
            fault: "the WAN is cut and the witness cannot be reached",
            outcome: `stops everywhere within ${last}`,
            worst: undefined,
            figures: "",
          },
        ]
      : []),
  ]
}

function siteLost({ config, sites, service, times }: Scene, fault: string): FaultBound {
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
    outcome: `the next site in order takes over${isReplicated ? ", with all writes if it is in sync" : ""}`,
    worst: millis(free + claim + times.margin + times.order + set),
    figures: `mandate_ttl' ${figure(ttl)} + seen ${figure(seen)}${ranks} + claim ${figure(claim)} + margin ${figure(times.margin)} + order ${figure(times.order)}${isReplicated ? ` + set ${figure(set)}` : ""}`,
    successor: "site",
  }
}

/** Until the voters have stored a set with a leaving node, and the next set is ordered (SPEC RS24). */
function leavingOf({ order }: RingTimes): number {
  return Math.max(assumed.witnessAnswer, 2 * assumed.wanDelay + order) + 2 * (assumed.write + order)
}

/** The outcome when a primary loses the replicas of another site. */
function withoutOtherSite(
  { config, service, sites, times }: Scene,
  stays: string,
): Omit<FaultBound, "fault"> {
  if (service.otherSites === undefined) return { outcome: stays, worst: millis(0), figures: "" }
  const { alone, synchronous = 1 } = service
  const patience = wanPatience(config.timings, service.patience)
  const nodes = config.nodes.filter(({ id }) => service.nodes.includes(id))
  const fewest = Math.min(...sites.map(({ name }) => nodes.filter(({ site }) => site !== name).length))
  if (alone === "wait" && fewest <= synchronous)
    return { outcome: `${stays}, and takes no writes (alone = "wait")`, worst: undefined, figures: "" }
  const set = leavingOf(times)
  return {
    outcome: `${stays}, and writes pause`,
    worst: millis(writePause(config.timings, patience)),
    figures: `patience ${figure(patience)} + progress ${figure(2 * progressInterval)} + set ${figure(set)}`,
  }
}

/** Interval in ms between a primary's reports. One detects a missing replica, and the next drops it. */
const progressInterval = 250

function witnessFaults({ config, sites }: Scene): readonly FaultBound[] {
  if (config.witness === undefined) return []
  const wan = sites.length > 1 ? " and the sites hear each other" : ""
  return [
    {
      fault: "the witness cannot be reached",
      outcome: `stays, while each site has a majority alone${wan}`,
      worst: millis(0),
      figures: "",
    },
  ]
}
