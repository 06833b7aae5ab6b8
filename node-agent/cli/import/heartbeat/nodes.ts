/** The nodes of ha.cf with their networks and serial lines. */
import { isLinkLocal, parseAddress, parseUdpAddress } from "../../../../protocol/configuration/address.ts"
import { parseSpareLink } from "../../../../protocol/configuration/spare-links.ts"
import { nameShape } from "../../../../protocol/configuration/values.ts"
import { bracketed } from "../../../host/joining/new-node.ts"
import { usageFailure } from "../../../host/output.ts"
import { type DraftNode, type GivenLinks, Names, withoutReview } from "../draft.ts"
import type { Directive, HaCf } from "./ha-cf.ts"

export interface Host {
  readonly name: string
  /** As in ha.cf, but in lower case, because Heartbeat ignores the case. */
  readonly uname: string
  /** The index of its ha.cf. */
  readonly source: number
}

/** `second` is the node of the second file. */
export function hostsOf(haCf: HaCf, second: string | undefined): readonly Host[] {
  const names = new Names()
  const hosts: Host[] = []
  for (const directive of haCf.all("node"))
    for (const word of directive.values) {
      const known = hostNamed(hosts, word)
      const name = known?.name ?? names.take(nameShape.test(word) ? word : (word.split(".")[0] ?? ""))
      const uname = word.toLowerCase()
      if (known === undefined) hosts.push({ name, uname, source: name === second ? 1 : 0 })
      haCf.note(directive, name.toLowerCase() === uname ? "kept" : "changed", `node ${name}`)
    }
  return hosts
}

export function hostNamed(hosts: readonly Host[], word: string | undefined): Host | undefined {
  return hosts.find(({ uname }) => uname === word?.toLowerCase())
}

export function nodesOf(haCf: HaCf, hosts: readonly Host[], given: GivenLinks): readonly DraftNode[] {
  const media = haCf.all("ucast", "ucast6", "bcast", "udp", "mcast", "mcast6")
  const unicasts = media.filter((directive) => targetOf(directive) !== undefined)
  const certain = hosts.map((host) => given.get(host.name) ?? deducedLinks(host, hosts, unicasts, given))
  const isGuessed = given.size === 0 && certain.some((links) => links.length === 0)
  const networks = isGuessed ? linksByOrder(hosts, unicasts) : certain
  const missing = hosts.filter((_, index) => networks[index]?.length === 0).map(({ name }) => name)
  if (missing.length > 0)
    throw usageFailure(
      `ha.cf does not give the address of ${missing.join(", ")}; add ${missing.map((name) => `--link ${name}=ADDRESS`).join(" ")}, once for each network`,
    )
  const devices = new Set(media.filter(({ source }) => source === 0).flatMap(devicesOf))
  for (const directive of media) {
    const target = targetOf(directive)
    const owner = hosts.find((_, index) => networks[index]?.some((link) => addressOf(link) === target))
    if (owner !== undefined && isGuessed)
      haCf.note(
        directive,
        "changed",
        `${target} is assumed to be ${owner.name}, by the order of the lines; if it is not, use --link`,
      )
    else if (owner !== undefined) haCf.note(directive, "kept", `link of ${owner.name}`)
    else if (target !== undefined)
      haCf.note(directive, "lost", "no node has this link; to use it, give all links with --link")
    else if (devices.size > (networks[0]?.length ?? 0))
      haCf.note(
        directive,
        "changed",
        `the draft has fewer networks than the ${devices.size} of ha.cf; give all with --link`,
      )
    else haCf.note(directive, "changed", withoutReview("unicast between the nodes' `links`"))
  }
  const lines = serialLines(haCf, hosts)
  return hosts.map(({ name }, index) => ({
    name,
    links: [...(networks[index] ?? []), ...(lines[index] ?? [])],
  }))
}

/** Undefined for a host name, which this machine may resolve differently from the nodes. */
function targetOf({ keyword, values: [, target = ""] }: Directive): string | undefined {
  const address = keyword.startsWith("ucast") ? parseAddress(target) : undefined
  return address === undefined || isLinkLocal(address) ? undefined : address
}

function targetsOf(unicasts: readonly Directive[]): readonly string[] {
  return [...new Set(unicasts.flatMap((directive) => targetOf(directive) ?? []))]
}

function devicesOf({ keyword, values }: Directive): readonly string[] {
  return /^(bcast|udp)$/.test(keyword) ? values : values.slice(0, 1)
}

function addressOf(link: string): string {
  return parseUdpAddress(link, 1)?.host ?? link
}

/** A node of a pair has the addresses to which its peer sends, except the peer's own. */
function deducedLinks(
  host: Host,
  hosts: readonly Host[],
  unicasts: readonly Directive[],
  given: GivenLinks,
): readonly string[] {
  const [peer, third] = hosts.filter((other) => other !== host)
  if (peer === undefined || third !== undefined) return []
  const sentBy = ({ source }: Host): readonly string[] =>
    targetsOf(unicasts.filter((line) => line.source === source))
  const ofPeer = given.get(peer.name)?.map(addressOf) ?? sentBy(host)
  const own = sentBy(peer).filter((address) => !ofPeer.includes(address))
  if (own.length !== ofPeer.length) return []
  if (!given.has(peer.name) && host === hosts[0]) return own.map(bracketed)
  // Links are paired by position, but the files may list the networks in different orders.
  const [ours, theirs] = [own.toSorted(), ofPeer.toSorted()]
  return ofPeer.map((address) => bracketed(ours[theirs.indexOf(address)] ?? ""))
}

/** For a file that all nodes share. `init --draft --node` refuses a wrong guess. */
function linksByOrder(
  hosts: readonly Host[],
  unicasts: readonly Directive[],
): readonly (readonly string[])[] {
  const byDevice = Map.groupBy(
    unicasts.filter(({ source }) => source === 0),
    ({ values: [device] }) => device,
  )
  const networks = [...byDevice.values()].map(targetsOf).filter(({ length }) => length === hosts.length)
  return hosts.map((_, index) => networks.map((addresses) => bracketed(addresses[index] ?? "")))
}

const baudDefault = "19200"

/** For each host. `baud` applies to the lines after it. */
function serialLines(haCf: HaCf, hosts: readonly Host[]): readonly (readonly string[])[] {
  const ports = haCf.all("serial").flatMap((directive) => {
    const baud = haCf
      .all("baud")
      .findLast(({ source, line }) => source === directive.source && line < directive.line)
    const rate = baud?.values[0] ?? baudDefault
    return directive.values.map((device) => ({ directive, baud, rate, link: `serial:${device},${rate}` }))
  })
  const ends = hosts.map(({ source }) => ports.filter(({ directive }) => directive.source === source))
  const isUsable =
    hosts.length === 2 &&
    ports.every(({ link }) => parseSpareLink(link) !== undefined) &&
    new Set(ends.map((own) => own.map(({ rate }) => rate).join())).size === 1
  if (!isUsable) {
    haCf.note(
      haCf.all("serial"),
      "lost",
      "a serial line needs two nodes with a device each, at one standard speed of 9600 baud or more",
    )
    return []
  }
  for (const { directive, baud, link } of ports) {
    haCf.note(directive, "changed", `link ${link}; if no network is left, the services gather on one node`)
    haCf.note(baud ?? [], "kept", `link ${link}`)
  }
  return ends.map((own) => own.map(({ link }) => link))
}
