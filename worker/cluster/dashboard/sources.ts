import { conditions } from "../../../protocol/losses.ts"
import { withNames } from "../../../protocol/released-texts.ts"
import type { ReportedOverview } from "../../../protocol/witness/reported-overview.ts"
import { firstFew, inWords } from "../../../protocol/wording.ts"
import type { Described, DescribedIncident, DescribedReport } from "./described.ts"

export interface Source {
  readonly name: string
  /** `doubtful`: its keepalives are missing or cannot be vouched for, but it does not count as silent yet. */
  readonly contact: "reporting" | "doubtful" | "silent" | "never-heard"
  readonly heardAt: number | undefined
  /** The latest one, however old. */
  readonly report: DescribedReport | undefined
  /** Only if it describes the present. */
  readonly overview: ReportedOverview | undefined
  /** The cluster's verdict comes from this site, usually because it runs the services. */
  readonly isLeading: boolean
}

export interface Sources {
  readonly described: Described
  readonly now: number
  readonly sites: readonly Source[]
  /** The leading sites that have a current overview, the worst first. */
  readonly leading: readonly { readonly site: Source; readonly overview: ReportedOverview }[]
  /** Warnings and critical incidents that are not over, the critical ones first. */
  readonly incidents: readonly DescribedIncident[]
  readonly isCorosync: boolean
  readonly nameOf: (node: number) => string
}

export function sourcesOf(described: Described, now: number): Sources {
  const nameOf = (id: number): string =>
    described.configuration.nodes.find(({ node }) => node === id)?.name ?? String(id)
  const sites = described.sites.map(({ site, state, assumed, verdict, last_heard_at_ms }): Source => {
    const report = described.reports?.find((each) => each.site === site)
    const isHeard = (state === "heard" || state === "late") && assumed !== true && !report?.isSuperseded
    return {
      name: site,
      report,
      heardAt: assumed === true ? undefined : last_heard_at_ms,
      contact: state === "silent" || state === "never-heard" ? state : isHeard ? "reporting" : "doubtful",
      overview: verdict?.age_ms === undefined ? undefined : report?.overview,
      isLeading: verdict?.nodes.some((node) => described.verdict?.nodes.includes(node)) ?? false,
    }
  })
  // A standby site calls a service down that the active site knows to be blocked.
  const rank = ({ report, overview }: Source): number =>
    overview?.verdict.condition === "down" && report?.tickets.length === 0
      ? conditions.indexOf("blocked") + 0.5
      : conditions.indexOf(overview?.verdict.condition ?? "unknown")
  const leading = sites
    .flatMap((site) => (site.isLeading && site.overview ? [{ site, overview: site.overview }] : []))
    .toSorted((a, b) => rank(a.site) - rank(b.site))
  // A clearing incident is over, and only waits to see whether it recurs.
  const incidents = described.incidents
    .filter(({ state, severity }) => (state === "open" || state === "acknowledged") && severity !== "info")
    .toSorted((a, b) => Number(b.severity === "critical") - Number(a.severity === "critical"))
  const isCorosync = described.sites.some(({ verdict }) => verdict?.corosync === true)
  return { described, now, sites, leading, incidents, isCorosync, nameOf }
}

export function isReporting({ sites }: Sources, site: string | undefined): boolean {
  return sites.some(({ name, contact }) => name === site && contact === "reporting")
}

/** The current overviews, in the order in which they are believed about a site. Leaders make the forecast. */
export function overviewsAbout({ sites, leading }: Sources, name: string): readonly ReportedOverview[] {
  const own = sites.find((site) => site.name === name)
  const all = [
    own?.isLeading ? own.overview : undefined,
    ...leading.map(({ overview }) => overview),
    own?.overview,
  ]
  return all.filter((overview) => overview !== undefined)
}

export function hasIncident({ incidents }: Sources, subject: string, kind?: string): boolean {
  return incidents.some((each) => each.subject === subject && (kind ?? each.kind) === each.kind)
}

/** `a`, `a and b`, `a, b and c`, or `a, b and 5 more`. */
export function enumerated(names: readonly string[]): string {
  return names.length > 3 ? firstFew(names, 2) : inWords(names)
}

/** A current agent names its node and site itself. */
export function fromAfar(text: string, { name, report }: Source, { nameOf }: Sources): string {
  return report === undefined || report.overview?.isNamed ? text : withNames(text, name, nameOf(report.node))
}
