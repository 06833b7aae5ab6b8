/** `quorumbeat link`: adds, changes and removes links between nodes of a site while agents run (SPEC LC9). */

import { existsSync } from "node:fs"
import { isDeepStrictEqual } from "node:util"
import { parseUdpAddress } from "../../../protocol/configuration/address.ts"
import type { NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import {
  type AnyLink,
  isSpareText,
  linksOf,
  parseSpareLink,
} from "../../../protocol/configuration/spare-links.ts"
import { bracketed } from "../../host/joining/new-node.ts"
import { hasAddress } from "../../host/kernel/machine-addresses.ts"
import { usageFailure } from "../../host/output.ts"
import { fetchStatus } from "../agent-client.ts"
import { command } from "../command-line/parse.ts"
import { withLinks } from "../config/text/cluster-text.ts"
import { agentAction } from "./action.ts"
import { applyFile, currentFile, refuseUnfinished } from "./services.ts"

const addressWords = "NODE=ADDRESS..."

export const link = command("link", {
  summary: "add, change or remove a link between the nodes of a site",
  about: `Changes the networks over which the nodes of a site communicate, on all nodes together. LINK is the number that
\`quorumbeat status\` shows. An address without a port gets the default one: 5405 on link 1, 5406 on link 2. A serial line is written
as a1=serial:/dev/ttyS0, and a shared disk as a1=disk:/dev/disk/by-id/wwn-0x5000c500a1b2c3d4.`,
  examples: ["link add a1=10.1.0.1 a2=10.1.0.2"],
  notes: `Services keep running. A link is removed only if another one is known to work. Set up the addresses on the machines first.`,
  actions: {
    add: agentAction({
      summary: "add a link; give the address of each node of the site",
      words: [addressWords],
      run: addLink,
    }),
    change: agentAction({
      summary: "change the addresses of nodes on a link",
      words: ["LINK", addressWords],
      risk: ([number]) => `this removes the old addresses from link ${number}`,
      run: changeLink,
    }),
    remove: agentAction({
      summary: "remove a link of this site",
      words: ["LINK"],
      risk: ([number]) => `this removes link ${number}, so the nodes will no longer communicate over it`,
      run: removeLink,
    }),
  },
})

async function addLink(words: readonly string[], runtimeDirectory: string): Promise<number> {
  refuseUnfinished((await currentFile(runtimeDirectory)).active)
  const site = await siteOf(words, runtimeDirectory)
  const addresses = addressesIn(words, site.nodes, site.networks)
  checkOwnAddress(site, addresses)
  const isSpare = [...addresses.values()].some(([link]) => "kind" in link)
  const missing = site.nodes.filter(({ name }) => !addresses.has(name)).map(({ name }) => name)
  if (missing.length > 0 && !isSpare) throw usageFailure(`the address of ${missing.join(", ")} is missing`)
  return site.apply(({ name }, links) => [...links, ...(addresses.get(name) ?? [{ kind: "none" }])])
}

async function changeLink(
  [word = "", ...words]: readonly string[],
  runtimeDirectory: string,
): Promise<number> {
  refuseUnfinished((await currentFile(runtimeDirectory)).active)
  const site = await siteOf(words, runtimeDirectory)
  const index = indexOf(word, site)
  const addresses = addressesIn(words, site.nodes, index)
  checkOwnAddress(site, addresses)
  return site.apply(({ name }, links) => {
    const [address] = addresses.get(name) ?? []
    return address === undefined ? links : links.with(index, address)
  })
}

/** Also abandons an unfinished change to addresses that do not work. */
async function removeLink([word = ""]: readonly string[], runtimeDirectory: string): Promise<number> {
  const site = await siteOf([], runtimeDirectory)
  const index = indexOf(word, site)
  if (site.networks === 1 && index === 0)
    throw usageFailure(`link ${word} is the only ${site.links === 1 ? "one" : "network"}`)
  return site.apply((_, links) => links.toSpliced(index, 1))
}

interface Site {
  /** The node of the agent on this machine. */
  readonly self: string
  readonly nodes: readonly NodeConfig[]
  /** Number of network links, which is the same on all nodes of a site. */
  readonly networks: number
  /** Total number of links. Some nodes may have fewer spare links than others. */
  readonly links: number
  /** Replaces the links of each node with the result of `changed`. */
  readonly apply: (
    changed: (node: NodeConfig, links: readonly AnyLink[]) => readonly AnyLink[],
  ) => Promise<number>
}

/** The site of the first node that is named, or else that of this machine. */
async function siteOf([first]: readonly string[], runtimeDirectory: string): Promise<Site> {
  const { text, active } = await currentFile(runtimeDirectory)
  const { status } = await fetchStatus(runtimeDirectory)
  const named = active.nodes.find(({ name }) => first?.startsWith(`${name}=`)) ?? status.node
  const nodes = active.nodes.filter(({ site }) => site === named.site)
  const count = Math.max(0, ...nodes.map((node) => linksOf(node).length))
  const filled = (node: NodeConfig): readonly AnyLink[] => {
    const links = linksOf(node)
    return [...links, ...Array.from({ length: count - links.length }, () => ({ kind: "none" }) as const)]
  }
  return {
    self: status.node.name,
    nodes,
    networks: nodes[0]?.links.length ?? 0,
    links: count,
    apply: (changed) => {
      const links = new Map(nodes.map((node) => [node.id, changed(node, filled(node))]))
      if (nodes.every((node) => isDeepStrictEqual(links.get(node.id), filled(node))))
        throw usageFailure("the nodes already have these addresses")
      return applyFile(withLinks(text, active, links, active.version + 1), runtimeDirectory)
    },
  }
}

function indexOf(word: string, { links }: Site): number {
  const number = /^\d$/.test(word) ? Number(word) : 0
  if (number < 1 || number > links)
    throw usageFailure(`link ${word}: expected a number from 1 to ${links}, as quorumbeat status shows it`)
  return number - 1
}

/** The address of each node that is named, for the link with this index. */
function addressesIn(
  words: readonly string[],
  nodes: readonly NodeConfig[],
  index: number,
): ReadonlyMap<string, readonly [AnyLink]> {
  return new Map(
    words.map((word) => {
      const [, name = "", text = ""] = /^([^=]*)=(.*)$/.exec(word) ?? []
      const address = isSpareText(text)
        ? parseSpareLink(text)
        : parseUdpAddress(bracketed(text), defaults.firstLinkPort + index)
      if (!nodes.some((node) => node.name === name))
        throw usageFailure(
          `${word}: expected a node of site ${nodes[0]?.site}: ${nodes.map((node) => node.name).join(", ")}`,
        )
      if (address === undefined)
        throw usageFailure(`${word}: expected an address, for example ${name}=10.1.0.1`)
      return [name, [address]]
    }),
  )
}

/** Other machines are not checked: the status shows whether their addresses respond. */
function checkOwnAddress({ self }: Site, addresses: ReturnType<typeof addressesIn>): void {
  const [own] = addresses.get(self) ?? []
  if (own === undefined) return
  if ("kind" in own) {
    if (own.kind !== "none" && !existsSync(own.device))
      throw usageFailure(`${self} has no ${own.device}: connect it to this machine first`)
  } else if (!hasAddress(own.host))
    throw usageFailure(`${self} has no address ${own.host}: set it up on this machine first`)
}
