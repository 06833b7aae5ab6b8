/**
 * The addresses of a configuration: which sockets a node opens, and whether the other nodes can reach it
 * (SPEC C6).
 */
import { addressFamily, formatUdpAddress, isWildcard } from "../address.ts"
import type { UdpAddress } from "../cluster.ts"
import { type ConfigPath, dotted } from "../errors.ts"
import type { Draft, NodeDraft } from "../keys.ts"
import { defaults } from "../profiles.ts"
import { has, refuse, type Table } from "../schema.ts"
import { namesOf, refuseRepeated } from "./references.ts"
import { checkSpares, networksOf } from "./spare-checks.ts"

/** An address and its location in the file. */
interface Placed {
  readonly table: Table
  readonly path: ConfigPath
  readonly address: UdpAddress
}

export function checkAddresses(draft: Draft): void {
  for (const site of namesOf(draft.sites)) {
    const nodes = draft.nodes.filter((node) => node.site === site)
    checkLinks(nodes)
    checkSpares(nodes)
    // Within a site every socket has its own address. Two sites may have the same private networks.
    refuseRepeatedAddresses(
      nodes.flatMap(sockets).filter(({ address }) => !isWildcard(address)),
      "no other link or WAN address of the site",
    )
  }
  const wans = draft.nodes.flatMap((node) => placed(node.table, ["wan"], node.wan))
  refuseRepeatedAddresses(wans, "no other node")
  refuseOtherFamilies(wans, "all WAN addresses")
  for (const node of draft.nodes) checkWan(node, draft.sites.length)
}

/** Link k of a node talks to link k of each other node of its site. */
function checkLinks(nodes: readonly NodeDraft[]): void {
  const [first, ...others] = nodes.filter((node) => node.links !== undefined)
  if (first?.links === undefined) return
  const expected = networksOf(first)
  for (const node of others) {
    const found = networksOf(node)
    if (found === expected) continue
    refuse(
      node.table,
      "links",
      `found ${found} network ${found === 1 ? "address" : "addresses"}, expected ${expected} like ${dotted([...first.table.path, "links"])}, because all nodes of a site have the same networks`,
    )
  }
  for (let index = 0; index < expected; index += 1) {
    const links = nodes.flatMap((node) => placed(node.table, ["links", index], networkAt(node, index)))
    refuseOtherFamilies(links, `all addresses of link ${index + 1} at this site`)
  }
}

function checkWan(node: NodeDraft, sites: number): void {
  if (sites >= 2 && !has(node.table, "wan")) {
    refuse(
      node.table,
      "wan",
      `missing, expected the address at which the other sites reach this node, for example 198.51.100.7:${defaults.wanPort}`,
    )
  }
  if (node.wanBind === undefined) return
  if (!has(node.table, "wan")) refuse(node.table, "wan_bind", "found without wan, expected both or neither")
  if (node.wan !== undefined)
    refuseOtherFamilies(
      [...placed(node.table, ["wan"], node.wan), ...placed(node.table, ["wan_bind"], node.wanBind)],
      "wan and wan_bind",
    )
  const clash = (node.links ?? [])
    .map((_, index) => networkAt(node, index))
    .find((link) => link?.port === node.wanBind?.port)
  if (isWildcard(node.wanBind) && clash !== undefined) {
    refuse(
      node.table,
      "wan_bind",
      `found ${formatUdpAddress(node.wanBind)}, which also binds the port of link ${formatUdpAddress(clash)}, expected another port`,
    )
  }
}

/** The addresses that a node listens on. */
function sockets(node: NodeDraft): readonly Placed[] {
  const links = (node.links ?? []).flatMap((_, index) =>
    placed(node.table, ["links", index], networkAt(node, index)),
  )
  const wan =
    node.wanBind === undefined
      ? placed(node.table, ["wan"], node.wan)
      : placed(node.table, ["wan_bind"], node.wanBind)
  return [...links, ...wan]
}

function networkAt({ links }: NodeDraft, index: number): UdpAddress | undefined {
  const link = links?.[index]
  return link !== undefined && "host" in link ? link : undefined
}

function placed(
  table: Table,
  path: readonly (string | number)[],
  address: UdpAddress | undefined,
): readonly Placed[] {
  return address === undefined ? [] : [{ table, path, address }]
}

function refuseRepeatedAddresses(addresses: readonly Placed[], others: string): void {
  refuseRepeated(
    addresses.map(({ table, path, address }) => ({ table, path, others, value: formatUdpAddress(address) })),
  )
}

function refuseOtherFamilies(addresses: readonly Placed[], which: string): void {
  const [first, ...others] = addresses
  if (first === undefined) return
  const family = addressFamily(first.address)
  for (const { table, path, address } of others.filter((each) => addressFamily(each.address) !== family)) {
    const where = dotted([...first.table.path, ...first.path])
    refuse(
      table,
      path,
      `found ${formatUdpAddress(address)}, expected ${family === "ipv4" ? "IPv4" : "IPv6"} like ${where}, because ${which} must use the same address family`,
    )
  }
}
