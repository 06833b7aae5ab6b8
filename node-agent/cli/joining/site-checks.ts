/**
 * `quorumbeat invite --site`: what is checked and said before the invitation. A new site is on no ticket, so
 * no service stops for it, and none depends on it (SPEC LC19).
 */

import { parseUdpAddress } from "../../../protocol/configuration/address.ts"
import { virtualIpsOf } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig, UdpAddress } from "../../../protocol/configuration/cluster.ts"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import { nameShape, nameText } from "../../../protocol/configuration/values.ts"
import { missingPointers } from "../../core/service/pointers/missing.ts"
import { unreachableText } from "../../core/step/pointer.ts"
import { bracketed } from "../../host/joining/new-node.ts"
import { type Line, usageFailure } from "../../host/output.ts"
import { kinds } from "../../resources/kinds.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { wanText } from "../config/text/site-text.ts"
import { docsDirectory } from "../paths.ts"

export function hasSite({ sites }: ClusterConfig, site: string): boolean {
  return sites.some(({ name }) => name === site)
}

/** Throws for a name that cannot be meant. Returns an existing site if the name looks like a typo of it. */
export function similarSite(config: ClusterConfig, site: string): string | undefined {
  if (hasSite(config, site)) return undefined
  if (!nameShape.test(site)) throw usageFailure(`--site ${site}: expected ${nameText}`)
  const names = config.sites.map(({ name }) => name)
  const same = names.find((name) => name.toLowerCase() === site.toLowerCase())
  if (same !== undefined)
    throw usageFailure(
      `--site ${site}: the cluster has a site ${same}; write it like that, or choose another name`,
    )
  return names.find((name) => isTypo(name.toLowerCase(), site.toLowerCase()))
}

/** One letter is wrong, missing or added, or two are swapped. Not so `dc1` and `dc2`. */
function isTypo(one: string, other: string): boolean {
  let a = [...one]
  let b = [...other]
  while (a.length > 0 && a[0] === b[0]) [a, b] = [a.slice(1), b.slice(1)]
  while (a.length > 0 && a.at(-1) === b.at(-1)) [a, b] = [a.slice(0, -1), b.slice(0, -1)]
  if ([...a, ...b].some((letter) => /\d/.test(letter))) return false
  return Math.max(a.length, b.length) <= 1 || (a.length === 2 && a.join() === b.toReversed().join())
}

/** The WAN address of each node that has none yet: from `--wan NODE=ADDRESS`, or else its first link's. */
export function wantedWans(
  { nodes }: ClusterConfig,
  options: readonly string[],
): ReadonlyMap<string, UdpAddress> {
  const wanted = new Map<string, UdpAddress>()
  for (const option of options) {
    const [, name, text = ""] = /^([^=]+)=(.+)$/.exec(option) ?? []
    const node = nodes.find((each) => each.name === name)
    const address = parseUdpAddress(bracketed(text), defaults.wanPort)
    if (node === undefined || address === undefined) {
      const names = nodes.map((each) => each.name).join(", ")
      throw usageFailure(`--wan ${option}: expected NODE=ADDRESS or NODE=ADDRESS:PORT, for one of ${names}`)
    }
    if (node.wan === undefined) wanted.set(node.name, address)
    else if (wanText(node.wan) !== wanText(address))
      throw usageFailure(
        `--wan ${option}: ${node.name} has wan = "${wanText(node.wan)}"; change that with quorumbeat config apply FILE`,
      )
  }
  for (const { name, wan, links } of nodes)
    if (wan === undefined && !wanted.has(name) && links[0] !== undefined)
      wanted.set(name, { host: links[0].host, port: defaults.wanPort })
  return wanted
}

/** Why the cluster could not add a site now. The agent checks again when the machine joins. */
export function refusalOfNewSite({
  rights,
  witness,
  sites,
}: Pick<NodeStatus, "rights" | "witness" | "sites">): string | undefined {
  if (!rights.voice.held) return "this node has no quorum, so it cannot add a site: see quorumbeat status"
  if (witness.state === "unreachable" || witness.state === "quarantined")
    return `the witness is ${witness.state}, and it has to register the new site: see quorumbeat status`
  const silent = sites.find(({ state }) => state === "silent")
  return silent && `site ${silent.name} is silent, and all sites must be up to add another one`
}

/** What adding the site does, for the operator to read before the machine joins. */
export function planLines(config: ClusterConfig, site: string): readonly Line[] {
  const { witness, sites, clones = [] } = config
  const names = sites.map(({ name }) => name).join(", ")
  return [
    `${site} is a new site, beside ${names}. No service stops, and none moves there yet`,
    ...clones.map(({ name }) => `clone ${name} will also run at ${site}, unless it has \`nodes\``),
    ...(witness === undefined && sites.length === 1
      ? [{ warning: `${needsWitness}, so ${site} cannot take over any service until then` }]
      : []),
  ]
}

export const needsWitness =
  "two sites need a witness or a third site, because neither can tell the loss of the other from a cut link"

/** What is left to do for a site that is on no ticket. */
export function nextSteps(config: ClusterConfig, site: string): readonly string[] {
  const { tickets, services } = config
  if (tickets.some(({ sites }) => sites.some((each) => each === site))) return pointerWarnings(config, site)
  const addressed = services.filter((service) => virtualIpsOf(service, kinds).length > 0)
  const commands = tickets.map(({ name }) => {
    const addresses = addressed
      .filter((service) => service.ticket === name)
      .map((service) => ` --address ${service.name}=ADDRESS/PREFIX`)
    return `  quorumbeat ticket extend ${name} ${site}${addresses.join("")}`
  })
  return [
    `\nsite ${site} cannot take over any service yet. Once its agents are running, run this where the services run:\n`,
    ...commands,
    ...(addressed.length > 0
      ? [`\nA virtual IP works only in its subnet, so choose an unused ADDRESS at ${site}.`]
      : []),
    `Then make clients follow, by DNS or a load balancer: see ${docsDirectory}/tutorial/two-sites.md`,
  ]
}

/** A new node may run every service, but gets none of the pointers that are written for single nodes. */
function pointerWarnings(config: ClusterConfig, site: string): readonly string[] {
  return config.services.flatMap((service) =>
    config.nodes.flatMap((node) => {
      const fault = node.site === site && missingPointers(config, kinds, service).get(node.id)
      return fault
        ? `warning: ${unreachableText(service.name, node.name, fault)}. Add one with quorumbeat config apply FILE`
        : []
    }),
  )
}
