/** Converts the witness's description of a cluster to the data that the pages show. */
import type { NodeRow, Overview } from "../../dashboard/overview.ts"

/** The fields of `GET /v1/clusters/:cluster` that the pages use. */
export interface Described {
  readonly cluster: string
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
  const times = sites.flatMap(({ last_heard_at_ms: at }) => (at === undefined ? [] : [at]))
  return times.length === 0 ? undefined : Math.max(...times)
}

export function overviewOf(described: Described): Overview {
  const { cluster, configuration, leases, sites, nodes, services, incidents } = described
  const nameOf = (id: number): string =>
    configuration.nodes.find(({ node }) => node === id)?.name ?? String(id)
  const open = incidents.filter(({ state, severity }) => state !== "pending" && severity !== "info")
  return {
    cluster,
    from: "the witness",
    verdict: {
      kind: open.length === 0 ? "healthy" : "degraded",
      problems: open.map(({ title, state }) => ({
        text: state === "acknowledged" ? `${title} (acknowledged)` : title,
        fix: undefined,
      })),
      next: [],
    },
    services: services.map(({ name, state, owner, site }) => ({
      ...{ name, state, ticket: "", next: undefined, replicas: [], targets: [], maintenance: false },
      owner: owner === undefined ? undefined : nameOf(owner),
      remarks: site === undefined ? [] : [`at site ${site}`],
    })),
    nodes: nodes.map(
      ({ node, site, state, last_heard_at_ms }): NodeRow => ({
        ...{ id: node, name: nameOf(node), site, state, heardAt: last_heard_at_ms },
        ...{ standby: false, needsConfirmation: false, isHere: false },
      }),
    ),
    sites: sites.map(({ site, state, last_heard_at_ms }) => ({
      name: site,
      state,
      heardAt: last_heard_at_ms,
    })),
    // Tickets are not shown for a single site, because no other site competes for them.
    tickets: leases.flatMap(({ name, epoch, holder }) =>
      sites.length > 1 && name.startsWith("mandate:")
        ? [{ name: name.slice("mandate:".length), epoch, holder: holder?.site, targets: [] }]
        : [],
    ),
    witness: { state: "ok", detail: "" },
    maintenance: false,
    links: [],
    addresses: [],
  }
}
