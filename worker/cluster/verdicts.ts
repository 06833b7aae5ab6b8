/**
 * The verdicts that the sites report, as long as they describe the present (SPEC A2). Pure.
 *
 * A changed verdict is stored, but a keepalive that repeats it is not. After a sleep, the object therefore
 * knows what a site said last, but not when. It relies on that verdict only while the site is known to post:
 * the alarm proves that some site does, and the other sites say whether this one gets answers.
 */
import type { WallTime } from "../../protocol/units.ts"
import { type VerdictState, verdictStates, worstOf } from "../../protocol/verdict.ts"
import type { ReportedVerdict } from "../../protocol/witness/reported-verdict.ts"
import { keepalivesSkippedMax } from "../../protocol/witness/summaries.ts"
import { nameOfNode } from "../portable/alerts/places.ts"
import type { WitnessConfiguration } from "../portable/arbiter/configuration.ts"
import type { SiteReport } from "./watch/evidence.ts"
import type { Watch } from "./watch/sites.ts"

export interface ShownVerdict extends Omit<ReportedVerdict, "state" | "overview"> {
  readonly state: VerdictState | "unknown"
  /** The nodes that reported it. */
  readonly nodes: readonly string[]
  /** An upper bound. Missing if nothing current was reported. */
  readonly age_ms?: number | undefined
  /** The nodes run Corosync, so there will never be a verdict. */
  readonly corosync?: true | undefined
}

export interface Reporting {
  readonly configuration: WitnessConfiguration
  readonly watch: Watch
  /** The sites that are heard now. */
  readonly heard: readonly string[]
  readonly now: WallTime
}

function unknownBecause(reason: string): ShownVerdict {
  const next_failure = { outcome: "unknown" as const, text: `unknown: ${reason}`, details: [] }
  return { state: "unknown", problems: [], next_failure, standby_site: [], nodes: [] }
}

export function verdictOfSite(site: string, reporting: Reporting): ShownVerdict {
  const { configuration, watch, now } = reporting
  const report = watch.reports?.[site]
  if (report === undefined) return unknownBecause(`site ${site} has not reported`)
  if (report.posting === "each") return { ...unknownBecause("Corosync makes no forecast"), corosync: true }
  const at = confirmedAt(site, report, reporting)
  if (at === undefined) return unknownBecause(`site ${site} has no recent report`)
  if (report.verdict === undefined) {
    const why = report.answered === undefined ? "its agents report no verdict" : "it has just changed"
    return unknownBecause(`run quorumbeat status at site ${site}, because ${why}`)
  }
  const { overview: _, links: __, ...verdict } = report.verdict
  return { ...verdict, nodes: [nameOfNode(configuration, report.node)], age_ms: Math.max(0, now - at) }
}

/** A lost site counts as heard for `dead_man_ms`, but another one takes over its tickets much sooner. */
export function isSuperseded({ at, tickets }: SiteReport, { reports = {} }: Watch): boolean {
  return Object.values(reports).some(
    (other) => other.at > at && other.tickets.some((each) => tickets.includes(each)),
  )
}

/** The site has repeated its report at this time or later. Undefined if it may have stopped posting. */
function confirmedAt(site: string, report: SiteReport, reporting: Reporting): number | undefined {
  const { configuration, watch, heard, now } = reporting
  const known = watch.sites[site]
  if (known === undefined || !heard.includes(site) || isSuperseded(report, watch)) return undefined
  const keepalive = configuration.dead_man_ms / 3
  const others = heard.flatMap((each) => (each === site ? [] : (watch.reports?.[each] ?? [])))
  const isAnswered = others.every(({ answered }) => answered?.some((each) => each === site))
  if (!isAnswered) return now - report.at < configuration.dead_man_ms ? report.at : undefined
  if (others.length === 0) return known.kind === "recalled" ? Math.max(report.at, known.at) : report.at
  const isLeading = report.tickets.length > 0 && others.every(({ tickets }) => tickets.length === 0)
  return Math.max(report.at, known.at - keepalive * (isLeading ? 1 : keepalivesSkippedMax))
}

/**
 * The verdict of the sites that run services, because they make the forecast. Without such a site, that of
 * the ticket holders, or else of all sites.
 */
export function verdictOfCluster(reporting: Reporting): ShownVerdict {
  const { configuration, watch, heard } = reporting
  const { sites } = configuration
  const active = (among: readonly string[], key: "services" | "tickets"): readonly string[] =>
    among.filter((site) => (watch.reports?.[site]?.[key].length ?? 0) > 0)
  // A lost site still counts until the others have taken over everything that it ran.
  const taken = heard.flatMap((site) => watch.reports?.[site]?.tickets ?? [])
  const lost = sites.filter(
    (site) => !heard.includes(site) && watch.reports?.[site]?.tickets.some((each) => !taken.includes(each)),
  )
  const hasDownService = (site: string): boolean => watch.reports?.[site]?.verdict?.state === "service-down"
  const running = heard.filter((site) => active([site], "services").length > 0 || hasDownService(site))
  const chosen = [running, active(heard, "tickets"), sites].find((each) => each.length > 0) ?? sites
  return worstVerdict([...new Set([...chosen, ...lost])].map((site) => verdictOfSite(site, reporting)))
}

/** A known problem counts for more than a missing verdict, and that for more than health. */
const order = [verdictStates[0], "unknown", ...verdictStates.slice(1)] as const

function worstVerdict(all: readonly ShownVerdict[]): ShownVerdict {
  const outcome = worstOf(all.map(({ next_failure }) => next_failure))
  const worst = all.find(({ next_failure }) => next_failure.outcome === outcome)
  if (worst === undefined || all.length === 1) return worst ?? unknownBecause("the cluster has no sites")
  const ages = all.flatMap(({ age_ms }) => age_ms ?? [])
  const nexts = all.map(({ next_failure }) => next_failure)
  const lines = new Set([
    worst.next_failure.text,
    // One site's "survived" says nothing about the whole.
    ...nexts.flatMap((each) =>
      each.outcome === "survived" && outcome !== "survived" ? each.details : [each.text, ...each.details],
    ),
  ])
  return {
    state: order.findLast((state) => all.some((each) => each.state === state)) ?? "unknown",
    problems: [...new Map(all.flatMap(({ problems }) => problems).map((each) => [each.text, each])).values()],
    next_failure: {
      outcome,
      text: worst.next_failure.text,
      details: [...lines].slice(1),
    },
    standby_site: all.flatMap(({ standby_site }) => standby_site),
    nodes: all.flatMap(({ nodes }) => nodes),
    age_ms: ages.length === 0 ? undefined : Math.max(...ages),
  }
}
