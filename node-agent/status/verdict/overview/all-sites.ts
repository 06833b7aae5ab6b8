/**
 * Completes a node's overview with what the other sites report. A site forecasts only for the services that
 * it runs, so the answer for a failure is the worst of all sites. The verdict stays the node's own. Pure.
 */
import type { ReportedOverview } from "../../../../protocol/witness/reported-overview.ts"
import { conditionLooks } from "../../../../worker/portable/dashboard/diagram/looks.ts"
import type {
  Ballot,
  IfLost,
  Overview,
  Problem,
  ServiceRow,
  Verdict,
} from "../../../../worker/portable/dashboard/overview.ts"
import type { NodeStatus } from "../../report/status.ts"
import { worstAnswer } from "./losses.ts"
import type { SiteReport } from "./site-report.ts"
import { named } from "./words.ts"

/** In ms. A status is up to a second old when it is asked for, which happens once a second. */
export const reportAgeMax = 4_000

interface Sites {
  readonly own: Overview
  readonly status: NodeStatus
  /** The current reports. */
  readonly reports: ReadonlyMap<string, ReportedOverview>
  /** Of the sites with a current report that take commands from here. */
  readonly controls: ReadonlyMap<string, SiteReport["controls"]>
  /** The other sites that run services. */
  readonly active: readonly string[]
  readonly hasForecast: boolean
}

export function withOtherSites(
  own: Overview,
  status: NodeStatus,
  received: ReadonlyMap<string, SiteReport>,
): Overview {
  if (status.sites.length === 1 || own.verdict.kind === "hangs") return own
  const reports = new Map(
    [...received].flatMap(([site, report]) =>
      isCurrent(site, report, status) ? [[site, report.overview] as const] : [],
    ),
  )
  const active = [...new Set(status.services.flatMap(({ active_site }) => active_site ?? []))].filter(
    (site) => site !== status.node.site,
  )
  const controls = new Map([...reports.keys()].map((site) => [site, received.get(site)?.controls]))
  const sites = { own, status, reports, controls, active, hasForecast: (status.forecast ?? []).length > 0 }
  return {
    ...own,
    verdict: verdictAcrossSites(sites),
    sites: own.sites.map((site) => {
      const find = (overview?: ReportedOverview) => overview?.sites.find(({ name }) => name === site.name)
      const { state } = find(reports.get(site.name)) ?? {}
      return {
        ...site,
        state: state === "no-quorum" || state === "not-ready" ? state : site.state,
        ifLost: site.state === "silent" ? undefined : siteLoss(sites, site, (each) => find(each)?.ifLost),
      }
    }),
    nodes: own.nodes.map((node) => {
      const find = (overview?: ReportedOverview) => overview?.nodes.find(({ name }) => name === node.name)
      const atHome = find(reports.get(node.site))
      const readiness = active.includes(node.site) ? undefined : atHome?.ifLost
      const parts = [...forecasts(sites, node.ifLost, (each) => find(each)?.ifLost), readiness]
      const asked = controls.get(node.site)?.nodes.find(({ name }) => name === node.name)
      return {
        ...node,
        ...(asked && { ifStandby: { confirm: asked.confirm, isDangerous: asked.isDangerous } }),
        standby: atHome === undefined ? node.standby : atHome.standby === true,
        ifLost: node.state === "up" ? joined(parts) : undefined,
      }
    }),
    services: own.services.map((service) => serviceOf(service, sites)),
    witness: witnessOf(sites),
    ballots: ballotsOf(sites),
  }
}

/** Heartbeats are more recent than a report, so a report that they contradict is void. */
function isCurrent(site: string, report: SiteReport, status: NodeStatus): boolean {
  const { age_ms, checksum, members, overview } = report
  const alive = status.peers.filter((peer) => peer.site === site && peer.state === "alive")
  const runsThere = (name: string): boolean =>
    overview.services.some((each) => each.name === name && each.site === site && each.state === "running")
  return (
    age_ms <= reportAgeMax &&
    checksum === status.configuration.checksum &&
    overview.verdict.condition !== "no-contact" &&
    status.sites.some(({ name, state }) => name === site && state === "alive") &&
    alive.length === members.length &&
    alive.every(({ name }) => members.includes(name)) &&
    // The overview of a very large cluster lists no services.
    (overview.services.length === 0 ||
      status.services.every(({ name, active_site }) => (active_site === site) === runsThere(name)))
  )
}

type Find = (overview: ReportedOverview) => IfLost | undefined

/** What this site and each active site say about a failure. */
function forecasts(
  { reports, active, hasForecast }: Sites,
  own: IfLost | undefined,
  find: Find,
): readonly (IfLost | undefined)[] {
  const told = active.map((site) => {
    const report = reports.get(site)
    return report && find(report)
  })
  const missing = active.filter((_, index) => told[index] === undefined)
  const text = `only ${named(missing, "other sites")} can tell${own === undefined ? "" : " the rest"}`
  return [
    ...(hasForecast ? [own, ...told] : [...told, own]),
    missing.length === 0 ? undefined : { answer: "unknown", text },
  ]
}

/** This site knows by itself whether it would take over from an active one. */
function siteLoss(sites: Sites, { name, ifLost }: Overview["sites"][number], find: Find): IfLost | undefined {
  const report = sites.active.includes(name) ? sites.reports.get(name) : undefined
  const itself = report && find(report)
  const isSame = itself !== undefined && itself.answer === ifLost?.answer
  if (isSame && !sites.hasForecast) return joined(forecasts(sites, undefined, find))
  const isKnownHere = isSame || (itself === undefined && ifLost !== undefined)
  const active = sites.active.filter((site) => site !== name || !isKnownHere)
  return joined(forecasts({ ...sites, active }, ifLost, find))
}

function joined(parts: readonly (IfLost | undefined)[]): IfLost | undefined {
  const told = parts.filter((each) => each !== undefined)
  if (told.length === 0) return undefined
  const text = [...new Set(told.map((each) => each.text))].join("; ")
  return { answer: worstAnswer(told.map(({ answer }) => answer)), text }
}

/** The titles of the answers once they cover all sites. */
const widened: Readonly<Record<string, string>> = { "A node here": "A node", "Active site": "A site" }

function verdictAcrossSites({
  own: { verdict, services },
  reports,
  controls,
  active,
  hasForecast,
}: Sites): Verdict {
  const told = active.map((site) => reports.get(site)?.verdict)
  const news = active.flatMap((site, index): readonly Problem[] => {
    const { condition = "healthy", sentence, why } = told[index] ?? {}
    if (condition === "healthy") return []
    const text = [`${site} reports: ${conditionLooks[condition].word}.`, sentence, why].filter(Boolean)
    return [{ text: text.join(" "), fix: undefined, severity: condition === "at-risk" ? "threat" : "fault" }]
  })
  const theirs = told.map((each) => each?.answers ?? [])
  const isWhole = active.length > 0 && [verdict.answers, ...theirs].every((each) => each.length > 0)
  const ours = verdict.answers.filter(({ about }) => hasForecast || (widened[about] ?? about) === "A site")
  const byTitle = Map.groupBy([...theirs.flat(), ...ours], ({ about }) => widened[about] ?? about)
  const answers = [...byTitle].map(([about, same]) => ({
    about,
    answer: worstAnswer(same.map(({ answer }) => answer)),
  }))
  const notes = active
    .filter((site) => controls.get(site) === undefined)
    .map((site) => {
      const names = named(services.filter((each) => each.site === site).map(({ name }) => name))
      const forecast = reports.has(site) ? "" : " or for the full forecast,"
      return `To move or stop ${names},${forecast} open the dashboard on a node of ${site}.`
    })
  const rehearsal = verdict.rehearsal ?? (hasForecast || told.length > 1 ? undefined : told[0]?.rehearsal)
  const problems = [...verdict.problems, ...news]
  return { ...verdict, problems, notes, rehearsal, ...(isWhole && { answers }) }
}

function serviceOf(service: ServiceRow, { own, status, reports, controls }: Sites): ServiceRow {
  const rowAt = (site = "") => {
    const rows = site === status.node.site ? own.services : reports.get(site)?.services
    return rows?.find(({ name }) => name === service.name)
  }
  const { ticket } = status.services.find(({ name }) => name === service.name) ?? {}
  const { held, holder } = status.rights.mandates.find((each) => each.ticket === ticket) ?? {}
  const there = held === false && holder !== status.node.site ? rowAt(holder) : undefined
  const isStuckHere = service.site === status.node.site && service.state !== "unknown"
  const row =
    there === undefined || there.site !== holder || isStuckHere
      ? service
      : {
          ...service,
          state: there.state,
          owner: there.owner,
          site: there.site,
          addresses: there.addresses ?? service.addresses ?? [],
          successors: there.successors ?? service.successors ?? [],
          remarks: [...new Set([...service.remarks, ...(there.remarks ?? [])])],
          replicas: service.replicas.length > 0 ? service.replicas : (there.replicas ?? []),
          maintenance: there.maintenance ?? false,
        }
  // The site that would take over knows which of its nodes would start the service.
  const successors = row.successors?.map((each) => ({
    ...each,
    node: each.node ?? rowAt(each.site)?.successors?.find(({ site }) => site === each.site)?.node,
  }))
  const offered = [...controls.values()].flatMap((each) => each?.services ?? [])
  const theirs = service.controls?.isOurs ? undefined : offered.find(({ name }) => name === service.name)
  return {
    ...row,
    ...(successors && { successors }),
    ...(theirs && { controls: { ...theirs, isOurs: true } }),
  }
}

/** Only the holder of a ticket has counted all votes, and only a site itself those for its quorum. */
function ballotsOf({ own, status, reports, controls }: Sites): readonly Ballot[] {
  const counted = own.ballots.map((ballot) => {
    const { ticket, holder = "" } =
      status.rights.mandates.find((each) => each.ticket === ballot.move?.ticket) ?? {}
    const there = reports.get(holder)?.ballots.find((each) => each.ticket === ticket)
    const move = controls.get(holder)?.tickets.find((each) => each.ticket === ticket)
    if (there === undefined) return ballot
    return { ...ballot, title: there.title, votes: votesIn(there), ...(move && { move }) }
  })
  const quorums = [...reports.values()]
    .flatMap(({ ballots }) => ballots.filter(({ ticket }) => ticket === undefined))
    .map((each) => ({ title: each.title, votes: votesIn(each) }))
  return [...counted, ...quorums]
}

function votesIn({ votes }: ReportedOverview["ballots"][number]): Ballot["votes"] {
  return votes.map((vote) => ({ ...vote, site: vote.site }))
}

function witnessOf(sites: Sites): Overview["witness"] {
  const { witness } = sites.own
  if (witness === undefined || witness.state === "unreachable") return witness
  const ifLost = joined(forecasts(sites, witness.ifLost, ({ ifWitnessLost }) => ifWitnessLost))
  const dependent = [...sites.reports]
    .filter(([, { ballots }]) => ballots.some(({ votes }) => votes.some(({ state }) => state === "deciding")))
    .map(([site]) => site)
  if (dependent.length === 0 || witness.state === "votes") return { ...witness, ifLost }
  const title = `votes for ${named(dependent, "sites")}`
  return { state: "votes", title, detail: "Its vote is the deciding one.", ifLost }
}
