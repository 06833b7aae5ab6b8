/** Converts the witness's description of a cluster to the data that the pages show. */

import type { NodeRow, Overview, ServiceRow, SiteRow, Verdict } from "../../dashboard/overview.ts"
import { addressWords, agoText } from "../../dashboard/words.ts"
import type { ShownVerdict } from "../verdicts.ts"

/** The fields of `GET /v1/clusters/:cluster` that the pages use. */
export interface Described {
  readonly cluster: string
  /** Missing while the object still runs an older version than the Worker. */
  readonly verdict?: ShownVerdict
  readonly configuration: {
    readonly dead_man_ms: number
    readonly document?: string
    readonly nodes: readonly { readonly node: number; readonly name?: string }[]
  }
  readonly leases: readonly {
    readonly name: string
    readonly epoch: number
    readonly holder?: { readonly kind: string; readonly site?: string }
  }[]
  readonly sites: readonly {
    readonly site: string
    readonly state: string
    readonly last_heard_at_ms?: number
    /** The witness has lost track of the site's keepalives, and waits one more period. */
    readonly assumed?: boolean
    readonly verdict?: ShownVerdict
  }[]
  readonly nodes: readonly {
    readonly node: number
    readonly site: string
    readonly state: string
    readonly last_heard_at_ms?: number
  }[]
  readonly services: readonly {
    readonly name: string
    readonly state: string
    readonly owner?: number
    readonly site?: string
  }[]
  readonly incidents: readonly {
    readonly kind: string
    readonly subject: string
    readonly title: string
    readonly state: string
    readonly severity: string
  }[]
  readonly events: readonly DescribedEvent[]
}

export interface DescribedEvent {
  readonly kind: string
  readonly subject: string
  readonly severity: "info" | "warning" | "critical"
  readonly detail: string
  readonly at_ms: number
}

/** When any site was last heard. */
export function heardAt({ sites }: Described): number | undefined {
  const times = sites.flatMap((site) => siteRow(site).heardAt ?? [])
  return times.length === 0 ? undefined : Math.max(...times)
}

function siteRow({ site, state, last_heard_at_ms, assumed }: Described["sites"][number]): SiteRow {
  const shown = state === "silent" || state === "never-heard" ? state : "up"
  return assumed === true
    ? { name: site, state: "unknown", heardAt: undefined }
    : { name: site, state: shown, heardAt: last_heard_at_ms }
}

/** Whether the site's last report still describes the present. */
const isReporting = ({ state }: SiteRow): boolean => state === "up"

const nodeStates: Readonly<Record<string, NodeRow["state"]>> = { alive: "up", init: "joining", down: "down" }

export function overviewOf(described: Described): Overview {
  const { cluster, configuration, leases, nodes } = described
  const nameOf = (id: number): string =>
    configuration.nodes.find(({ node }) => node === id)?.name ?? String(id)
  const sites = described.sites.map(siteRow)
  const reporting = sites.filter(isReporting).map(({ name }) => name)
  // A clearing incident is over, and only waits to see whether it recurs.
  const open = described.incidents.filter(
    ({ state, severity }) => (state === "open" || state === "acknowledged") && severity !== "info",
  )
  const services = described.services.map(({ name, state, owner, site }): ServiceRow => {
    const row = { name, replicas: [], maintenance: false }
    const on = owner === undefined ? undefined : nameOf(owner)
    const source = site ?? nodes.find(({ node }) => node === owner)?.site
    if (source === undefined ? reporting.length === 0 : !reporting.includes(source)) {
      const remarks = [`last reported as ${state}${on === undefined ? "" : ` on ${on}`}`]
      return { ...row, state: "unknown", owner: undefined, remarks }
    }
    if (state !== "running" && open.some((each) => each.kind === "service-blocked" && isAbout(each, name)))
      return { ...row, state: "blocked", owner: undefined, remarks: [] }
    const { verdict } = described.sites.find((each) => each.site === source) ?? {}
    const addresses = state === "running" ? addressWords(verdict?.virtual_ips, name) : []
    return {
      ...row,
      state,
      owner: on,
      remarks: [...(site === undefined ? [] : [`at site ${site}`]), ...addresses],
    }
  })
  return {
    cluster,
    from: "the witness",
    verdict: verdictOf(described, { sites, services, open }),
    services,
    nodes: nodes.map(
      ({ node, site, state, last_heard_at_ms }): NodeRow => ({
        ...{ id: node, name: nameOf(node), site, heardAt: last_heard_at_ms },
        state: (reporting.includes(site) && nodeStates[state]) || "unknown",
        ...{ standby: false, needsConfirmation: false, isHere: false },
      }),
    ),
    sites: described.sites.map((site) => ({ ...siteRow(site), remarks: siteRemarks(site) })),
    // Tickets are not shown for a single site, because no other site competes for them.
    ballots: leases.flatMap(({ name, holder }) =>
      sites.length > 1 && name.startsWith("mandate:")
        ? [{ title: `${holder?.site ?? "no site"} holds ticket ${name.slice("mandate:".length)}`, votes: [] }]
        : [],
    ),
    witness: { state: "unknown", title: "", detail: "" },
    paths: [],
    maintenance: false,
    links: [],
    addresses: [],
  }
}

type Incidents = Described["incidents"]

const isAbout = ({ subject }: Incidents[number], service: string): boolean => subject === `service ${service}`

function siteProblem(site: SiteRow, open: Incidents): readonly string[] {
  const hasIncident = open.some(
    ({ kind, subject }) => kind === "site-silent" && subject === `site ${site.name}`,
  )
  if (isReporting(site) || hasIncident) return []
  return [`site ${site.name} ${site.state === "never-heard" ? "has never reported" : "has no recent report"}`]
}

function sourceOf({ nodes, age_ms: age }: ShownVerdict): string | undefined {
  return age === undefined ? undefined : `reported by ${nodes.join(" and ")} at most ${agoText(0, age)}`
}

function siteRemarks({ verdict }: Described["sites"][number]): readonly string[] {
  if (verdict?.age_ms === undefined) return []
  return [`${verdict.state}, ${sourceOf(verdict)}`, ...verdict.standby_site]
}

const conditionOf: Readonly<Record<Verdict["kind"], Verdict["condition"]>> = {
  ...{ healthy: "healthy", degraded: "degraded", "service-down": "down", "no-rights": "no-quorum" },
  ...{ hangs: "no-contact", unknown: "unknown", silent: "no-contact" },
}

type Observed = Pick<Overview, "sites" | "services"> & { readonly open: Incidents }

/** The nodes' verdict. The witness's own observations count where it has none, or a site is not reporting. */
function verdictOf(described: Described, observed: Observed): Verdict {
  const { verdict } = described
  const { open, sites } = observed
  const own = kindOf(described, observed)
  const reported = verdict?.state ?? "unknown"
  const isOwn =
    own === "silent" || verdict?.corosync === true || (reported === "unknown" && own !== "healthy")
  const isIncomplete = reported === "healthy" && !sites.every(isReporting)
  const problems = verdict?.problems ?? []
  const noticed = [
    ...open.map(({ title, state }) => (state === "acknowledged" ? `${title} (acknowledged)` : title)),
    ...sites.flatMap((site) => siteProblem(site, open)),
  ].filter((text) => !problems.some((each) => each.text === text))
  const kind = isOwn ? own : isIncomplete ? "degraded" : reported
  // An incident can outlast its cause, or be about something that no service depends on.
  const [reasons, incidents] = kind === "healthy" ? [[], noticed] : [noticed, []]
  return {
    kind,
    problems: [
      ...problems.map(({ text, fix }) => ({ text, fix })),
      ...reasons.map((text) => ({ text, fix: undefined })),
    ],
    condition: conditionOf[kind],
    sentence: "",
    nextFailure: verdict?.next_failure.outcome ?? "unknown",
    answers: [],
    notes: [
      `Next failure: ${verdict === undefined ? "unknown" : [verdict.next_failure.text, ...verdict.next_failure.details].join("; ")}`,
      ...[(verdict && sourceOf(verdict)) ?? []].flat(),
      ...incidents.map((text) => `Open incident, not part of this verdict: ${text}`),
    ],
  }
}

/** The absence of incidents is health only while every site is reporting. */
function kindOf(described: Described, { sites, services, open }: Observed): Verdict["kind"] {
  const silent = sites.filter(({ state }) => state === "silent").map(({ name }) => name)
  if (!sites.some(isReporting)) return silent.length > 0 ? "silent" : "unknown"
  if (described.services.some(({ site }) => site !== undefined && silent.includes(site))) return "silent"
  const idle = services.filter(({ state }) => state !== "running" && state !== "unknown")
  const hasNoRights = open.some(({ kind }) => kind === "voice-lost" || kind === "mandate-lost")
  const isDown =
    idle.some(({ name, state }) => state === "failed" || open.some((each) => isAbout(each, name))) ||
    (hasNoRights && idle.length > 0 && idle.length === services.length)
  if (isDown) return "service-down"
  return open.length === 0 && sites.every(isReporting) ? "healthy" : "degraded"
}
