/** Whom an order has reached, and whether every later quorum will find it (SPEC OR5). */

import { viewStanding, winsTicket } from "../../../../protocol/configuration/votes.ts"
import type { NodeId } from "../../../../protocol/units.ts"
import { olderAgents } from "../../quorum/sealing.ts"
import type { Setting } from "../../replicated/settings.ts"
import type { OrderReach } from "../../step/effects.ts"
import type { OrdersSummary } from "../../step/order-state.ts"
import { nameOf } from "../../step/step.ts"
import type { ServiceState } from "../state.ts"
import { keepsOrders, ownSummary, peersInReach } from "./exchange.ts"

interface Reach {
  readonly stored: readonly NodeId[]
  readonly isAtWitness: boolean
  readonly isDurable: boolean
  /** A confirmation may still arrive. */
  readonly isPending: boolean
  readonly missing: readonly { readonly node: NodeId; readonly why: keyof typeof missingWords }[]
}

export function reachOf(node: ServiceState, settings: readonly Setting[]): Reach {
  const { config, self, orders } = node
  const summaries = new Map<NodeId, OrdersSummary>(
    [...orders.peers].filter(([, { digest }]) => digest === orders.digest),
  )
  summaries.set(self.id, ownSummary(node))
  const inReach = [self.id, ...peersInReach(node)]
  const ids = config.nodes.map(({ id }) => id)
  const stored = ids.filter((id) => summaries.get(id)?.disk === "stored")
  const whyMissing = (id: NodeId): keyof typeof missingWords => {
    if (summaries.get(id)?.disk === "failed") return "disk"
    if (!(keepsOrders(node, id) ?? !olderAgents(node).includes(id))) return "older"
    return inReach.includes(id) ? "late" : "away"
  }
  const missing = ids.filter((id) => !stored.includes(id)).map((id) => ({ node: id, why: whyMissing(id) }))
  const isAtWitness = [...summaries.values()].some((each) => each.isAtWitness)
  const isDurableIf = (hasWitness: boolean): boolean =>
    missing.every(({ why }) => why !== "older") && !mayActWithout(node, settings, stored, hasWitness)
  const isDurable = isDurableIf(isAtWitness)
  const awaitsWitness = !isDurable && isDurableIf(true)
  return {
    stored,
    isAtWitness,
    isDurable,
    missing,
    isPending: awaitsWitness || missing.some(({ why }) => why === "late"),
  }
}

/** Whether the nodes that lack the order could run its services without hearing of it. */
function mayActWithout(
  { config, self }: ServiceState,
  settings: readonly Setting[],
  stored: readonly NodeId[],
  isAtWitness: boolean,
): boolean {
  const others = config.nodes.map(({ id }) => id).filter((id) => !stored.includes(id))
  const unaware = config.sites
    .map(({ name }) => name)
    .filter((site) => {
      const { kind } = viewStanding(config, site, others)
      return kind === "majority-alone" || (kind === "needs-witness" && !isAtWitness)
    })
  return settings.some(({ kind, subject, site }) => {
    if (kind === "standby" || site === self.site) return unaware.includes(self.site)
    const ticket = config.services.find(({ name }) => name === subject)?.ticket
    return config.tickets.some(({ name, sites }) => {
      const voters = sites.filter((each) => unaware.includes(each))
      return name === (ticket ?? name) && voters.length > 0 && winsTicket(config, name, voters, !isAtWitness)
    })
  })
}

const missingWords = {
  away: "out of reach",
  late: "no confirmation in time",
  disk: "cannot write its state",
  older: "agent before 0.4.0, which keeps orders only in memory and for its own site",
} as const

/** Empty if all nodes have stored the order. */
export function reachRemarks(node: ServiceState, { missing, isDurable }: Reach): readonly string[] {
  if (missing.length === 0) return []
  const lacking = [...new Set(missing.map(({ why }) => why))]
    .map((why) => {
      const names = missing.filter((each) => each.why === why).map((each) => nameOf(node, each.node))
      return `${names.join(", ")} (${missingWords[why]})`
    })
    .join(" and ")
  const outlook = isDurable
    ? "no node can take over without getting it first"
    : "WARNING: a failover or restart can lose the order until it is stored there"
  return [`not stored on ${lacking}`, outlook]
}

export function reachFields(node: ServiceState, { stored, isAtWitness, isDurable }: Reach): OrderReach {
  return { nodes: stored.map((id) => nameOf(node, id)), witness: isAtWitness, durable: isDurable }
}
