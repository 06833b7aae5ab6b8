/** Tests the addresses with which a machine joins, exactly as the configuration will have them. */
import { existsSync } from "node:fs"
import { formatUdpAddress, parseUdpAddress } from "../../../protocol/configuration/address.ts"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import { parseSpareLink } from "../../../protocol/configuration/spare-links.ts"
import { reasonOf } from "../../../protocol/result.ts"
import type { Caller } from "../../host/joining/client.ts"
import { bracketed, type NewNode } from "../../host/joining/new-node.ts"
import {
  becomesTrue,
  inZoneOf,
  Listener,
  type Place,
  probeCount,
  sendProbe,
} from "../../host/joining/reach.ts"
import type { Path, Welcome } from "../../host/joining/server.ts"
import { hasAddress } from "../../host/kernel/machine-addresses.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { failure, print, succeeded } from "../../host/output.ts"
import { wanText } from "../config/text/site-text.ts"

/** In ms. */
const probeInterval = 400

export type Addresses = Pick<NewNode, "links" | "wan" | "wanBind">

/**
 * Returns the addresses to store, each with the port that was tested. Without any, the link is the address
 * from which this machine reaches the inviting node. Invalid addresses are left to the validation of the
 * file. `isKnown`: the cluster has this node already, so its addresses stay.
 */
export async function testedAddresses(
  caller: Caller,
  welcome: Welcome,
  { site, links, wan, isKnown }: Pick<NewNode, "site" | "links" | "wan"> & { readonly isKnown: boolean },
): Promise<Addresses> {
  const { ring, links: theirs = [ring], node, paths = [] } = welcome
  const isHere = site === welcome.site
  const tested: string[] = []
  for (const [index, text] of (links.length === 0 ? [caller.ownAddress] : links).entries()) {
    const path = paths.find(({ link }) => link === index)
    const other = isHere ? theirs[index] : path?.place
    const own = parseUdpAddress(bracketed(text), other?.port ?? defaults.firstLinkPort + index)
    tested.push(own === undefined ? text : formatUdpAddress(own))
    const spare = parseSpareLink(text)
    if (spare !== undefined && spare.kind !== "none" && !existsSync(spare.device))
      throw failure(`--link ${text}: this machine has no ${spare.device}`)
    if (own === undefined) continue
    // Before 0.3.0 a node sends probes only to the address that asks for them.
    const isProbed = isHere && (welcome.links !== undefined || own.host === caller.ownAddress)
    const listener = await listenAt(own, "--link")
    try {
      if (other !== undefined && isProbed)
        await waitingFor(`test datagrams to and from ${node}`, () =>
          testBothWays(caller, { own, other, index, node }, listener),
        )
      else if (path !== undefined && !isKnown)
        await testPath(caller, { path, index: paths.indexOf(path), own, bound: own }, listener)
      else if (!isKnown && welcome.sites.includes(site))
        print(`network     WARNING: this machine has ${own.host}, but ${node} cannot test that link`)
    } finally {
      listener.close()
    }
  }
  // A known node keeps the stored `wan`, which may be a router's address.
  return { links: tested, ...(isKnown ? { wan } : await testedWan(caller, welcome, tested, { wan, isHere })) }
}

/** An address that this machine does not have is that of a NAT, if the probes confirm it. */
async function testedWan(
  caller: Caller,
  { paths = [] }: Welcome,
  [link = ""]: readonly string[],
  { wan, isHere }: { readonly wan: string | undefined; readonly isHere: boolean },
): Promise<Pick<NewNode, "wan" | "wanBind">> {
  const wanPaths = paths.filter((path) => path.link === "wan")
  if (wan === undefined && wanPaths.length === 0) return { wan }
  const local = (isHere && parseUdpAddress(link, defaults.firstLinkPort)?.host) || caller.ownAddress
  const own = parseUdpAddress(bracketed(wan ?? local), defaults.wanPort)
  if (own === undefined) return { wan }
  const isTranslated = wanPaths.length > 0 && !hasAddress(own.host)
  const bound = isTranslated ? { host: local, port: own.port } : own
  const listener = await listenAt(bound, "--wan")
  try {
    for (const path of wanPaths)
      await testPath(caller, { path, index: paths.indexOf(path), own, bound }, listener)
  } finally {
    listener.close()
  }
  if (wanPaths.length === 0)
    print(
      `wan         ok: this machine has ${own.host}; \`quorumbeat status\` will show whether other sites reach it`,
    )
  return { wan: wanText(own), wanBind: isTranslated ? wanText(bound) : undefined }
}

interface PathTest {
  readonly path: Path
  /** Its index in the welcome. */
  readonly index: number
  /** The address of this machine as the other node sees it, and the one at which it listens. */
  readonly own: Place
  readonly bound: Place
}

/** Agents drop datagrams from unknown addresses (SPEC LN9), so the sources are checked as well. */
async function testPath(
  caller: Caller,
  { path, index, own, bound }: PathTest,
  listener: Listener,
): Promise<void> {
  const { node, link, place } = path
  const [option, label] = link === "wan" ? ["--wan", "wan         "] : ["--link", "network     "]
  if (own.host.includes(":") !== place.host.includes(":"))
    throw failure(`${option} ${own.host}: expected an address of the same family as ${place.host} of ${node}`)
  const before = listener.arrived
  listener.sources.clear()
  const send = () => void sendProbe(inZoneOf(bound, place), bound.host)
  const sending = setInterval(send, probeInterval)
  const end = succeeded(
    await waitingFor(`test datagrams to and from ${node}`, () => caller.testPath(index, own)).finally(() =>
      clearInterval(sending),
    ),
  )
  if (end.kind === "error") return print(`${label}WARNING: the path to ${node} was not tested: ${end.error}`)
  if ("obstacle" in end.value)
    throw failure(`${node} cannot be reached at ${place.host}: ${end.value.obstacle}`)
  const { hasArrived, sources } = end.value
  if (link === "wan" && sources.length > 0 && !sources.includes(own.host))
    throw failure(
      `datagrams of this machine reach ${node} from ${sources[0]}, not from ${own.host}: repeat the command with --wan ${sources[0]}`,
    )
  if (!hasArrived)
    throw failure(
      `nothing arrives at ${node} (${place.host}): open UDP ${place.port} in the firewalls on the way, and check the MTU`,
    )
  if (!(await becomesTrue(async () => listener.arrived > before))) {
    const nat =
      own === bound
        ? ", give --wan with the public address if this site is behind a NAT"
        : `, forward it to ${bound.host} because this machine does not have ${own.host}`
    throw failure(
      `nothing from ${node} arrives here at ${own.host}: open UDP ${own.port} in the firewalls on the way${nat}, and check the MTU`,
    )
  }
  const [source] = listener.sources
  if (link === "wan" && !listener.sources.has(place.host))
    throw failure(
      `datagrams of ${node} arrive from ${source}, not from its WAN address ${place.host}: correct the NAT, or ` +
        `invite again with --wan ${node}=${source}`,
    )
  print(`${label}ok: ${own.host} and ${node} (${place.host}) reach each other, UDP ${place.port}`)
}

async function listenAt(own: Place, option: string): Promise<Listener> {
  if (!hasAddress(own.host))
    throw failure(
      `${option} ${own.host}: this machine does not have that address; correct it, or set it up first`,
    )
  return await Listener.open(own).catch((cause: unknown) => {
    throw failure(`port ${own.port} of ${own.host} is in use (${reasonOf(cause)}); is an agent running here?`)
  })
}

interface Link {
  readonly index: number
  readonly own: Place
  /** The address of the inviting node, and its name. */
  readonly other: Place
  readonly node: string
}

/** Uses datagrams of the ring's maximum size. */
async function testBothWays(
  caller: Caller,
  { own, other, index, node }: Link,
  listener: Listener,
): Promise<void> {
  if (own.host.includes(":") !== other.host.includes(":"))
    throw failure(`--link ${own.host}: expected an address of the same family as ${other.host} of ${node}`)
  succeeded(await caller.probe(own, index))
  if (!(await becomesTrue(async () => listener.arrived > 0)))
    throw failure(
      `nothing from ${node} arrives here at ${own.host}: open UDP ${own.port} in this firewall, and check the MTU`,
    )
  print(`network     ok: ${node} reaches ${own.host}, UDP ${own.port}`)
  const before = succeeded(await caller.arrived()).arrived
  await sendProbe(inZoneOf(own, other), own.host)
  const hasArrived = async () => succeeded(await caller.arrived()).arrived >= before + probeCount / 2
  if (!(await becomesTrue(hasArrived)))
    throw failure(`nothing arrives at ${node}: open UDP ${other.port} in its firewall, and check the MTU`)
  print(`network     ok: this machine reaches ${other.host}, UDP ${other.port}`)
}
