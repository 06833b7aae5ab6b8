/** How long the steps of a failover take at most. `failover.ts` adds them up for each fault. */
import { never } from "../assert.ts"
import { enabledFences } from "../configuration/checks/hazards.ts"
import type { ClusterConfig, ServiceConfig } from "../configuration/cluster.ts"
import { defaults } from "../configuration/profiles.ts"
import { outlasted, restMax, slowdownMax } from "../handover.ts"
import { millis, stretched } from "../units.ts"
import { resetSurelyAfter } from "../watchdog.ts"
import { figure } from "./figure.ts"
import {
  formingPasses,
  formingTime,
  lapsePatience,
  largestRing,
  passTime,
  type RingSize,
  renewalGap,
} from "./next-ring.ts"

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

/**
 * Passes until an ordered message is delivered everywhere: one to pick it up, two until all members have it.
 */
const orderPasses = 3

/** Until an ordered message is delivered everywhere, at the largest site. */
export function orderTime(config: ClusterConfig): number {
  return orderPasses * passTime(config.timings, largestRing(config))
}

/** What a restart adds, besides the service's own times: the ring orders its stop and its next assignment. */
export function restartTime(config: ClusterConfig): number {
  return 2 * orderTime(config)
}

/** From the death of a node until the other members may act again. */
export function viewBound(config: ClusterConfig, needsWitness: boolean): number {
  return newView(ringTimesOf(config), needsWitness ? "needs-witness" : "majority-alone").total
}

/** Like `takeoverBounds` for a node, but for the membership and the fence devices of the moment. */
export function nodeTakeoverBound(
  config: ClusterConfig,
  service: ServiceConfig,
  state: { readonly needsWitness: boolean; readonly deadDevices: readonly string[] },
): number | undefined {
  const order = orderTime(config)
  const proof = marginOf(config, service) ?? fenceOf(config, service, order, state.deadDevices)
  if (proof === undefined) return undefined
  return viewBound(config, state.needsWitness) + proof + order + otherStarts(config, service)
}

/** A few starts fit into the budgets of the ring. Each further one is assumed to take this many ms. */
export const starts = { included: 8, each: 4 }

/** Gated services fail over at the same instant, and one process starts them all. */
export function otherStarts({ services }: ClusterConfig, service: ServiceConfig): number {
  if (service.proof.kind !== "gate") return 0
  const together = services.filter(
    ({ proof, nodes }) => proof.kind === "gate" && nodes.some((id) => service.nodes.includes(id)),
  )
  return Math.max(together.length - starts.included, 0) * starts.each
}

/** How long a primary takes no writes after it lost a replica that it waits for. */
export function writePause(config: ClusterConfig, patience = defaults.patience): number {
  return patience + 2 * progressInterval + leavingOf(ringTimesOf(config))
}

/** The parts that bounds are made of. */
export interface Times {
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

export function timesOf(config: ClusterConfig, service: ServiceConfig): Times {
  const times = ringTimesOf(config)
  return { ...times, margin: marginOf(config, service), fence: fenceOf(config, service, times.order, []) }
}

/** The times at the largest site, which also bound those at the others. */
function ringTimesOf(config: ClusterConfig): RingTimes {
  const t = config.timings
  const size = largestRing(config)
  const pass = passTime(t, size)
  const order = orderTime(config)
  return {
    detect: t.heartbeat + 2 * t.pass + t.misses * t.retransmit + t.lateness,
    form: Math.max(formingPasses * t.pass, formingTime(t, size)),
    debt: pass + stretched(t.lease, t.rho),
    order,
    leaseLeft: t.lease - t.heartbeat - 2 * pass - slowdownMax * restMax,
    // The first answer may bring a memo of another membership. The plan is then written with one more claim
    // (SPEC VL5).
    voice: 2 * assumed.witnessAnswer + assumed.arbitrationWindow + assumed.write + order,
  }
}

/**
 * The longest time in ms that the witness may take for each answer, so that a membership that needs its vote
 * has it before the owners stop their services (SPEC S6).
 */
export function answerBeforeRestart(config: ClusterConfig, size: RingSize): number {
  const { timings } = config
  const left = timings.lease + lapsePatience(timings.lease) - renewalGap(timings, size).renewed
  const besideAnswers = ringTimesOf(config).voice - 2 * assumed.witnessAnswer
  return Math.max(0, Math.floor((left - besideAnswers) / 2))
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
  const fences = enabledFences(config).map((device) => ({
    ...device,
    ids: device.nodes.map(({ node }) => node),
  }))
  const times = service.nodes.map((id) => {
    const devices = fences.filter(({ ids }) => ids.includes(id))
    const broken = devices.filter(({ name }) => dead.includes(name)).map(({ level }) => level)
    const first = Math.min(...devices.map(({ level }) => level).filter((level) => !broken.includes(level)))
    return Math.max(
      ...devices.filter(({ level }) => level === first).map(({ delay, timeout }) => delay + 2 * timeout),
    )
  })
  return times.every(Number.isFinite) ? Math.max(...times) + order : undefined
}

/**
 * Until a new membership may act: the old leases of absent members have expired, the membership is installed,
 * and it has the witness's vote if it needs that.
 */
export function newView(
  times: RingTimes,
  standing: string,
): { readonly total: number; readonly figures: string } {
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

/** Until the voters have stored a set with a leaving node, and the next set is ordered (SPEC RS24). */
export function leavingOf({ order }: RingTimes): number {
  return Math.max(assumed.witnessAnswer, 2 * assumed.wanDelay + order) + 2 * (assumed.write + order)
}

/** Interval in ms between a primary's reports. One detects a missing replica, and the next drops it. */
export const progressInterval = 250
