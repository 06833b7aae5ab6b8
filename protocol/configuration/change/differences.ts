/**
 * Says how a file differs from the configuration of its cluster, in words for people, for example
 * `service web: address 10.0.0.50/24 in the file, 10.0.0.51/24 in the cluster`.
 *
 * A configuration is described as parts (the cluster, each site, each service) with settings. Two parts that
 * have the same title are compared setting by setting. Parameters of resources and fence devices may be
 * secrets, so only their names are shown.
 */
import { canonicalJson } from "../../canonical.ts"
import type { NodeId } from "../../units.ts"
import { formatUdpAddress } from "../address.ts"
import type { ClusterConfig, FenceDevice, NodeConfig, ResourceConfig, ServiceConfig } from "../cluster.ts"
import { clockKeys, linkKeys, timingKeys } from "../keys.ts"
import { formatLink, linksOf } from "../spare-links.ts"

/** One line for each difference. Empty if the checksums are the same. */
export function differences(file: ClusterConfig, cluster: ClusterConfig): readonly string[] {
  if (file.checksum === cluster.checksum) return []
  const [ours, theirs] = [partsOf(file), partsOf(cluster)]
  const added = [...ours.keys()]
    .filter((title) => !theirs.has(title))
    .map((title) => `${title}: only in the file`)
  const missing = [...theirs.keys()]
    .filter((title) => !ours.has(title))
    .map((title) => `${title}: only in the cluster`)
  const changed = [...ours].flatMap(([title, part]) => {
    const counterpart = theirs.get(title)
    return counterpart === undefined ? [] : changes(title, part, counterpart)
  })
  const found = [...changed, ...added, ...missing]
  const versions = `version ${file.version} in the file, ${cluster.version} in the cluster`
  return found.length === 0 ? [versions] : found
}

type Part = Readonly<Record<string, Setting>>

/** A value as it is shown; a secret one is compared only. */
type Setting = string | number | undefined | { readonly secret: string }

function changes(title: string, ours: Part, theirs: Part): readonly string[] {
  const names = [...new Set([...Object.keys(ours), ...Object.keys(theirs)])]
  return names.flatMap((name) => {
    const [a, b] = [ours[name], theirs[name]]
    if (canonicalJson(a ?? null) === canonicalJson(b ?? null)) return []
    if (typeof a === "object" || typeof b === "object") return [`${title}: ${name} differs`]
    return [`${title}: ${name} ${a ?? "not set"} in the file, ${b ?? "not set"} in the cluster`]
  })
}

function partsOf(config: ClusterConfig): ReadonlyMap<string, Part> {
  const named = (ids: readonly NodeId[]) => ids.map((id) => nameOf(config, id)).join(" ")
  return new Map<string, Part>([
    ["cluster", { name: config.name, profile: config.profile }],
    ...figuresOf(config),
    ...(config.witness === undefined
      ? []
      : [["witness", { url: config.witness.url, key: config.witness.publicKey }] as const]),
    ...config.sites.map(({ name, policy, tieBreaker, witnessUrl }): [string, Part] => [
      `site ${name}`,
      {
        policy,
        "tie-breaker": tieBreaker === undefined ? undefined : nameOf(config, tieBreaker),
        "witness URL": witnessUrl,
      },
    ]),
    ...config.nodes.map((node): [string, Part] => [`node ${node.name}`, nodePart(node)]),
    ...config.tickets.map(({ name, sites }): [string, Part] => [
      `ticket ${name}`,
      { sites: sites.join(" ") },
    ]),
    ...config.services.map((service): [string, Part] => [
      `service ${service.name}`,
      { nodes: named(service.nodes), ...servicePart(service) },
    ]),
    ...(config.clones ?? []).map(({ name, nodes, resources }): [string, Part] => [
      `clone ${name}`,
      { nodes: named(nodes), ...resourceParts(resources) },
    ]),
    ...(config.fences ?? []).map((device): [string, Part] => [
      `fence device ${device.name}`,
      { nodes: named(device.nodes.map(({ node }) => node)), ...fencePart(device) },
    ]),
  ])
}

function nameOf({ nodes }: ClusterConfig, id: NodeId): string {
  return nodes.find((node) => node.id === id)?.name ?? String(id)
}

/** Timings and thresholds, by the tables and keys of the file. Defaults of thresholds are left out. */
export function figuresOf({ timings, links, clockLimit }: ClusterConfig): ReadonlyMap<string, Figures> {
  return new Map([
    ["timings", byKey(timingKeys, { ...timings, rho: Math.round(timings.rho * 1e6) })],
    ["links", byKey(linkKeys, { ...links })],
    ["clock", clockLimit === undefined ? {} : byKey(clockKeys, { limit: clockLimit })],
  ])
}

type Figures = Readonly<Record<string, number>>

function byKey(keys: Readonly<Record<string, { readonly name: string }>>, figures: Figures): Figures {
  return Object.fromEntries(
    Object.entries(figures).map(([field, value]) => [keys[field]?.name ?? field, value]),
  )
}

function nodePart(node: NodeConfig): Part {
  const { id, site, votes, wan, wanBind, publicKey, watchdog } = node
  return {
    id,
    site,
    votes,
    links: linksOf(node).map(formatLink).join(" "),
    wan: wan && formatUdpAddress(wan),
    wan_bind: wanBind && formatUdpAddress(wanBind),
    key: publicKey,
    watchdog: watchdog && `${watchdog.device} ${watchdog.timeout} ms`,
  }
}

function servicePart({
  name: _,
  nodes: __,
  proof,
  antiAffinity,
  after,
  onlyWith,
  resources,
  ...rest
}: ServiceConfig): Part {
  return {
    ...worded(rest),
    proof: proof.kind,
    margin: proof.kind === "self-lease" ? proof.margin : undefined,
    "anti-affinity": antiAffinity?.join(" "),
    after: after?.join(" "),
    "only with": onlyWith?.join(" "),
    ...resourceParts(resources),
  }
}

function resourceParts(resources: readonly ResourceConfig[]): Part {
  const only = resources.length === 1
  return {
    resources: resources.map(({ name }) => name).join(" "),
    ...Object.fromEntries(
      resources.flatMap((resource) =>
        Object.entries(resourcePart(resource)).map(([setting, value]) => [
          only ? setting : `${setting} of ${resource.name}`,
          value,
        ]),
      ),
    ),
  }
}

function resourcePart(resource: ResourceConfig): Part {
  const { name: _, address, prefix, ...fields }: Readonly<Record<string, unknown>> = { ...resource }
  const { start, stop, monitor, environment, parameters, settings, ...rest } = fields
  return {
    address: address === undefined ? undefined : `${address}/${prefix}`,
    ...secretly({ start, stop, monitor }, "command"),
    ...secretly(environment ?? {}, "variable"),
    ...secretly(parameters ?? {}, "parameter"),
    ...secretly(settings ?? {}, "setting"),
    ...worded(rest),
  }
}

function fencePart({ name: _, nodes, parameters, ...rest }: FenceDevice): Part {
  const plugs = nodes.map(({ plug }) => plug ?? "-").join(" ")
  return { plugs, ...secretly(parameters, "parameter"), ...worded(rest) }
}

/** `failbackAfter` becomes `failback after`. Durations are in milliseconds. Programs may have secrets. */
function worded(settings: Readonly<Record<string, unknown>>): Part {
  const word = (field: string) => field.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)
  const isDuration = (field: string) => /(timeout|interval|after|delay)$/i.test(field)
  return Object.fromEntries(
    Object.entries(settings).map(([field, value]) => [word(field), shown(value, isDuration(field))]),
  )
}

function shown(value: unknown, isDuration: boolean): Setting {
  if (value === undefined || typeof value === "string") return value
  if (typeof value === "number") return isDuration ? `${value} ms` : value
  return typeof value === "boolean" ? String(value) : { secret: canonicalJson(value) }
}

function secretly(values: object, kind: string): Part {
  return Object.fromEntries(
    Object.entries(values).map(([name, value]) => [
      `${kind} ${name}`,
      { secret: canonicalJson(value ?? null) },
    ]),
  )
}
