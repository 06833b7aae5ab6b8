/** Edits the text of `cluster.toml` to add a site, and to let that site run the services of a ticket. */
import { addressFamily, formatUdpAddress } from "../../../../protocol/configuration/address.ts"
import type { ClusterConfig, UdpAddress } from "../../../../protocol/configuration/cluster.ts"
import type { ConfigPath } from "../../../../protocol/configuration/errors.ts"
import { defaults } from "../../../../protocol/configuration/profiles.ts"
import { ipTable, pathOf } from "./cluster-text.ts"
import { inline, TomlEditor } from "./toml-editor.ts"

export interface Wan {
  readonly wan: UdpAddress
  /** Only behind a NAT. */
  readonly wanBind?: UdpAddress | undefined
}

/**
 * The file with one more site, and with these addresses for the nodes named. The default ticket would gain
 * the site, which stops its services (SPEC LC18). So it is written out, with the sites that it has now.
 */
export function withSite(
  text: string,
  { tickets }: ClusterConfig,
  site: string,
  wans: ReadonlyMap<string, Wan>,
): string {
  let file = new TomlEditor(text).put("site", `[[site]]\nname = ${inline(site)}\n`)
  for (const [name, { wan, wanBind }] of wans) {
    const node = pathOf(file, "node", name)
    file = file.set([...node, "wan"], wanText(wan))
    if (wanBind !== undefined) file = file.set([...node, "wan_bind"], wanText(wanBind))
  }
  if (file.get(["ticket", 0]) === undefined)
    for (const { name, sites } of tickets)
      file = file.put("ticket", `[[ticket]]\nname = ${inline(name)}\nsites = ${inline(sites)}\n`)
  return file.text
}

export function wanText(address: UdpAddress): string {
  const isPlain = address.port === defaults.wanPort && addressFamily(address) === "ipv4"
  return isPlain ? address.host : formatUdpAddress(address)
}

export interface ServiceEdit {
  readonly name: string
  /** Its new `nodes`, if they change. */
  readonly nodes: readonly string[] | undefined
  /** Resources that are limited to the sites that the ticket had before. */
  readonly limited: readonly string[]
  /** Virtual IPs for the new site, each with the resource after which it starts. */
  readonly added: readonly {
    readonly name: string
    readonly address: string
    readonly device: string | undefined
    readonly after: string
  }[]
}

/** The file in which the ticket has one more site, as its last choice. */
export function withTicketSite(
  text: string,
  { name, sites }: ClusterConfig["tickets"][number],
  site: string,
  services: readonly ServiceEdit[],
): string {
  let file = new TomlEditor(text)
  file = file.insert([...pathOf(file, "ticket", name), "sites"], sites.length, site)
  for (const { name: service, nodes, limited, added } of services) {
    const path = pathOf(file, "service", service)
    const resources = [...path, "resource"]
    if (nodes !== undefined) file = file.set([...path, "nodes"], nodes)
    for (const each of limited)
      file = file.set([...resources, indexOf(file, resources, each), "sites"], sites)
    for (const { name: resource, address, device, after } of added.toReversed()) {
      const table = `${ipTable(resource, address, device)}\nsites = ${inline([site])}\n`
      file = file.insertAfter(resources, indexOf(file, resources, after), table)
    }
  }
  return file.text
}

function indexOf(file: TomlEditor, tables: ConfigPath, name: string): number {
  const all = file.get(tables)
  return Array.isArray(all) ? all.findIndex((_, index) => file.get([...tables, index, "name"]) === name) : -1
}
