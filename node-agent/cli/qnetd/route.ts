/**
 * Finds what a node needs in order to reach the witness, and warns if that fails together with another node:
 * a gateway, a name server or the witness itself that is a node or a Proxmox guest of the same cluster.
 */
import { lookup, Resolver } from "node:dns/promises"
import { existsSync, readdirSync } from "node:fs"
import { isIP } from "node:net"
import { basename, join } from "node:path"
import * as v from "valibot"
import { readOptional } from "../../host/kernel/optional-files.ts"
import { nameServers } from "../../host/witness/name-servers.ts"
import type { CorosyncConfiguration } from "../../qnetd/host/corosync-conf.ts"
import { outputOf } from "./corosync-file.ts"

export const hopSchema = v.object({
  role: v.picklist(["gateway", "name server", "witness or proxy"]),
  address: v.string(),
  /** Known only on the node's own network. */
  mac: v.optional(v.string()),
  /** The address is one of the node's own. */
  isLocal: v.boolean(),
  /** Only a name server is asked. */
  isSilent: v.optional(v.boolean()),
})

export type Hop = v.InferOutput<typeof hopSchema>

/** In milliseconds. */
const nameServerTimeout = 2_000

/**
 * `peer` is the address of a connection to the witness that was just made, so that the kernel knows the
 * neighbours on the way. Undefined if the route cannot be found.
 */
export async function hopsTo(url: string, peer: string | undefined): Promise<readonly Hop[] | undefined> {
  const host = new URL(url).hostname.replace(/^\[|\]$/g, "")
  const address = peer ?? (await lookup(host).catch(() => undefined))?.address
  if (address === undefined || routeTo(address) === undefined) return undefined
  const servers = isIP(host) === 0 ? nameServers() : []
  const silent = await Promise.all(servers.map((server) => isSilent(server, host)))
  const gateways = new Set([address, ...servers].flatMap((each) => routeTo(each)?.gateway ?? []))
  const hop = (role: Hop["role"], at: string): Hop => {
    const neighbour = /\blladdr (\S+)/.exec(outputOf("ip", "neigh", "show", "to", at))
    return { role, address: at, mac: neighbour?.[1], isLocal: routeTo(at)?.isLocal ?? false }
  }
  return [
    ...[...gateways].map((gateway) => hop("gateway", gateway)),
    ...servers.map((server, index) => ({ ...hop("name server", server), isSilent: silent[index] })),
    hop("witness or proxy", address),
  ]
}

function routeTo(address: string): { readonly gateway?: string | undefined; isLocal: boolean } | undefined {
  const route = outputOf("ip", "route", "get", address)
  if (route === "") return undefined
  return { gateway: /\bvia (?:inet6 )?(\S+)/.exec(route)?.[1], isLocal: /^local\b/.test(route) }
}

async function isSilent(server: string, host: string): Promise<boolean> {
  const resolver = new Resolver({ timeout: nameServerTimeout, tries: 1 })
  resolver.setServers([server])
  return resolver.resolve4(host).then(
    () => false,
    ({ code }: NodeJS.ErrnoException) => code === "ETIMEOUT" || code === "ECONNREFUSED",
  )
}

export interface ClusterPart {
  /** For example `the node pve1`. */
  readonly title: string
  /** IP and MAC addresses, in lower case. */
  readonly addresses: readonly string[]
}

/** The nodes by their ring addresses, and the guests. */
export function partsOf(corosync: CorosyncConfiguration | undefined): readonly ClusterPart[] {
  const nodes = corosync?.nodes.map(({ name, address = "" }) => ({
    title: `the node ${name}`,
    addresses: [address],
  }))
  return [...(nodes ?? []), ...proxmoxGuests()]
}

/** Empty except on Proxmox. */
export function proxmoxGuests(nodesDirectory = "/etc/pve/nodes"): readonly ClusterPart[] {
  const namesIn = (path: string): readonly string[] => (existsSync(path) ? readdirSync(path) : [])
  return namesIn(nodesDirectory).flatMap((node) =>
    ["qemu-server", "lxc"].flatMap((kind) => {
      const directory = join(nodesDirectory, node, kind)
      const files = namesIn(directory).filter((name) => name.endsWith(".conf"))
      return files.map((file) => guestIn(textOf(join(directory, file)), basename(file, ".conf"), node))
    }),
  )
}

function guestIn(file: string, id: string, node: string): ClusterPart {
  // Snapshots follow in sections of their own.
  const [text = ""] = file.split(/^\[/m)
  const name = /^(?:host)?name:\s*(\S+)/m.exec(text)?.[1]
  const interfaces = text.match(/^(?:net|ipconfig)\d+:.*/gm)?.join(",") ?? ""
  const found = interfaces.matchAll(/=((?:[\da-f]{2}:){5}[\da-f]{2})\b|\bip6?=([\da-f.:]+)\//gi)
  return {
    title: `the guest ${id}${name === undefined ? "" : ` (${name})`} on ${node}`,
    addresses: [...found].map(([, mac, ip = ""]) => (mac ?? ip).toLowerCase()),
  }
}

const consequences = {
  gateway:
    "If its host fails, the other node cannot reach the witness and loses quorum. Give the nodes a route to " +
    "the witness that does not depend on the cluster",
  "name server":
    "If its host fails, only the last known address of the witness is left. Put a name server outside the " +
    "cluster first in /etc/resolv.conf",
  "witness or proxy":
    "If its host fails, the other node gets no vote and loses quorum. Move it out of the cluster",
} as const satisfies Record<Hop["role"], string>

/** What a node provides for itself fails only with that node, and is not reported. */
export function routeWarnings(
  hops: readonly Hop[] | undefined,
  parts: readonly ClusterPart[],
): readonly string[] {
  if (hops === undefined) return ["the route to the witness was not checked, because `ip route get` failed"]
  return hops.flatMap(({ role, address, mac, isLocal, isSilent: isDown }) => {
    const part = parts.find(
      ({ addresses }) => addresses.includes(address) || addresses.includes(mac ?? address),
    )
    if (part !== undefined && !isLocal)
      return `the ${role} ${address} is ${part.title}. ${consequences[role]}`
    return isDown ? `the name server ${address} does not answer` : []
  })
}

/** Empty if the file cannot be read. */
export function textOf(path: string): string {
  return readOptional(path) ?? ""
}
