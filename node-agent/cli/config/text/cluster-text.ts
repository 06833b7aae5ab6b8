/**
 * Creates and edits the text of `cluster.toml`: a new cluster, an added node, an added or removed service,
 * changed links. The operator's text is preserved, comments included. An impossible edit throws
 * `EditFailure`.
 */

import {
  addressFamily,
  formatUdpAddress,
  parseUdpAddress,
} from "../../../../protocol/configuration/address.ts"
import type { ClusterConfig, NodeConfig } from "../../../../protocol/configuration/cluster.ts"
import type { ConfigPath } from "../../../../protocol/configuration/errors.ts"
import {
  defaults,
  relaxedMandateTtl,
  timingsOfNewClusters,
} from "../../../../protocol/configuration/profiles.ts"
import {
  type AnyLink,
  formatLink,
  formatSpareLink,
  linksOf,
} from "../../../../protocol/configuration/spare-links.ts"
import { largestRing, ringAt, ringOf } from "../../../../protocol/proof-sheet/next-ring.ts"
import type { NodeId } from "../../../../protocol/units.ts"
import { bracketed, type NewNode } from "../../../host/joining/new-node.ts"
import { mirrorOf } from "../../../resources/directory/mirror-of.ts"
import { docsDirectory } from "../../paths.ts"
import { EditFailure } from "./edit-failure.ts"
import { withTimingsFor } from "./timings-text.ts"
import { inline, TomlEditor } from "./toml-editor.ts"

export interface NewCluster {
  readonly name: string
  readonly node: NewNode
  readonly witness: { readonly url: string; readonly publicKey: string } | undefined
  /** Virtual IP with its prefix length. */
  readonly address: string | undefined
  readonly profile?: string | undefined
  /** Keys of `[timings]`, which prevail over the recommended ones. */
  readonly timings?: Readonly<Record<string, unknown>> | undefined
  readonly salt?: string
}

export const referenceComment = `# \`man 5 quorumbeat\` and ${docsDirectory}/reference/configuration.md describe every key.`

export function newClusterText(cluster: NewCluster): string {
  const { name, node, witness, address, profile, timings = {}, salt } = cluster
  const parts = [
    `# Quorumbeat cluster configuration, the same file on every node.\n${referenceComment}`,
    `cluster = ${inline(name)}\nversion = 1${profile === undefined ? "" : `\nprofile = ${inline(profile)}`}`,
    salt &&
      `# Keeps the witness from testing guessed passwords against the checksum.\nsalt = ${inline(salt)}`,
    profile === "relaxed" ? timingsTable.replace(/= \d+ +#.*/, `= ${relaxedMandateTtl}`) : timingsTable,
    witness && witnessTable(witness),
    `[[site]]\nname = ${inline(node.site)}`,
    nodeTable(1, node),
    address && virtualIp("address", address),
  ]
  let text = `${parts.filter((part) => part !== undefined && part !== "").join("\n\n")}\n`
  for (const [key, value] of Object.entries(timings))
    text = new TomlEditor(text).set(["timings", key], value).text
  return text
}

function witnessTable({ url, publicKey }: NonNullable<NewCluster["witness"]>): string {
  return `[witness]\nurl = ${inline(url)}\npublic_key = ${inline(publicKey)}`
}

const { mandate_ttl_ms: mandate, wan_silent_ms: silent, voice_ttl_ms: voice } = timingsOfNewClusters

export const timingsTable = `[timings]                  # recommended; the defaults are kept for older clusters
mandate_ttl_ms = ${mandate}      # with the relaxed profile: ${relaxedMandateTtl}
wan_silent_ms = ${silent}
voice_ttl_ms = ${voice}`

function virtualIp(name: string, address: string): string {
  return `# A service runs on one node at a time. This one is a virtual IP for clients.
[[service]]
name = ${inline(name)}

${ipTable("address", address, undefined)}`
}

export function ipTable(name: string, address: string, device: string | undefined): string {
  return `[[service.resource]]
kind = "ip"
name = ${inline(name)}
address = ${inline(address)}${device === undefined ? "" : `\ndevice = ${inline(device)}`}`
}

function nodeTable(
  id: number,
  { name, site, links, wan, wanBind, publicKey }: NewNode,
  neighbour?: NodeConfig,
): string {
  const linkTexts = links.map((text, index) => {
    const port = neighbour?.links[index]?.port ?? defaults.firstLinkPort + index
    const address = parseUdpAddress(bracketed(text), port)
    // An invalid address is reported when the whole file is validated.
    return address === undefined ? text : linkText(address, index)
  })
  const lines = [
    "[[node]]",
    `id = ${id}`,
    `name = ${inline(name)}`,
    `site = ${inline(site)}`,
    `links = ${inline(linkTexts)}`,
    ...(wan === undefined ? [] : [`wan = ${inline(bracketed(wan))}`]),
    ...(wanBind === undefined ? [] : [`wan_bind = ${inline(bracketed(wanBind))}`]),
    `public_key = ${inline(publicKey)}`,
  ]
  return lines.join("\n")
}

/** The file of `config` with one more node, the timings that its site then needs, and this version. */
export function withNode(text: string, config: ClusterConfig, node: NewNode, version: number): string {
  const id = 1 + Math.max(...config.nodes.map((each) => each.id))
  const neighbour = config.nodes.find(({ site }) => site === node.site)
  const file = withSecondCopies(
    versioned(text, version).put("node", `${nodeTable(id, node, neighbour)}\n`),
    config,
    node,
  )
  const guarded = node.acceptsWatchdog === true ? withWatchdog(file, config, node) : file
  const ring = ringOf(config, Math.max(ringAt(config, node.site).nodes + 1, largestRing(config).nodes))
  return withTimingsFor(withTieBreaker(guarded, config, node.site), config, ring).text
}

/** A mirror that has lost a node gets the new one. A complete mirror keeps its two. */
function withSecondCopies(before: TomlEditor, config: ClusterConfig, { name, site }: NewNode): TomlEditor {
  let file = before
  for (const service of config.services) {
    const own = service.nodes.flatMap((id) => config.nodes.find((node) => node.id === id) ?? [])
    if (mirrorOf(service) === undefined || own[0]?.site !== site) continue
    const names = [...own.map((node) => node.name), name].slice(0, 2)
    file = file.set([...pathOf(file, "service", service.name), "nodes"], names)
  }
  return file
}

/**
 * For a node that becomes one of a service with `proof = "watchdog"` (SPEC WD5). It gets the shortest timeout
 * of the other nodes, so no failover takes longer. Agents before 0.3.0 cannot read `on_demand`.
 */
function withWatchdog(file: TomlEditor, config: ClusterConfig, { name, site }: NewNode): TomlEditor {
  const tickets = config.tickets.filter(({ sites }) => sites.some((each) => each === site))
  const isNeeded = config.services.some(
    (service) =>
      service.proof.kind === "watchdog" &&
      tickets.some((ticket) => ticket.name === service.ticket) &&
      [file.get([...pathOf(file, "service", service.name), "nodes"]) ?? name].flat().includes(name),
  )
  if (!isNeeded) return file
  const others = config.nodes.flatMap(({ watchdog }) => watchdog ?? [])
  return file.set([...pathOf(file, "node", name), "watchdog"], {
    timeout_s: Math.min(...others.map(({ timeout }) => timeout)) / 1000,
    ...(others.some(({ onDemand }) => onDemand === true) && { on_demand: true }),
  })
}

/**
 * For a site that gains a node. Without a witness, an even number of votes needs a tie-breaker, and an odd
 * number may not have one (SPEC V7). The first node of the site breaks ties.
 */
function withTieBreaker(file: TomlEditor, { witness, nodes }: ClusterConfig, site: string): TomlEditor {
  const siteNodes = nodes.filter((each) => each.site === site)
  const [first] = siteNodes
  if (witness !== undefined || first === undefined || siteNodes.some(({ votes }) => votes !== 1)) return file
  const key = [...pathOf(file, "site", site), "tie_breaker"]
  return siteNodes.length % 2 === 1 ? file.set(key, first.name) : file.remove(key)
}

/** The file without a service, with this version. */
export function withoutService(text: string, name: string, version: number): string {
  return withoutTables(versioned(text, version), "service", [name]).text
}

/** The file without these nodes, which also leave the `nodes` of services, resources and checks. */
export function withoutNodes(text: string, names: readonly string[]): string {
  let file = withoutTables(new TomlEditor(text), "node", names)
  const pathsIn = (path: ConfigPath): readonly ConfigPath[] => {
    const tables = file.get(path)
    // From the last to the first, because a removal shifts the later ones.
    return Array.isArray(tables) ? tables.map((_, index) => [...path, index]).reverse() : []
  }
  const isUsed = (check: ConfigPath): boolean =>
    pathsIn(["service"])
      .flatMap((service) => ["prefer", "require"].flatMap((key) => file.get([...service, key])))
      .includes(file.get([...check, "name"]))
  const ofServices = pathsIn(["service"]).flatMap((each) => [...pathsIn([...each, "resource"]), each])
  for (const path of [...ofServices, ...pathsIn(["check"])]) {
    const nodes = file.get([...path, "nodes"])
    if (!Array.isArray(nodes) || !nodes.some((name) => names.includes(name))) continue
    const rest = nodes.filter((name) => !names.includes(name))
    if (rest.length > 0) file = file.set([...path, "nodes"], rest)
    else if (path[0] === "check" && isUsed(path))
      file = file.remove([...path, "nodes"]).remove([...path, "watch"])
    else file = file.remove(path)
  }
  return file.text
}

function withoutTables(file: TomlEditor, kind: string, names: readonly string[]): TomlEditor {
  return names.reduce((rest, name) => rest.remove(pathOf(rest, kind, name)), file)
}

/** The file with a table copied from `other`, replacing its own or added after the last of its kind. */
export function withTableOf(text: string, other: string, kind: "node" | "site", name: string): string {
  const source = new TomlEditor(other)
  return new TomlEditor(text).put(kind, source.tableText(pathOf(source, kind, name))).text
}

/** The file without the tie-breakers of these sites. Unknown sites are ignored. */
export function withoutTieBreakers(text: string, sites: readonly string[]): string {
  return sites.reduce((file, site) => {
    const path = file.find("site", site)
    return path === undefined ? file : file.remove([...path, "tie_breaker"])
  }, new TomlEditor(text)).text
}

/** The file without these tickets and their services. If none remained, a default ticket would apply. */
export function withoutTickets(
  text: string,
  { services, tickets, sites }: ClusterConfig,
  names: readonly string[],
): string {
  const gone = services.filter(({ ticket }) => names.includes(ticket)).map(({ name }) => name)
  const rest = withoutTables(new TomlEditor(text), "service", gone)
  const file = rest.get(["ticket", 0]) === undefined ? rest : withoutTables(rest, "ticket", names)
  if (tickets.some(({ name }) => !names.includes(name))) return file.text
  const all = inline(sites.map(({ name }) => name))
  return file.put("ticket", `[[ticket]]\nname = "changing"\nsites = ${all}\n`).text
}

/** The next version of a file that has no witness, with this one in place of the tie-breakers (SPEC V7). */
export function withWitness(
  text: string,
  { sites, version }: ClusterConfig,
  witness: NonNullable<NewCluster["witness"]>,
): string {
  const rest = withoutTieBreakers(
    withVersion(text, version + 1),
    sites.map(({ name }) => name),
  )
  return `${rest.trimEnd()}\n\n${witnessTable(witness)}\n`
}

/** The next version of the file, with another witness. The sites' own URLs led to the old one. */
export function withOtherWitness(
  text: string,
  { sites, version }: ClusterConfig,
  { url, publicKey }: { readonly url: string; readonly publicKey: string },
): string {
  return sites
    .reduce(
      (file, { name }) => file.remove([...pathOf(file, "site", name), "witness_url"]),
      versioned(text, version + 1),
    )
    .set(["witness", "url"], url)
    .set(["witness", "public_key"], publicKey).text
}

/** The file without a witness. Sites with an even number of votes get a tie-breaker instead (SPEC V7). */
export function withoutWitness(text: string, { sites, nodes }: ClusterConfig): string {
  return sites.reduce(
    (file, { name }) => {
      const site = pathOf(file, "site", name)
      const rest = file.remove([...site, "witness_url"]).remove([...site, "policy"])
      const own = nodes.filter((node) => node.site === name)
      const isEven = own.reduce((sum, { votes }) => sum + votes, 0) % 2 === 0
      const [first] = own
      return isEven && first !== undefined ? rest.set([...site, "tie_breaker"], first.name) : rest
    },
    new TomlEditor(text).remove(["witness"]),
  ).text
}

/**
 * The file with these links for the nodes named, and this version. Networks are written first, and ports
 * where they matter.
 */
export function withLinks(
  text: string,
  { nodes }: ClusterConfig,
  links: ReadonlyMap<NodeId, readonly AnyLink[]>,
  version: number,
): string {
  return nodes.reduce(
    (file, node) => {
      const next = links.get(node.id)?.toSorted((a, b) => Number("kind" in a) - Number("kind" in b))
      return next === undefined ? file : withLinksOf(file, node, next)
    },
    versioned(text, version),
  ).text
}

/** Inserts or removes a single link in place, so that the other links keep their comments. */
function withLinksOf(file: TomlEditor, node: NodeConfig, next: readonly AnyLink[]): TomlEditor {
  const path = [...pathOf(file, "node", node.name), "links"]
  const before = linksOf(node).map(formatLink)
  const differing = next.findIndex((link, index) => formatLink(link) !== before[index])
  const index = differing === -1 ? next.length : differing
  const texts = next.map(linkText)
  if (next.length > before.length) return file.insert(path, index, texts[index]).set(path, texts)
  return (next.length < before.length ? file.remove([...path, index]) : file).set(path, texts)
}

function linkText(address: AnyLink, index: number): string {
  if ("kind" in address) return formatSpareLink(address)
  const hasDefaultPort = address.port === defaults.firstLinkPort + index
  return hasDefaultPort && addressFamily(address) === "ipv4" ? address.host : formatUdpAddress(address)
}

/** The file with these votes for the node, and the policy `split` for its site. */
export function withVotes(text: string, { name, site }: NodeConfig, votes: number): string {
  const file = new TomlEditor(text)
  return file
    .set([...pathOf(file, "node", name), "votes"], votes)
    .remove([...pathOf(file, "site", site), "policy"]).text
}

/** The file with this public key for the node, and this version. */
export function withPublicKey(text: string, node: string, publicKey: string, version: number): string {
  const file = versioned(text, version)
  return file.set([...pathOf(file, "node", node), "public_key"], publicKey).text
}

/** The file with this public key for the witness, and this version. */
export function withWitnessKey(text: string, publicKey: string, version: number): string {
  return versioned(text, version).set(["witness", "public_key"], publicKey).text
}

/** The file with this version. */
export function withVersion(text: string, version: number): string {
  return versioned(text, version).text
}

function versioned(text: string, version: number): TomlEditor {
  return new TomlEditor(text).set(["version"], version)
}

export function pathOf(file: TomlEditor, kind: string, name: string): ConfigPath {
  const path = file.find(kind, name)
  if (path === undefined) throw new EditFailure(`${kind} ${name}, which is missing,`)
  return path
}
