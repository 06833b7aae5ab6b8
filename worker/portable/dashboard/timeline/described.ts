/** Reads what the timeline needs from `GET /v1/clusters/:cluster`. */

import type { Severity } from "../../../../protocol/witness/summaries.ts"
import type { WitnessEvent, Witnessed } from "./from-events.ts"
import { type State, unknown } from "./model.ts"

export interface DescribedPast {
  readonly configuration: {
    readonly tickets?: readonly string[]
    readonly nodes: readonly { readonly node: number; readonly name?: string | undefined }[]
  }
  readonly leases: readonly {
    readonly name: string
    readonly holder?: { readonly site?: string | undefined } | undefined
  }[]
  readonly sites: readonly {
    readonly site: string
    readonly state: string
    /** The witness has lost track of the site's keepalives, and waits one more period. */
    readonly assumed?: boolean | undefined
  }[]
  readonly nodes: readonly { readonly node: number; readonly site: string; readonly state: string }[]
  readonly services: readonly {
    readonly name: string
    readonly state: string
    readonly owner?: number | undefined
    readonly site?: string | undefined
  }[]
  /** Newest first. */
  readonly events: readonly (Omit<WitnessEvent, "at"> & {
    readonly severity: Severity
    readonly at_ms: number
  })[]
}

const states: Readonly<Record<string, State["state"]>> = {
  alive: "up",
  heard: "up",
  late: "up",
  stopped: "stopped",
  down: "down",
  silent: "down",
  blocked: "down",
  failed: "down",
}

export function witnessedIn({
  configuration,
  leases,
  sites,
  nodes,
  services,
  events,
}: DescribedPast): Witnessed {
  const nameOf = (id: number): string =>
    configuration.nodes.find(({ node }) => node === id)?.name ?? String(id)
  const stateOf = (word: string): State => ({ state: states[word] ?? "unknown" })
  const tickets = configuration.tickets ?? []
  const present = new Map<string, State>([
    ...sites.map(({ site, state, assumed }) => [`site ${site}`, assumed ? unknown : stateOf(state)] as const),
    ...nodes.map(({ node, state }) => [`node ${nameOf(node)}`, stateOf(state)] as const),
    ...services.map(({ name, state, owner, site }): [string, State] => [
      `service ${name}`,
      state === "running" && owner !== undefined
        ? { state: "up", node: nameOf(owner), site }
        : stateOf(state),
    ]),
    ...tickets.map((ticket): [string, State] => {
      const site = leases.find(({ name }) => name === `mandate:${ticket}`)?.holder?.site
      return [`ticket ${ticket}`, site === undefined ? unknown : { state: "up", site }]
    }),
  ])
  const layout = {
    sites: sites.map(({ site: name }) => ({
      name,
      nodes: nodes.filter(({ site }) => site === name).map(({ node }) => nameOf(node)),
    })),
    services: services.map(({ name }) => name),
    tickets,
    hasWitness: true,
  }
  return {
    layout,
    nameOf,
    present,
    events: events.toReversed().map((event) => ({ ...event, at: event.at_ms })),
  }
}
