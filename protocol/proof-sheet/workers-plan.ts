/**
 * A witness's usage of Cloudflare, and its cost (Workers and Durable Objects pricing, as of November
 * 2026). The witness object keeps itself within the free plan's daily limits (SPEC A5), and `config check`
 * prints the figures. Check the prices before each release.
 */

import { leaseRenewal, slowestRenewal } from "../configuration/checks/timings.ts"
import type { ClusterConfig } from "../configuration/cluster.ts"
import { siteLayout } from "../configuration/votes.ts"

/**
 * Daily limits of the free plan, for the whole account. Anything beyond them fails until midnight UTC.
 * `requests` applies separately to the Worker and to its objects.
 */
export const freePlan = {
  rowsRead: 5_000_000,
  rowsWritten: 100_000,
  requests: 100_000,
  gigabyteSeconds: 13_000,
} as const

/**
 * Parts of each daily limit (SPEC A20): what the clusters share equally, and the reserve for a whole day of
 * votes. The rest is for the registry and for pages.
 */
export const budgetShares = { clusters: 0.6, votes: 0.3 } as const
/** Keepalives may take this much of a cluster's share. The rest is for events, scrapes and dashboards. */
const keepalivesOfShare = 0.8

/** A month of the paid plan: the usage included in the base price, and dollars per additional million. */
const paidPlan = {
  base: 5,
  workerRequests: { included: 10_000_000, perMillion: 0.3 },
  workerMillis: { included: 30_000_000, perMillion: 0.02 },
  objectRequests: { included: 1_000_000, perMillion: 0.15 },
  gigabyteSeconds: { included: 400_000, perMillion: 12.5 },
  rowsWritten: { included: 50_000_000, perMillion: 1 },
  rowsRead: { included: 25_000_000_000, perMillion: 0.001 },
  /** Ingested, and stored for a month. */
  logBytes: { included: 50_000_000_000, perMillion: 0.000_35 },
} as const

/** Billable usage. */
type Charged = Exclude<keyof typeof paidPlan, "base">

/**
 * CPU time, including the object's, as measured in the local runtime. The time that an object is awake is
 * assumed.
 */
const perPost = { workerMillis: 2.1, objectSeconds: 0.01 } as const
/**
 * Rows that a request reads, whatever the size of the history. `waking`: in a healthy cluster with alert
 * rules and a few credentials, including the registry's share. `awake`: a post that renews a lease.
 */
export const rowsReadPerRequest = { waking: 25, awake: 5 } as const
/** How long an object waits until its replicas confirm a write. A local witness has no replicas. */
const secondsPerWrite = 0.1
/** An object has 128 MB. */
const gigabytes = 0.128
/** One log entry each for the requests to the Worker and to the object. Only a sample is kept. */
const logBytesPerPost = 2 * 2_000
const logShare = 0.01

const dayMs = 86_400_000
const monthDays = 30
const hibernatesAfterMs = 10_000
/**
 * The witness's default `dead_man_ms`. A site with nothing to report posts three times in it (SPEC W16).
 */
const deadManDefault = 90_000
/** Fraction of its keepalives that a site still sends if another site reports for it. */
const unheardShare = 0.1
export const startsPerRequest = 0.1
/** The cron trigger calls a cluster when its alarm is overdue by a minute, as far as the trigger knows. */
const overdueMs = 60_000

/**
 * Daily usage of the cron trigger, for all clusters of the account together: the trigger itself, and two
 * calls to the cluster registry, one of which writes two rows.
 */
export const cronUse = {
  workerRequests: 1_440,
  objectRequests: 2_880,
  rowsRead: 30_000,
  rowsWritten: 2_880,
} as const

/** What an alert `[heartbeat]` adds each day at the default of one ping a minute. */
export const heartbeatUse = { calls: 1_440, rowsWritten: 4_800 } as const

/** Daily usage of one cluster. */
export interface WitnessUse {
  /** Posted summaries. Each is one request to the Worker and one to the object. */
  readonly posts: number
  /** Other requests to the object: its alarm, and the cron trigger. */
  readonly calls: number
  /** Posts that renew a lease, because these are written (SPEC W2), and settings of the alarm. */
  readonly rowsWritten: number
  readonly rowsRead: number
}

export interface WitnessCost {
  /** Each site has a majority alone and hears the other sites, so sites post only keepalives. */
  readonly healthy: WitnessUse
  /** Each site that can need the witness depends on its vote. */
  readonly degraded: WitnessUse
  /** Clusters like this one that fit one free account, beside the reserve for votes. */
  readonly healthyOnFreePlan: number
  /** Sites that the reserve lets depend on the witness's vote all day. */
  readonly sitesOnReserve: number
  /** Whether the cluster, alone in a free account, may be degraded all day. */
  readonly fitsFreePlan: boolean
  /** The shortest `summary_interval_ms` with which the cluster fits the free plan. */
  readonly fittingInterval: number
  /** Dollars a month for one more cluster on the paid plan, once the included usage is exhausted. */
  readonly healthyMonth: number
  readonly degradedMonth: number
}

/**
 * The first site posts its own keepalives. It hears the others, which post less often. Posts postpone the
 * alarm once per `dead_man_ms`, and store nothing else.
 */
export function signsOfLife(sites: number, deadMan: number = deadManDefault): WitnessUse {
  if (sites === 0) return { posts: 0, calls: 0, rowsWritten: 0, rowsRead: 0 }
  const posts = (3 * dayMs * (1 + unheardShare * (sites - 1))) / deadMan
  const calls = dayMs / (deadMan + overdueMs)
  return { posts, calls, rowsWritten: dayMs / deadMan, rowsRead: rowsReadPerRequest.waking * (posts + calls) }
}

/**
 * A Worker that has just started asks the registry for the cluster's object and keys. The platform does not
 * say how long a Worker lives, so one post in ten is assumed to meet a new one.
 */
export function withStarts(use: WitnessUse): WitnessUse {
  return { ...use, calls: use.calls + startsPerRequest * use.posts }
}

/**
 * Each site has one reporter. Alerts and their deliveries come on top, with some rows and requests for each.
 */
export function witnessCost(config: ClusterConfig): WitnessCost {
  const sites = config.sites.length
  const interval = Math.max(config.timings.summaryInterval, leaseRenewal(config.timings))
  const healthy = withStarts(signsOfLife(sites))
  const degraded = degradedUse(config, interval)
  const renewals = dayMs / slowestRenewal(config.timings)
  return {
    healthy,
    degraded,
    healthyOnFreePlan: fitting(keepalivesOfShare * budgetShares.clusters, signsOfLife(Math.max(sites, 2))),
    sitesOnReserve: fitting(budgetShares.votes, { posts: renewals, calls: startsPerRequest * renewals }),
    fitsFreePlan: clustersOnFreePlan(degraded) >= 1,
    fittingInterval: fittingInterval(config),
    healthyMonth: monthlyDollars(healthy),
    degradedMonth: monthlyDollars(degraded),
  }
}

/** How often this usage fits a part of the requests, which keepalives and renewals exhaust first. */
function fitting(part: number, { posts, calls }: Pick<WitnessUse, "posts" | "calls">): number {
  return Math.floor((part * freePlan.requests) / (posts + calls))
}

/** Daily usage if each site posts once per `interval`, in ms. */
export function degradedUse(config: ClusterConfig, interval: number): WitnessUse {
  const renewing = config.tickets.filter(({ sites }) => sites.length % 2 === 0).length
  const spokenFor = config.sites.filter(({ name }) => siteLayout(config, name).weight > 0).length
  const writers = Math.max(Math.min(config.sites.length, renewing), spokenFor)
  const { calls, rowsWritten } = signsOfLife(config.sites.length)
  const postsOf = (sites: number): number => Math.ceil((sites * dayMs) / interval)
  const posts = postsOf(config.sites.length)
  const perRequest = interval < hibernatesAfterMs ? rowsReadPerRequest.awake : rowsReadPerRequest.waking
  return { posts, calls, rowsWritten: postsOf(writers) + rowsWritten, rowsRead: perRequest * (posts + calls) }
}

/** How many clusters with this usage fit one free account. */
function clustersOnFreePlan(use: WitnessUse): number {
  const { posts, calls, rowsWritten, rowsRead } = use
  return Math.min(
    (freePlan.requests - cronUse.workerRequests) / posts,
    (freePlan.requests - cronUse.objectRequests) / (posts + calls),
    (freePlan.rowsWritten - cronUse.rowsWritten) / rowsWritten,
    (freePlan.rowsRead - cronUse.rowsRead) / rowsRead,
    freePlan.gigabyteSeconds / gigabyteSeconds(use),
  )
}

export function gigabyteSeconds({ posts, calls, rowsWritten }: WitnessUse): number {
  return gigabytes * (perPost.objectSeconds * (posts + calls) + secondsPerWrite * rowsWritten)
}

/** The first interval, in steps of 10 ms, with which the degraded cluster fits. */
function fittingInterval(config: ClusterConfig): number {
  let interval = 100
  while (clustersOnFreePlan(degradedUse(config, interval)) < 1) interval += 10
  return interval
}

/** The cost of one more cluster on the paid plan, once the included usage is exhausted. */
export function monthlyDollars(use: WitnessUse): number {
  const { posts, calls, rowsWritten, rowsRead } = use
  const requests = posts + calls
  const daily: Readonly<Record<Charged, number>> = {
    workerRequests: posts,
    workerMillis: perPost.workerMillis * posts,
    objectRequests: requests,
    gigabyteSeconds: gigabyteSeconds(use),
    rowsWritten,
    rowsRead,
    logBytes: logShare * logBytesPerPost * posts,
  }
  const dollars = (Object.keys(daily) as Charged[]).map(
    (name) => (monthDays * daily[name] * paidPlan[name].perMillion) / 1_000_000,
  )
  return dollars.reduce((sum, each) => sum + each, 0)
}
