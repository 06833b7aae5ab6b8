/**
 * The witness's overview of a cluster. States come from the sites' posts, and forecasts and details from the
 * overviews that travel with them. What a silent site reported last is shown as the past. Pure.
 */
import type { Line, NodeRow, Overview, ServiceRow, SiteRow } from "../../portable/dashboard/overview.ts"
import { agoText } from "../../portable/dashboard/words.ts"
import type { Described } from "./described.ts"
import {
  fromAfar,
  hasIncident,
  isReporting,
  overviewsAbout,
  type Source,
  type Sources,
  sourcesOf,
} from "./sources.ts"
import { verdictAtWitness } from "./verdict.ts"
import { ballots, hasVote, nodeLine, siteLine, witnessRow } from "./votes.ts"

export function overviewOf(described: Described, now: number): Overview {
  const sources = sourcesOf(described, now)
  const services = serviceRows(sources)
  const nodes = sources.sites.flatMap((site) => nodeRows(sources, site))
  return {
    cluster: described.cluster,
    from: "the witness",
    verdict: verdictAtWitness(sources, services),
    incidents: sources.incidents.map(({ id, title, severity, state }) => ({
      id,
      title,
      isCritical: severity === "critical",
      isAcknowledged: state === "acknowledged",
    })),
    silences: described.silences ?? [],
    sites: sources.sites.map((site) => siteRow(sources, site)),
    nodes,
    services,
    witness: witnessRow(sources),
    paths: paths(sources, nodes),
    ballots: ballots(sources),
    maintenance: sources.leading.some(({ overview }) => overview.maintenance),
    links: [],
    addresses: [],
  }
}

function siteRow(sources: Sources, site: Source): SiteRow {
  const { name, contact, heardAt, report } = site
  const row = { name, heardAt, toWitness: siteLine(sources, site) }
  if (contact !== "reporting") return { ...row, state: contact === "doubtful" ? "unknown" : contact }
  // A site that is cut off from the leading one still speaks for itself.
  const known = overviewsAbout(sources, name)
    .flatMap(({ sites }) => sites.filter((each) => each.name === name))
    .filter(({ state }) => state !== "silent" && state !== "unknown" && state !== "never-heard")
  const isActive = sources.sites.length === 1 || (report?.tickets.length ?? 0) > 0
  const plain = hasIncident(sources, `site ${name}`, "voice-lost") ? "no-quorum" : isActive ? "active" : "up"
  return {
    ...row,
    state: known.find(({ state }) => state !== "up")?.state ?? plain,
    ifLost: known.find(({ ifLost }) => ifLost !== undefined)?.ifLost,
  }
}

const nodeStates: Readonly<Record<string, NodeRow["state"]>> = { alive: "up", init: "joining", down: "down" }

function nodeRows(sources: Sources, site: Source): readonly NodeRow[] {
  const { described, nameOf, now } = sources
  const isCurrent = site.contact === "reporting"
  const reported = isCurrent ? overviewsAbout(sources, site.name).flatMap(({ nodes }) => nodes) : []
  const members = described.nodes.filter((each) => each.site === site.name)
  return members.map((member): NodeRow => {
    const name = nameOf(member.node)
    const known = reported.filter((each) => each.name === name)
    const state = (isCurrent && nodeStates[member.state]) || "unknown"
    // The other half of a split site is down for this half, but still posts.
    const { last_heard_at_ms: at = 0 } = member
    const isApart = state === "down" && now - at < described.configuration.dead_man_ms
    const apart = isApart ? `not a member; reached the witness ${agoText(at, now)}` : undefined
    return {
      id: member.node,
      name,
      site: site.name,
      state,
      needsConfirmation: false,
      isHere: false,
      // Most nodes post only once an hour.
      heardAt: undefined,
      standby: known.some(({ standby }) => standby),
      remark: hasVote(sources, member.node) ? "has the witness's vote" : apart,
      toWitness: nodeLine(sources, site, member),
      ifLost: known.find(({ ifLost }) => ifLost !== undefined)?.ifLost,
    }
  })
}

function serviceRows(sources: Sources): readonly ServiceRow[] {
  const { described, leading } = sources
  const observed = described.services.map((service) => serviceRow(sources, service))
  // Posts do not list clones.
  const others = leading.flatMap(({ site, overview }) =>
    overview.services.map((service) => reportedRow(sources, site, service)),
  )
  const all = [...observed, ...others].filter(
    (row, index, rows) => rows.findIndex(({ name }) => name === row.name) === index,
  )
  const order = sources.sites.flatMap(
    ({ report }) => report?.overview?.services.map(({ name }) => name) ?? [],
  )
  return all.toSorted((a, b) => order.indexOf(a.name) - order.indexOf(b.name))
}

type Reported = NonNullable<Source["overview"]>["services"][number]

function reportedRow(sources: Sources, site: Source, service: Reported): ServiceRow {
  const { name, state, owner, addresses = [], resources = [], successors = [], instances } = service
  return {
    name,
    state,
    owner,
    site: service.site,
    addresses,
    resources,
    successors,
    ...(instances && { instances }),
    remarks: (service.remarks ?? []).map((remark) => fromAfar(remark, site, sources)),
    replicas: service.replicas ?? [],
    maintenance: service.maintenance ?? false,
  }
}

function serviceRow(
  sources: Sources,
  { name, state, owner, ...rest }: Described["services"][number],
): ServiceRow {
  const { described, sites, leading, nameOf } = sources
  const siteName = rest.site ?? described.nodes.find(({ node }) => node === owner)?.site
  const last = sites.find((each) => each.name === siteName)
  // The site that has taken over knows what became of the service.
  const site = last?.report?.isSuperseded === true && leading.length > 0 ? undefined : last
  const row = { name, owner: owner === undefined ? undefined : nameOf(owner), site: siteName }
  const bare = { ...row, remarks: [], replicas: [], maintenance: false }
  const named = ({ services }: { readonly services: readonly Reported[] }) =>
    services.find((each) => each.name === name)
  if (
    site === undefined ? !sites.some(({ contact }) => contact === "reporting") : site.contact !== "reporting"
  ) {
    const past = site?.report?.overview && named(site.report.overview)
    return {
      ...bare,
      state: "unknown",
      heardAt: site?.heardAt,
      replicas: past?.replicas ?? [],
      addresses: past?.addresses ?? [],
      resources: past?.resources ?? [],
      remarks: state === "running" ? [] : [`last reported as ${state}`],
    }
  }
  const from = site?.overview === undefined ? undefined : { site, overview: site.overview }
  const source = site === undefined ? leading[0] : from
  const reported = source && named(source.overview)
  if (source !== undefined && reported !== undefined) return reportedRow(sources, source.site, reported)
  if (site !== last) return { ...bare, state: "unknown", heardAt: last?.heardAt }
  const isBlocked = state !== "running" && hasIncident(sources, `service ${name}`, "service-blocked")
  const { verdict } = described.sites.find((each) => each.site === siteName) ?? {}
  const addresses = verdict?.virtual_ips?.find(({ service }) => service === name)?.addresses ?? []
  return { ...bare, state: isBlocked ? "blocked" : state, addresses }
}

const pathLabels: Readonly<Record<Line["state"], string>> = {
  up: "Connected",
  deciding: "Connected",
  impaired: "Impaired",
  cut: "No contact",
  unknown: "Unknown",
}

function paths(sources: Sources, nodes: readonly NodeRow[]): Overview["paths"] {
  const { sites, leading } = sources
  const current = [
    ...leading.map(({ overview }) => overview),
    ...sites.flatMap(({ overview }) => overview ?? []),
  ]
  const heard = sites.flatMap(({ name, report }) =>
    (isReporting(sources, name) && report?.hears !== undefined ? sites : [])
      .filter((other) => other.name !== name)
      .map((other) => ({
        between: [name, other.name] as const,
        state: report?.hears?.includes(other.name) ? ("up" as const) : ("cut" as const),
      })),
  )
  const [first, second] = nodes
  const isWhole = sites.length === 1 && nodes.length === 2 && nodes.every(({ state }) => state === "up")
  const pair =
    isWhole && first && second ? [{ between: [first.name, second.name], state: "up" } as const] : []
  // The diagram takes the first entry for two ends.
  return [...current.flatMap((overview) => overview.paths), ...heard, ...pair]
    .filter(({ state }) => state !== "unknown")
    .map(({ between, state }) => ({ between, state, label: pathLabels[state] }))
}
