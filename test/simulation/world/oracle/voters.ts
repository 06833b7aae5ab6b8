/**
 * The in-sync sets that the voters of a ticket have stored, and which nodes a majority of them could promote
 * (SPEC RS19). Relies on the disks and on the witness's state alone.
 */

import { compareSetNumbers, noSet, withSets } from "../../../../node-agent/core/replicated/in-sync.ts"
import type { InSyncSet } from "../../../../node-agent/core/step/replica.ts"
import { witnessVoter } from "../../../../node-agent/core/ticket/votes.ts"
import type { Host } from "../../../../node-agent/simulation/machine.ts"
import { unsealed } from "../../../../node-agent/status/preview/stand-in-cipher.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { ticketVoters } from "../../../../protocol/configuration/votes.ts"
import {
  type NodeId,
  type ServiceName,
  type SiteId,
  siteId,
  type Ticket,
} from "../../../../protocol/units.ts"
import { ticketLease } from "../../../../protocol/witness/lease.ts"
import type { ArbiterState } from "../../../../worker/portable/arbiter/state.ts"

export interface Stores {
  readonly hosts: ReadonlyMap<NodeId, Host>
  /** The newest configuration, which names the voters. */
  config(): ClusterConfig
  witness(): ArbiterState
}

export interface Candidate {
  readonly node: NodeId
  readonly set: InSyncSet
}

interface Stored {
  /** Undefined for the witness. */
  readonly site: SiteId | undefined
  readonly set: InSyncSet
}

export class Voters {
  readonly #stores: Stores
  /** By `voter:service`: number of the newest set that the voter ever had. */
  readonly #highest = new Map<string, string>()
  #memo: { readonly text: string; readonly sets: readonly InSyncSet[] } = { text: "", sets: [] }

  constructor(stores: Stores) {
    this.#stores = stores
  }

  /** The newest set on any disk of the site. */
  setAt(site: string | undefined, service: ServiceName): InSyncSet | undefined {
    let sets: readonly InSyncSet[] | undefined
    for (const host of this.#stores.hosts.values())
      if (host.site === site) sets = withSets(sets, host.disk?.inSync ?? [])
    return sets?.find((set) => set.service === service)
  }

  /**
   * A majority reads the newest set among its voters. A node of that set could be promoted if its own site is
   * one of these voters. `newest` is the newest set that was ever stored.
   */
  candidates(newest: InSyncSet): readonly Candidate[] {
    const config = this.#stores.config()
    const ticket = config.services.find(({ name }) => name === newest.service)?.ticket
    if (ticket === undefined) return []
    // An edited file may have other voters than the sets. Its site has no valid word then (SPEC RS26).
    const named = newest.voters?.split(":")[1]?.split(",")
    const voters =
      named?.map((name) => (name === witnessVoter ? undefined : siteId(name))) ??
      ticketVoters(config, ticket).map((voter) => (voter.kind === "site" ? voter.site : undefined))
    // This many voters intersect every majority.
    const needed = Math.ceil(voters.length / 2)
    const stored = voters.flatMap((site): readonly Stored[] => {
      const set = site === undefined ? this.#memoOf(ticket, newest.service) : this.setAt(site, newest.service)
      // A set of other voters, or of none, is not read by a majority: all sites are asked (SPEC RS29).
      const isKept = set?.voters !== undefined && set.voters === newest.voters
      return this.#remembers(site, set, newest) && isKept ? [{ site, set }] : []
    })
    return stored.flatMap(({ set }) => {
      const readers = stored.filter((each) => compareSetNumbers(each.set.number, set.number) <= 0)
      if (readers.length < needed) return []
      const isAtReader = (node: NodeId) =>
        readers.some(({ site }) => site !== undefined && site === this.#stores.hosts.get(node)?.site)
      return set.nodes.filter(isAtReader).map((node) => ({ node, set }))
    })
  }

  /**
   * A voter that lost its state, or is new, is in no majority until it has caught up (SPEC RS26). If a node
   * trusts it earlier, the promotion shows the error.
   */
  #remembers(site: SiteId | undefined, set: InSyncSet | undefined, newest: InSyncSet): boolean {
    const key = `${site ?? "@witness"}:${newest.service}`
    const highest = this.#highest.get(key) ?? newest.number
    const number = set?.number ?? noSet
    const remembers = compareSetNumbers(number, highest) >= 0
    this.#highest.set(key, remembers ? number : highest)
    return remembers
  }

  #memoOf(ticket: Ticket, service: ServiceName): InSyncSet | undefined {
    const text = this.#stores.witness().leases[ticketLease(ticket)]?.memo?.text ?? ""
    if (text !== this.#memo.text) this.#memo = { text, sets: JSON.parse(unsealed(text) || "[]") }
    return this.#memo.sets.find((set) => set.service === service)
  }
}
