/**
 * The `cluster.toml` of every lab: the sites and nodes of a layout, the service `ledger`, whose daemon is
 * `ledger-daemon.ts`, and the services of the plan.
 */
import { join } from "node:path"
import type { ProfileName } from "../../../protocol/configuration/cluster.ts"
import type { ClusterLayout, NodeLayout, SitePlan } from "./layout.ts"

export const serviceName = "ledger"

type Value = string | number | boolean | readonly string[] | Readonly<Record<string, string | number>>

/** The keys of a table, spelled as in the file. */
export type Keys = Readonly<Record<string, Value>>

export interface ServicePlan {
  readonly name: string
  /** Other keys of `[[service]]`. */
  readonly keys?: Keys
  readonly resources: readonly Keys[]
  /** The `[[check]]` tables that only this service names. */
  readonly checks?: readonly Keys[]
}

export interface ClusterSettings {
  readonly sites: readonly SitePlan[]
  readonly profile: ProfileName
  readonly wanProfile?: "metro"
  /** Keys of `[timings]`. */
  readonly timings: Readonly<Record<string, number>>
  readonly hasWitness: boolean
  readonly briefVotes?: "always" | undefined
  /** Nodes able to run the service, first choice first; all of them, in their order, by default. */
  readonly serviceNodes?: readonly string[]
  /** A ticket for each site, of the same name, instead of one for all; the service belongs to the first. */
  readonly ticketPerSite?: boolean
  /** `false` leaves the service `ledger` out. */
  readonly hasLedger?: boolean
  /** Resources of `ledger` that start before its daemon. */
  readonly ledgerResources?: readonly Keys[]
  /** Gives `ledger` a pointer that publishes the address of its owner in the file `name`. */
  readonly hasPointer?: boolean
  /** The sites of each ticket, by its name. */
  readonly tickets?: Readonly<Record<string, readonly string[]>>
  readonly fences?: readonly Keys[]
  readonly services?: readonly ServicePlan[] | ((layout: ClusterLayout) => readonly ServicePlan[])
}

export interface PublicKeys {
  readonly witness: string
  /** By node name. */
  readonly nodes: ReadonlyMap<string, string>
}

export function clusterToml(layout: ClusterLayout, settings: ClusterSettings, keys: PublicKeys): string {
  const { sites, nodes } = layout
  const { hasWitness, timings, ticketPerSite = false, hasLedger = true, services = [] } = settings
  const { tickets = ticketPerSite ? Object.fromEntries(sites.map(({ name }) => [name, [name]])) : {} } =
    settings
  return [
    table("", {
      cluster: layout.name,
      version: 1,
      profile: settings.profile,
      wan_profile: settings.wanProfile,
    }),
    Object.keys(timings).length === 0 ? "" : table("[timings]", timings),
    hasWitness
      ? table("[witness]", {
          url: layout.witnessUrl,
          public_key: keys.witness,
          brief_votes: settings.briefVotes,
        })
      : "",
    ...sites.map(({ name, witnessUrl }, index) =>
      table("[[site]]", {
        name,
        tie_breaker: settings.sites[index]?.tieBreaker,
        witness_url: hasWitness ? witnessUrl : undefined,
      }),
    ),
    ...nodes.map((node) => nodeTable(node, sites.length > 1, keys)),
    ...Object.entries(tickets).map(([name, sites]) => table("[[ticket]]", { name, sites })),
    hasLedger ? serviceTables(ledgerService(layout, settings)) : "",
    ...(typeof services === "function" ? services(layout) : services).map(serviceTables),
    ...(settings.fences ?? []).map((fence) => table("[[fence]]", fence)),
  ].join("")
}

export function serviceTables({ name, keys, resources, checks = [] }: ServicePlan): string {
  const tables = resources.map((resource) => table("[[service.resource]]", resource))
  return [
    ...checks.map((check) => table("[[check]]", check)),
    table("[[service]]", { name, ...keys }),
    ...tables,
  ].join("")
}

function nodeTable(node: NodeLayout, hasWan: boolean, keys: PublicKeys): string {
  const { id, name, site, link, moreLinks, wan, wanBind } = node
  return table("[[node]]", {
    ...{ id, name, site, links: [link, ...moreLinks], public_key: keys.nodes.get(name) },
    ...(hasWan ? { wan, wan_bind: wanBind === wan ? undefined : wanBind } : {}),
  })
}

function ledgerService({ sites, nodes, directory }: ClusterLayout, settings: ClusterSettings): ServicePlan {
  const { ticketPerSite = false, ledgerResources = [] } = settings
  const able = ticketPerSite ? (sites[0]?.nodes ?? []) : nodes
  const command = (action: string) => ["/bin/sh", ledgerProgram, action, directory]
  const commands = { start: command("start"), stop: command("stop"), monitor: command("monitor") }
  const pointer = {
    kind: "command",
    name: "name",
    pointer: true,
    start: command("point"),
    monitor: command("points"),
  }
  return {
    name: serviceName,
    keys: {
      ...(ticketPerSite ? { ticket: able[0]?.site ?? "" } : {}),
      nodes: settings.serviceNodes ?? able.map(({ name }) => name),
      proof: "self-lease",
      self_lease_margin_ms: 50,
    },
    resources: [
      ...ledgerResources,
      { kind: "command", name: "daemon", ...commands },
      ...(settings.hasPointer ? [pointer] : []),
    ],
  }
}

const ledgerProgram = join(import.meta.dirname, "ledger.sh")

type OptionalKeys = Readonly<Record<string, Value | undefined>>

function table(header: string, keys: OptionalKeys): string {
  return [header, ...assignments(keys), ""].join("\n")
}

/** TOML's basic strings, numbers, booleans and arrays of strings are written as JSON's are. */
function assignments(keys: OptionalKeys): readonly string[] {
  return Object.entries(keys).flatMap(([key, value]) => {
    if (value === undefined) return []
    const isTable = typeof value === "object" && !Array.isArray(value)
    return `${key} = ${isTable ? `{ ${assignments(value as Keys).join(", ")} }` : JSON.stringify(value)}`
  })
}
