/** Tests the addresses with which a machine joins, exactly as the configuration will have them. */
import { existsSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { formatUdpAddress, parseUdpAddress } from "../../../protocol/configuration/address.ts"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import { parseSpareLink } from "../../../protocol/configuration/spare-links.ts"
import { type Result, reasonOf } from "../../../protocol/result.ts"
import type { Caller } from "../../host/joining/client.ts"
import { bracketed, type NewNode } from "../../host/joining/new-node.ts"
import { inZoneOf, Listener, type Place, probeCount, sendProbe } from "../../host/joining/reach.ts"
import type { Welcome } from "../../host/joining/server.ts"
import { hasAddress } from "../../host/kernel/machine-addresses.ts"
import { CommandFailure, exitStatus, print } from "../command.ts"

/** In ms. The agent of the other node reports its datagram count once a second. */
const arrivalTimeout = 4_000

/**
 * Returns the links to store, each with the port that was tested. Without any, the link is the address from
 * which this machine reaches the inviting node. Invalid addresses are left to the validation of the file.
 */
export async function testedLinks(
  caller: Caller,
  welcome: Welcome,
  { site, links, wan }: Pick<NewNode, "site" | "links" | "wan">,
): Promise<readonly string[]> {
  const { ring, links: theirs = [ring], node, isReplacement = false } = welcome
  const tested: string[] = []
  for (const [index, text] of (links.length === 0 ? [caller.ownAddress] : links).entries()) {
    const other = theirs[index]
    const own = parseUdpAddress(bracketed(text), other?.port ?? defaults.firstLinkPort + index)
    tested.push(own === undefined ? text : formatUdpAddress(own))
    const spare = parseSpareLink(text)
    if (spare !== undefined && spare.kind !== "none" && !existsSync(spare.device))
      throw failure(`--link ${text}: this machine has no ${spare.device}`)
    if (own === undefined) continue
    // Before 0.3.0 a node sends probes only to the address that asks for them.
    const isProbed = site === welcome.site && (welcome.links !== undefined || own.host === caller.ownAddress)
    const listener = await listenAt(own, "--link")
    try {
      if (other !== undefined && isProbed) await testBothWays(caller, { own, other, index, node }, listener)
      else print(`network     WARNING: this machine has ${own.host}, but ${node} cannot test that link`)
    } finally {
      listener.close()
    }
  }
  // A replacement keeps the stored `wan`, which may be a router's address.
  const between =
    wan === undefined || isReplacement ? undefined : parseUdpAddress(bracketed(wan), defaults.wanPort)
  if (between !== undefined) {
    const listener = await listenAt(between, "--wan")
    listener.close()
    print(
      `wan         ok: this machine has ${between.host}; \`quorumbeat status\` will show whether other sites reach it`,
    )
  }
  return tested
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
  valueFrom(await caller.probe(own, index))
  if (!(await becomesTrue(async () => listener.arrived > 0)))
    throw failure(
      `nothing from ${node} arrives here at ${own.host}: open UDP ${own.port} in this firewall, and check the MTU`,
    )
  print(`network     ok: ${node} reaches ${own.host}, UDP ${own.port}`)
  const before = valueFrom(await caller.arrived()).arrived
  await sendProbe(inZoneOf(own, other), own.host)
  const hasArrived = async () => valueFrom(await caller.arrived()).arrived >= before + probeCount / 2
  if (!(await becomesTrue(hasArrived)))
    throw failure(`nothing arrives at ${node}: open UDP ${other.port} in its firewall, and check the MTU`)
  print(`network     ok: this machine reaches ${other.host}, UDP ${other.port}`)
}

async function becomesTrue(poll: () => Promise<boolean>): Promise<boolean> {
  const deadline = performance.now() + arrivalTimeout
  while (performance.now() < deadline) {
    if (await poll()) return true
    await sleep(200)
  }
  return false
}

export function valueFrom<T>(result: Result<T, string>): T {
  if (result.kind === "ok") return result.value
  throw failure(result.error)
}

export function failure(message: string): CommandFailure {
  return new CommandFailure(exitStatus.failed, message)
}
