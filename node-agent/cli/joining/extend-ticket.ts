/**
 * `quorumbeat ticket extend`: lets one more site take over the services of a ticket. The voters of a ticket
 * change only while it does not exist (SPEC LC18), so its services restart. That is why `join` does not do
 * this: the new site must be up first, and the operator chooses the moment.
 */

import { existsSync } from "node:fs"
import { BlockList, isIPv6 } from "node:net"
import { dirname, join } from "node:path"
import { virtualIpsOf } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig, ServiceConfig, TicketConfig } from "../../../protocol/configuration/cluster.ts"
import { withPointers } from "../../../protocol/configuration/kind.ts"
import { addressesOf } from "../../../protocol/configuration/node-addresses.ts"
import { appliesTo, isScoped } from "../../../protocol/configuration/scope.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { removeQuietly, replaceFileNow } from "../../host/files/replace.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import { exitStatus, failure, print, usageFailure, valid } from "../../host/output.ts"
import { kinds } from "../../resources/kinds.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { holderOf } from "../../status/verdict/in-charge.ts"
import { fetchStatus } from "../agent-client.ts"
import { noteChange } from "../command-line/outcome.ts"
import { applyText } from "../config/apply.ts"
import { pathOf, withVersion } from "../config/text/cluster-text.ts"
import { type ServiceEdit, withTicketSite } from "../config/text/site-text.ts"
import { raisedTimingsLines, withTimingsForServices } from "../config/text/timings-text.ts"
import { TomlEditor } from "../config/text/toml-editor.ts"
import { confirmed } from "../operator/action.ts"
import { currentFile, refuseUnfinished } from "../operator/services.ts"
import { docsDirectory } from "../paths.ts"
import { agentAt } from "../site-agent.ts"
import type { File } from "./node-steps.ts"
import { hasSite, needsWitness } from "./site-checks.ts"

export interface Extension {
  readonly ticket: string
  readonly site: string
  /** `SERVICE=ADDRESS/PREFIX` */
  readonly addresses: readonly string[]
}

export async function extendTicket(
  extension: Extension,
  runtimeDirectory: string,
  yes: boolean,
): Promise<number> {
  const { ticket, site } = extension
  const file = await currentFile(runtimeDirectory)
  refuseUnfinished(file.active)
  const extended = extendedFile(file, extension)
  if (extended === undefined) {
    noteChange(false)
    print(`ticket ${ticket} already has site ${site}; nothing has changed`)
    return exitStatus.done
  }
  const own = await fetchStatus(runtimeDirectory)
  const holder = await agentAt(runtimeDirectory, holderOf(own.status, file.active, ticket))
  const refusal = refusalNow(file.active, extension, ((await holder?.status()) ?? own).status)
  if (refusal !== undefined) throw failure(refusal)
  const names = servicesOf(file.active, ticket).map(({ name }) => name)
  const directory = existsSync(defaultPaths.config) ? dirname(defaultPaths.config) : runtimeDirectory
  const copy = join(directory, "cluster.toml.before")
  const confirm = async (): Promise<void> => {
    for (const line of extended.changes) print(line)
    for (const line of extended.warnings) print({ warning: line })
    if (names.length === 0) return
    if (!yes)
      await confirmed(
        `this stops ${names.join(", ")} for a few seconds, because the set of sites that vote on the ticket changes`,
      )
    // Between the two versions, no node's file has the services.
    replaceFileNow(copy, file.text, { mode: 0o600, survives: "replacement" })
    print(`until the change is complete, the present file is kept as ${copy}`)
  }
  const change = { text: extended.text, file: defaultPaths.config, runtimeDirectory }
  const status = await applyText(change, { yes: true, confirm, areReplicasUp: true }).catch(async (cause) => {
    // A copy that is not needed would be out of date when it is.
    const { active } = await currentFile(runtimeDirectory).catch(() => ({ active: undefined }))
    if (active?.tickets.some((each) => each.name === ticket) === true) removeQuietly(copy)
    throw cause
  })
  removeQuietly(copy)
  for (const line of raisedTimingsLines(file.active, valid(readEditedText(extended.text)))) print(line)
  print(
    `\nsite ${site} may now hold ticket ${ticket}; \`quorumbeat status\` shows whether it is ready to take over`,
  )
  print(`Clients must follow it there, by DNS or a load balancer: see ${docsDirectory}/tutorial/two-sites.md`)
  return status
}

function servicesOf({ services }: ClusterConfig, ticket: string): readonly ServiceConfig[] {
  return services.filter((service) => service.ticket === ticket)
}

interface ExtendedFile {
  readonly text: string
  /** What changes in the services, which the preview of the steps shows only as removed and added. */
  readonly changes: readonly string[]
  readonly warnings: readonly string[]
}

/** The next version of the file. Undefined if the ticket has the site already. Throws for bad input. */
export function extendedFile(
  file: File,
  { ticket: name, site, addresses }: Extension,
): ExtendedFile | undefined {
  const { active } = file
  const ticket = active.tickets.find((each) => each.name === name)
  if (ticket === undefined)
    throw usageFailure(`there is no ticket ${name}: expected one of ${namesOf(active.tickets)}`)
  if (!hasSite(active, site))
    throw usageFailure(
      `there is no site ${site}, only ${namesOf(active.sites)}: add it with quorumbeat invite --site ${site}`,
    )
  const services = servicesOf(active, name)
  const given = addresses.map((option) => parseAddressOption(option, services, name))
  if (ticket.sites.some((each) => each === site)) {
    const other = given.find(({ service, address }) => !ipsOf(service).some(({ text }) => text === address))
    if (other === undefined) return undefined
    throw failure(
      `ticket ${name} already has site ${site}, and service ${other.service.name} does not have ${other.address}: ` +
        "change its address in a copy of cluster.toml, and run quorumbeat config apply FILE",
    )
  }
  if (ticket.sites.length === 1 && active.witness === undefined)
    throw failure(
      `${needsWitness}. Add a witness first, or give the ticket three sites at once with quorumbeat config apply FILE`,
    )
  const edits = services.map((service) => {
    const own = given.filter((each) => each.service === service).map(({ address }) => address)
    return editOf(file, service, { ticket, site, addresses: own })
  })
  const extended = withVersion(withTicketSite(file.text, ticket, site, edits), active.version + 1)
  const text = withTimingsForServices(extended, active)
  const next = valid(readEditedText(text))
  const manual = services
    .filter(({ mode }) => mode === "manual")
    .map((each) => `service ${each.name} is manual: afterwards, run quorumbeat service start ${each.name}`)
  const left = servicesOf(next, name).flatMap((each) => leftBehind(each, active, site))
  const added = edits.flatMap((edit) => edit.added.map(({ address }) => address))
  const changes = edits.flatMap(({ name: service, limited, added }) => [
    ...limited.map(
      (each) => `service ${service}: resource ${each} runs only at ${ticket.sites.join(" and ")}`,
    ),
    ...added.map((each) => `service ${service}: new resource ${each.name} with ${each.address} at ${site}`),
  ])
  const short = edits
    .filter(({ missing }) => missing.length > 0)
    .map(
      ({ name: service, missing }) =>
        `service ${service} gets fewer addresses at ${site}, and does not have ${missing.join(", ")} there: repeat --address ${service}=ADDRESS/PREFIX for each address that it needs`,
    )
  return {
    text,
    changes,
    warnings: [...left, ...manual, ...short, ...added.flatMap((each) => stray(each, active, site))],
  }
}

function parseAddressOption(
  option: string,
  services: readonly ServiceConfig[],
  ticket: string,
): { readonly service: ServiceConfig; readonly address: string } {
  const [, name, address] = /^([^=]+)=(.+\/\d+)$/.exec(option) ?? []
  if (address === undefined)
    throw usageFailure(`--address ${option}: expected SERVICE=ADDRESS/PREFIX, for example web=10.2.0.50/24`)
  const service = services.find((each) => each.name === name && ipsOf(each).length > 0)
  if (service === undefined)
    throw usageFailure(`--address ${option}: ticket ${ticket} has no service ${name} with a virtual IP`)
  return { service, address }
}

/** An address without a subnet, such as a /32, is routed to its owner at any site. */
function ipsOf({ resources }: ServiceConfig) {
  return resources.flatMap((resource) =>
    virtualIpsOf({ resources: [resource] }, kinds).map((ip) => ({
      resource,
      ...ip,
      text: `${ip.address}/${ip.prefix}`,
      isRouted: ip.prefix === (isIPv6(ip.address) ? 128 : 32),
    })),
  )
}

/** Not an error, because clients may have a network of their own. */
function stray(text: string, { nodes }: ClusterConfig, site: string): readonly string[] {
  const [address = "", prefix] = text.split("/")
  const family = (host: string) => (isIPv6(host) ? "ipv6" : "ipv4")
  const subnet = new BlockList()
  subnet.addSubnet(address, Number(prefix), family(address))
  const there = addressesOf(nodes.filter((node) => node.site === site))
  return there.some((host) => subnet.check(host, family(host)))
    ? []
    : [
        `${text} is not in the network of any link of ${site}; the service can run there only if its nodes have an interface in it`,
      ]
}

function editOf(
  { text, active }: File,
  service: ServiceConfig,
  { ticket, site, addresses }: { ticket: TicketConfig; site: string; addresses: readonly string[] },
): ServiceEdit & { readonly missing: readonly string[] } {
  const { name, replicas } = service
  const file = new TomlEditor(text)
  const hasNodes = file.get([...pathOf(file, "service", name), "nodes"]) !== undefined
  const there = active.nodes.filter((node) => node.site === site)
  const all = ipsOf(service)
  const ips = all.filter(({ isRouted }) => !isRouted)
  const isPrepared = ips.some(
    ({ resource }) => isScoped(resource) && there.some((node) => appliesTo(resource, node)),
  )
  const last = ips.at(-1)
  if (last !== undefined && addresses.length === 0 && !hasNodes && !isPrepared)
    throw usageFailure(
      `service ${name} has the virtual IP ${last.address}, which works only in its subnet at ${ticket.sites.join(" or ")}: ` +
        `add --address ${name}=ADDRESS/PREFIX with an unused address at ${site}, or with the same one if that network spans the sites`,
    )
  const limited = ips.filter(
    ({ resource, text }) =>
      (addresses.length > 0 || isPrepared) && !isScoped(resource) && !addresses.includes(text),
  )
  // A resource with several addresses is limited as a whole, so its given addresses need a new one.
  const limitedNames = [...new Set(limited.map(({ resource }) => resource.name))]
  const isShort = !isPrepared && addresses.length < ips.filter(({ resource }) => !isScoped(resource)).length
  const missing = isShort ? limited.map(({ text }) => text) : []
  const taken = withPointers(service).map((resource) => resource.name)
  const isThere = (address: string): boolean =>
    all
      .filter(({ resource }) => !limitedNames.includes(resource.name))
      .some(({ resource, text }) => text === address && there.some((node) => appliesTo(resource, node)))
  const added = addresses
    .filter((address) => !isThere(address))
    .map((address) => {
      const free = freeName(`address-${site}`, taken)
      taken.push(free)
      return { name: free, address, device: last?.device, after: (last ?? all.at(-1))?.resource.name ?? "" }
    })
  const present = service.nodes.flatMap((id) => active.nodes.find((node) => node.id === id)?.name ?? [])
  // Its first start waits for the data of all its nodes, and the new site may not be prepared for it.
  const kept = replicas === true && !hasNodes ? present : undefined
  const isWidened = replicas !== true && hasNodes && addresses.length > 0
  const nodes = isWidened ? [...present, ...there.map((node) => node.name)] : kept
  return { name, nodes, limited: limitedNames, added, missing }
}

/** Leaves room for a number within the length of a name. */
function freeName(wanted: string, taken: readonly string[]): string {
  const base = wanted.slice(0, 28)
  let name = base
  for (let number = 2; taken.includes(name); number += 1) name = `${base}-${number}`
  return name
}

function leftBehind({ name, nodes, replicas }: ServiceConfig, active: ClusterConfig, site: string): string[] {
  if (active.nodes.some((node) => node.site === site && nodes.includes(node.id))) return []
  const advice =
    replicas === true
      ? `prepare its replicas there, then add those nodes to its \`nodes\` and set other_sites = "in-sync"`
      : "add that site's nodes to its `nodes` if it should run there"
  return [`service ${name} does not run at ${site}, so it is down while ${site} holds the ticket: ${advice}`]
}

/** The services come back only if all sites get both versions, so nothing stops while one is silent. */
function refusalNow(
  config: ClusterConfig,
  { ticket, site }: Extension,
  { node, rights, sites, peers }: Pick<NodeStatus, "node" | "rights" | "sites" | "peers">,
): string | undefined {
  const allowed = config.tickets.find(({ name }) => name === ticket)?.sites ?? []
  // A ticket with one site needs only quorum, and is not in the status.
  const [only] = allowed
  const mandate =
    allowed.length === 1
      ? { held: only === node.site && rights.voice.held }
      : rights.mandates.find((each) => each.ticket === ticket)
  if (mandate?.held !== true)
    return `no site with quorum is known to hold ticket ${ticket}: see quorumbeat status`
  const silent = sites.find(({ state }) => state === "silent")
  if (silent !== undefined)
    return `site ${silent.name} is silent: start its agents, and wait until quorumbeat status shows it. Nothing has stopped`
  const replicated = servicesOf(config, ticket).filter(({ replicas }) => replicas === true)
  const isNeeded = (peer: NodeStatus["peers"][number]) =>
    peer.site === site || replicated.some(({ nodes }) => nodes.some((id) => id === peer.id))
  const absent = peers.filter((peer) => isNeeded(peer) && peer.state !== "alive")
  return absent.length === 0 ? undefined : `start the agent of ${namesOf(absent)} first. Nothing has stopped`
}

function namesOf(all: readonly { readonly name: string }[]): string {
  return all.map(({ name }) => name).join(", ")
}
