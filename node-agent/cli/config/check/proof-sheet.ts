/**
 * The proof sheet of a configuration shows in numbers why the cluster is safe and makes progress: each
 * inequality of SPEC T, Q and V, the worst-case downtime of each service after each kind of fault, and what
 * the witness costs.
 */

import { timingProofs } from "../../../../protocol/configuration/checks/timings.ts"
import type { ClusterConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { figure } from "../../../../protocol/configuration/errors.ts"
import {
  expectedVotes,
  siteLayout,
  ticketMajority,
  ticketVoters,
} from "../../../../protocol/configuration/votes.ts"
import { assumed } from "../../../../protocol/proof-sheet/durations.ts"
import { type FaultBound, faultBounds, outcomeText } from "../../../../protocol/proof-sheet/failover.ts"
import { gradeOf } from "../../../../protocol/proof-sheet/grade.ts"
import { hopTime, largestRing, passTime } from "../../../../protocol/proof-sheet/next-ring.ts"
import {
  cronUse,
  freePlan,
  heartbeatUse,
  type WitnessUse,
  witnessCost,
} from "../../../../protocol/proof-sheet/workers-plan.ts"
import { type Millis, stretched } from "../../../../protocol/units.ts"
import { kinds } from "../../../resources/kinds.ts"
import { aligned } from "../../table.ts"

export function proofSheet(config: ClusterConfig): string {
  return [
    ...section(
      "how long other nodes wait for a lease to expire, allowing for clock drift (Q1)",
      stretchedTimes(config),
    ),
    ...section("timing rules (labels such as T1 are rules of protocol/SPEC.md)", timings(config)),
    ...section("votes", [...siteVotes(config), ...ticketVotes(config)]),
    ...config.services.flatMap((service) =>
      section(`worst-case downtime of ${service.name} after one fault, excluding its own start time`, [
        ...proof(config, service),
        ...faults(config, service),
      ]),
    ),
    ...section("the times assume at most", assumptions(config)),
    ...section("witness", cost(config)),
  ].join("\n")
}

function section(title: string, lines: readonly string[]): readonly string[] {
  return lines.length === 0 ? [] : ["", title, ...lines.map((line) => `  ${line}`)]
}

function assumptions(config: ClusterConfig): readonly string[] {
  const pass = figure(passTime(config.timings, largestRing(config)))
  return [
    `${hopTime} ms for the token to reach the next node, and ${pass} ms to visit all nodes of a site`,
    `${config.timings.lateness} ms for a node to get a CPU, and ${assumed.write} ms for a disk write`,
    `${assumed.witnessAnswer} ms for the witness to answer, and ${assumed.wanDelay} ms each way on the WAN`,
  ]
}

function stretchedTimes({ timings: t }: ClusterConfig): readonly string[] {
  const line = (key: string, duration: Millis) =>
    `${key}' = ${duration} * (1 + ${t.rho}) / (1 - ${t.rho}) = ${figure(stretched(duration, t.rho))} ms`
  return [line("lease", t.lease), line("voice_ttl", t.voiceTtl), line("mandate_ttl", t.mandateTtl)]
}

function timings(config: ClusterConfig): readonly string[] {
  return timingProofs(config.timings).map(
    ({ rule, figures }) => `${rule.id.padEnd(4)} ${rule.text}: ${figures}`,
  )
}

function siteVotes(config: ClusterConfig): readonly string[] {
  return config.sites.map(({ name, policy, tieBreaker }) => {
    const { weight, majority, voters } = siteLayout(config, name)
    const expected = expectedVotes(config, name)
    const breaker = config.nodes.find(({ id }) => id === tieBreaker)
    const extra = breaker === undefined ? "" : ` (including the tie-breaker ${breaker.name})`
    return `V6   site ${name} (policy ${policy}): nodes ${expected - weight}${extra} + witness ${weight} = ${expected} ${expected === 1 ? "vote" : "votes"}; quorum needs ${majority}, which only one side can have${voters.length === 1 ? " (a single node)" : ""}`
  })
}

function ticketVotes(config: ClusterConfig): readonly string[] {
  if (config.sites.length < 2) return []
  return config.tickets.map(({ name }) => {
    const voters = ticketVoters(config, name).map((each) => (each.kind === "site" ? each.site : "witness"))
    return `V10  ticket ${name} needs ${ticketMajority(config, name)} of ${voters.length} votes: ${voters.join(", ")}`
  })
}

/** How a lost owner is fenced, and how long a takeover then takes. */
function proof(config: ClusterConfig, service: ServiceConfig): readonly string[] {
  const { word, takeover, problem } = gradeOf(config, service)
  const { node, site } = takeover
  const times = [
    ...(node === undefined ? [] : [`by another node within ${Math.ceil(node)} ms`]),
    ...(site === undefined ? [] : [`by another site within ${Math.ceil(site)} ms`]),
  ]
  const grade = word === "operator-only" ? "OPERATOR ONLY" : word.replace("-", " ")
  return [
    `S21  fencing grade ${grade}: takeover ${times.length === 0 ? "only by an operator" : times.join(", ")}`,
    ...(problem === undefined ? [] : [`     ${problem}`]),
  ]
}

function faults(config: ClusterConfig, service: ServiceConfig): readonly string[] {
  return aligned(
    faultBounds(config, service, kinds).flatMap((bound) => [
      [bound.words ?? bound.fault, worst(bound).padStart(9), outcomeText(bound)],
      ...(bound.figures === "" ? [] : [["", "", `= ${bound.figures}`]]),
    ]),
  )
}

function worst({ worst: wait, isBlocked }: FaultBound): string {
  if (wait !== undefined) return `${Math.ceil(wait)} ms`
  return isBlocked ? "blocked" : "stops"
}

function cost(config: ClusterConfig): readonly string[] {
  if (config.witness === undefined) return []
  if (isOwnWitness(config.witness.url)) return ["on your own machine: no quota, and no charges"]
  const { healthy, degraded, healthyOnFreePlan, fitsFreePlan, fittingInterval } = witnessCost(config)
  const { healthyMonth, degradedMonth, sitesOnReserve } = witnessCost(config)
  const { summaryInterval, voiceTtl } = config.timings
  const longest = Math.floor(voiceTtl / 3)
  const needed =
    fittingInterval <= longest
      ? `set summary_interval_ms and renewal_ms to ${fittingInterval} or more; otherwise the witness asks for up to ${longest} when 40 % of the quota is used (A5)`
      : `it would need ${fittingInterval}, and voice_ttl_ms allows ${longest} (T8): use the paid plan`
  return [
    useLine("while healthy", healthy),
    useLine("while degraded (quorum needs the witness's vote)", degraded),
    `a [heartbeat] in the alert rules, once a minute, adds ${count(heartbeatUse.calls)} requests to the object and ${count(heartbeatUse.rowsWritten)} rows written; each scrape of the metrics adds one request to the Worker and one to the object`,
    `free plan, healthy: ${healthyOnFreePlan} clusters like this one fit one account`,
    `free plan, reserve: the quota that is kept for votes lets ${sitesOnReserve} of their sites depend on the witness's vote all day`,
    fitsFreePlan
      ? "free plan, degraded: one cluster fits all day"
      : `free plan, degraded: does not fit all day at summary_interval_ms ${summaryInterval}: ${needed}`,
    `paid plan: ${dollars(healthyMonth)} a month for a healthy cluster, ${dollars(degradedMonth)} for one that is degraded all month; the account's base price of $5 includes much of that`,
    `the free plan allows ${count(freePlan.requests)} requests, ${count(freePlan.rowsWritten)} rows written and ${count(freePlan.rowsRead)} rows read a day for the whole account; the witness's cron trigger uses ${count(cronUse.objectRequests)} requests, ${count(cronUse.rowsWritten)} rows written and ${count(cronUse.rowsRead)} rows read`,
  ]
}

/** Cloudflare serves neither an IP address nor this port. On loopback, a tunnel may lead to it. */
export function isOwnWitness(url: string): boolean {
  const { hostname = "", port = "" } = URL.parse(url) ?? {}
  if (/^(localhost|127\.[\d.]+|\[::1\])$/.test(hostname)) return false
  return port === "8787" || /^([\d.]+|\[.*\])$/.test(hostname)
}

function useLine(state: string, { posts, calls, rowsWritten, rowsRead }: WitnessUse): string {
  return `each day ${state}: ${count(posts)} requests to the Worker, ${count(posts + calls)} to its object, ${count(rowsWritten)} rows written, ${count(rowsRead)} read`
}

function dollars(value: number): string {
  return `$${value.toFixed(2)}`
}

export function count(value: number): string {
  return Math.round(value).toLocaleString("en-US")
}
