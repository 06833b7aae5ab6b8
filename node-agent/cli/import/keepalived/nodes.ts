/** The nodes and their addresses, from `--link` and the unicast settings. */
import { isLinkLocal, parseUdpAddress } from "../../../../protocol/configuration/address.ts"
import { bracketed } from "../../../host/joining/new-node.ts"
import { type DraftNode, type GivenLinks, Names } from "../draft.ts"
import type { Notes } from "./ledger.ts"
import type { Role } from "./node-file.ts"
import { networkOf } from "./resources.ts"
import { linesOf, named, type Statement, setting } from "./syntax.ts"

/** What one node's instance says about the network on which it sends. */
interface View {
  readonly node: string
  readonly own: string | undefined
  readonly peers: readonly string[]
}

/** `withFiles` come first. A peer that has neither a file nor a `--link` is named after its address. */
export function nodesOf(
  withFiles: readonly string[],
  services: readonly (readonly Role[])[],
  given: GivenLinks,
  notes: Notes,
): readonly DraftNode[] {
  const networks = services.map((roles) => roles.flatMap((role) => viewOf(role) ?? []))
  const known = (views: readonly View[]): number => addressesIn(views).size * 100 + views.length
  const [views = []] = networks.toSorted((a, b) => known(b) - known(a))
  const found = addressesIn(views)
  const nodes = [...new Set([...withFiles, ...given.keys()])].map((name) => {
    const address = found.get(name)
    return { name, links: given.get(name) ?? (address === undefined ? [] : [bracketed(address)]) }
  })
  const hostsOf = ({ links }: DraftNode): readonly string[] =>
    links.flatMap((link) => parseUdpAddress(link, 1)?.host ?? [])
  const taken = new Set([...found.values(), ...nodes.flatMap(hostsOf)])
  const strangers = [...new Set(views.flatMap(({ peers }) => peers))].filter((peer) => !taken.has(peer))
  const size = Math.max(0, ...views.map(({ own, peers }) => new Set([own, ...peers]).size))
  const names = new Names()
  if (nodes.length < size)
    for (const peer of strangers)
      nodes.push({ name: names.take(`node-${peer.replaceAll(".", "-")}`), links: [bracketed(peer)] })
  const owners = new Map(nodes.flatMap((node) => hostsOf(node).map((host) => [host, node.name] as const)))
  for (const instance of services.flat().flatMap(({ instances }) => instances)) {
    for (const block of named(instance.children, "unicast_peer")) notes.add(block, "kept", "the nodes")
    for (const line of [sourceOf(instance) ?? [], linesOf(instance, "unicast_peer")].flat()) {
      const owner = owners.get(hostOf(line) ?? "")
      if (owner !== undefined) notes.add(line, "kept", `link of ${owner}`)
      else notes.add(line, "lost", "no node has this link; to use it, give all links with --link")
    }
  }
  return nodes
}

function viewOf({ node, instances }: Role): View | undefined {
  return instances
    .map((instance) => {
      const source = sourceOf(instance)
      const peers = linesOf(instance, "unicast_peer").flatMap((line) => hostOf(line) ?? [])
      return { node, own: source && hostOf(source), peers }
    })
    .find(({ own, peers }) => own !== undefined || peers.length > 0)
}

function sourceOf(instance: Statement): Statement | undefined {
  return setting(instance, "unicast_src_ip") ?? setting(instance, "mcast_src_ip")
}

/** Undefined for an address that cannot be a link. */
function hostOf(line: Statement): string | undefined {
  const network = networkOf(line.parent?.keyword === "unicast_peer" ? line.keyword : (line.values[0] ?? ""))
  return network === undefined || isLinkLocal(network.host) ? undefined : network.host
}

/** A node that names no source has the one address that the others send to and it does not. */
function addressesIn(views: readonly View[]): ReadonlyMap<string, string> {
  const all = [...new Set(views.flatMap(({ peers }) => peers))]
  const sources = new Set(views.map(({ own }) => own))
  return new Map(
    views.flatMap(({ node, own, peers }) => {
      const listed = new Set(peers)
      const [only, other] = all.filter((address) => !listed.has(address) && !sources.has(address))
      const address = own ?? (other === undefined ? only : undefined)
      return address === undefined ? [] : [[node, address] as const]
    }),
  )
}
