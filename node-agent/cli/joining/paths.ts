/**
 * The paths between an invited machine and nodes of other sites, seen from the inviting node: the WAN to each
 * node, and the links to its own site if that is not the inviting node's. The machine has each path tested
 * before the configuration changes.
 */
import type { ClusterConfig, NodeConfig, UdpAddress } from "../../../protocol/configuration/cluster.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { type FarEnd, type ProbeQuestion, probeFromHere } from "../../host/joining/far-end.ts"
import type { Place } from "../../host/joining/reach.ts"
import type { Path } from "../../host/joining/server.ts"
import { failure, print } from "../../host/output.ts"
import { fetchStatus } from "../agent-client.ts"
import { type Wan, wanText } from "../config/text/site-text.ts"
import { askNode } from "../questions.ts"

export interface PathsOptions {
  readonly self: NodeConfig
  /** The site of the invited machine. */
  readonly site: string
  /** Undefined if no agent is running yet. */
  readonly runtimeDirectory: string | undefined
}

export class Paths {
  readonly #options: PathsOptions
  readonly #wans = new Map<string, Wan>()

  constructor(options: PathsOptions) {
    this.#options = options
  }

  /** The addresses that nodes get together with the new site. */
  get wans(): ReadonlyMap<string, Wan> {
    return this.#wans
  }

  /** A node that does not have its WAN address is behind a NAT, and listens on its first link's address. */
  async prepare({ nodes }: ClusterConfig, wanted: ReadonlyMap<string, UdpAddress>): Promise<void> {
    for (const node of nodes) {
      const wan = wanted.get(node.name)
      if (wan === undefined) continue
      const own = [wan, ...node.links.slice(0, 1).map(({ host }) => ({ host, port: wan.port }))]
      const answer = await this.#ask(node, { kind: "probe", own, isOpen: false })
      // A node that is down or older cannot say which addresses it has, apart from those of its links.
      const known = node.links.some(({ host }) => host === wan.host)
      const end = answer.kind === "ok" ? answer.value : known ? { own: wan } : { obstacle: answer.error }
      if ("obstacle" in end)
        throw failure(`${wanText(wan)} cannot be the WAN address of ${node.name}: ${end.obstacle}`)
      const wanBind = end.own.host === wan.host ? undefined : end.own
      this.#wans.set(node.name, { wan, wanBind })
      const nat = wanBind === undefined ? "" : `, which a NAT must forward to ${wanText(wanBind)}`
      print(`other sites will reach ${node.name} at ${wanText(wan)}${nat}`)
    }
  }

  list({ nodes }: ClusterConfig): readonly Path[] {
    const { self, site } = this.#options
    const neighbour = site === self.site ? undefined : nodes.find((node) => node.site === site)
    return nodes.flatMap((node): readonly Path[] => {
      if (node === neighbour) return node.links.map((place, link) => ({ node: node.name, link, place }))
      const place = node.wan ?? this.#wans.get(node.name)?.wan
      return node.site === site || place === undefined ? [] : [{ node: node.name, link: "wan", place }]
    })
  }

  /** An error means that the path could not be tested. */
  async test(config: ClusterConfig, index: number, to: Place): Promise<Result<FarEnd, string>> {
    const path = this.list(config)[index]
    const node = config.nodes.find(({ name }) => name === path?.node)
    if (path === undefined || node === undefined) return err("the cluster has changed")
    const { wanBind } = this.#wans.get(node.name) ?? node
    const isWan = path.link === "wan"
    const isOpen = this.#options.runtimeDirectory !== undefined && (!isWan || node.wan !== undefined)
    // An agent counts only datagrams from hosts that it does not know.
    const sharing = config.nodes.find(({ wan }) => isWan && wan?.host === to.host)
    if (sharing !== undefined) return err(`this machine shares ${to.host} with ${sharing.name}`)
    return this.#ask(node, { kind: "probe", own: [(isWan && wanBind) || path.place], isOpen, to })
  }

  async #ask(node: NodeConfig, question: ProbeQuestion): Promise<Result<FarEnd, string>> {
    const { self, runtimeDirectory } = this.#options
    if (runtimeDirectory === undefined) return ok(await probeFromHere(question, async () => 0))
    const foreign = async () => (await fetchStatus(runtimeDirectory)).host.foreign_datagrams
    if (node.id === self.id) return ok(await probeFromHere(question, foreign))
    const peer = (await fetchStatus(runtimeDirectory)).status.peers.find(({ id }) => id === node.id)
    if (peer === undefined) return err(`${node.name} has left the cluster`)
    return askNode<FarEnd>(runtimeDirectory, peer, question)
  }
}
