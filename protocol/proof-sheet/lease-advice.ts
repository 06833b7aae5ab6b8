/**
 * The timings that a site needs for its size (SPEC T21). Commands write them when they enlarge a cluster, and
 * the warning about an existing file names them. They only ever rise.
 */
import {
  gateLease,
  leastPass,
  leastWatchdogSeconds,
  timingRules,
  voteRenewal,
} from "../configuration/checks/timings.ts"
import type { ClusterConfig, Timings } from "../configuration/cluster.ts"
import { timingKeys } from "../configuration/keys.ts"
import { profiles } from "../configuration/profiles.ts"
import { type Millis, millis } from "../units.ts"
import { isLeaseTooShort, leaseNeeded, passTime, type RingSize, renewalGap, ringAt } from "./next-ring.ts"

type Timed = Pick<ClusterConfig, "profile" | "timings">

/** The timings that may have to rise with the size of a site. */
const raisable = ["lease", "pass", "mandateTtl", "voiceTtl"] as const

/** The keys of `[timings]` that are longer in `to`. */
export function raisedKeys(
  from: Timings,
  to: Timings,
): readonly { readonly key: string; readonly from: Millis; readonly to: Millis }[] {
  return raisable
    .filter((field) => to[field] > from[field])
    .map((field) => ({ key: timingKeys[field].name, from: from[field], to: to[field] }))
}

/**
 * The timings for a ring that grows from `before` to `after`. A lease that is long enough stays, except one
 * that an earlier call has chosen: that keeps its allowance for a late node.
 */
export function grownTimings(config: Timed, before: RingSize, after: RingSize): Timings {
  const { profile, timings } = config
  const grown = { ...timings, pass: millis(Math.max(timings.pass, leastPass(after.nodes))) }
  const wasAdvised =
    leaseNeeded(timings, before) > profiles[profile].lease && timings.lease === advisedLease(config, before)
  const isEnough = !isLeaseTooShort(grown, after) && grown.lease >= leastFor("T1", grown)
  return isEnough && !wasAdvised ? grown : advisedTimings({ profile, timings: grown }, after)
}

/** With the advised lease, and with votes that outlast it. */
function advisedTimings(config: Timed, size: RingSize): Timings {
  let timings = {
    ...config.timings,
    lease: millis(Math.max(config.timings.lease, advisedLease(config, size))),
  }
  if (timings.voiceTtl < leastFor("T10", timings))
    timings = { ...timings, voiceTtl: roundedUp(leastFor("T10", timings), ttlStep) }
  // A site with a shared ticket asks for no votes until its next ring has formed.
  const unrenewed = size.votePieces === 0 ? 0 : renewalGap(timings, size).renewed + timings.lateness
  const leastTtl = (): number => Math.max(leastFor("T11", timings), unrenewed + voteRenewal(timings))
  // A longer TTL is renewed less often, which takes a part of the gain.
  while (timings.mandateTtl < leastTtl()) timings = { ...timings, mandateTtl: roundedUp(leastTtl(), ttlStep) }
  return timings
}

const ttlStep = 100

/** The largest value of `lease_ms` (SPEC T16). */
const leaseMax = 60_000

/** Allows for a late node, and is rounded up so that not every new node changes it. */
function advisedLease({ profile, timings }: Timed, size: RingSize): Millis {
  const step = timings.heartbeat < profiles.industrial.heartbeat ? 10 : 50
  const lease = roundedUp(leaseNeeded(timings, size) + timings.lateness, step)
  return millis(Math.min(gateLease(profile, { ...timings, lease, pass: passTime(timings, size) }), leaseMax))
}

/** The right side of a timing rule. */
export function leastFor(id: string, timings: Timings): number {
  const terms = timingRules.find((rule) => rule.id === id)?.right(timings) ?? []
  return terms.reduce((sum, term) => sum + term, 0)
}

export function roundedUp(time: number, step: number): Millis {
  return millis(Math.ceil(time / step) * step)
}

/** Each status has the warning. */
const warnings = new WeakMap<ClusterConfig, string | undefined>()

/** Undefined if the lease is long enough for every site that may run a service. */
export function shortLeaseWarning(config: ClusterConfig): string | undefined {
  if (!warnings.has(config)) warnings.set(config, warningOf(config))
  return warnings.get(config)
}

function warningOf(config: ClusterConfig): string | undefined {
  const { timings, nodes, services, sites } = config
  const mayRunServices = (site: string): boolean =>
    nodes.some((node) => node.site === site && services.some((service) => service.nodes.includes(node.id)))
  const [largest] = sites
    .filter(({ name }) => mayRunServices(name))
    .map(({ name }) => ({ site: name, size: ringAt(config, name) }))
    .toSorted((a, b) => b.size.nodes - a.size.nodes)
  if (largest === undefined || !isLeaseTooShort(timings, largest.size)) return undefined
  const advised = advisedTimings(config, largest.size)
  const settings = raisedKeys(timings, advised).map(({ key, to }) => `${key} = ${to}`)
  const seconds = leastWatchdogSeconds(advised.lease)
  const hasShortWatchdog = nodes.some(({ watchdog }) => watchdog && watchdog.timeout < seconds * 1_000)
  return (
    `lease_ms = ${timings.lease} is too short for the ${largest.size.nodes} nodes of site ${largest.site}, ` +
    `so the death of one may restart services on the others. Set ${settings.join(" and ")} in [timings]` +
    `${hasShortWatchdog ? `, and timeout_s = ${seconds} or more for each watchdog` : ""} [T21]`
  )
}
