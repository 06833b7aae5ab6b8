/** A membership at some instant, and where a service goes then: for the tests of placement and of fencing. */

import type { View } from "../../../../node-agent/core/quorum/state.ts"
import type { ServiceRecord } from "../../../../node-agent/core/replicated/state.ts"
import { reasonText, releasedWords } from "../../../../node-agent/core/service/coordinator/reasons.ts"
import { placementOf } from "../../../../node-agent/core/service/coordinator/round.ts"
import type { TicketState } from "../../../../node-agent/core/ticket/state.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { epoch, incarnation, nodeId, serviceName } from "../../../../protocol/units.ts"
import { service } from "../../../support/config-builder.ts"
import { configOf, ipService } from "../../../support/layouts.ts"
import { at, main, nodeInView, stepAt, type TestNode, ticketOf } from "../node-builder.ts"

export const ledger = serviceName("ledger")
export const three = configOf("1x3")
export const guarded = configOf("1x3", { service: [service("ledger", { proof: "operator" })] })
export const sites = configOf("2x2")
export const gated = configOf("1x3", { service: [service("ledger", ipService)] })
export const guardedSites = configOf("2x2", { service: [service("ledger", { proof: "operator" })] })

export interface Situation {
  /** The service to place; the first one by default. */
  readonly of?: string
  readonly config?: ClusterConfig
  readonly members?: readonly number[]
  readonly record?: Partial<ServiceRecord>
  readonly view?: Partial<View>
  readonly ticket?: Partial<TicketState>
  readonly now?: number
  readonly change?: (node: TestNode) => void
}

export function placed({ config = three, members = [1, 2], now = 1200, ...more }: Situation): string {
  const node = nodeInView(config, members, more.view)
  node.ordered = {
    ...node.ordered,
    services: node.ordered.services.map((record) => ({ ...record, ...more.record })),
  }
  node.tickets = new Map([[main, { ...ticketOf(node), ...more.ticket }]])
  more.change?.(node)
  const found = config.services.find(({ name }) => more.of === undefined || name === more.of)
  if (found === undefined) throw new Error("no service")
  const placement = placementOf(node, found, stepAt(node, now).now)
  switch (placement.kind) {
    case "assign":
      return `assign ${placement.node}`
    case "wait":
      return `wait ${placement.node} ${Math.round(placement.at)}`
    case "revoke":
      return `revoke ${placement.reason}`
    case "hold":
      return placement.reason === undefined
        ? "stays"
        : `hold ${releasedWords[placement.reason.code] ?? reasonText(placement.reason)}`
    case "turn-off":
      return `turn off ${placement.node}`
    case "nowhere":
      return `nowhere: ${reasonText(placement.reason)}`
    case "blocked":
      return `blocked ${placement.nodes.join()}`
  }
}

export const owned = (
  owner: number,
  more: Partial<NonNullable<ServiceRecord["assignment"]>> = {},
  mandate = 0,
) => ({
  assignment: {
    owner: nodeId(owner),
    incarnation: incarnation(1),
    epoch: `${mandate}.0.7.3`,
    revoked: false,
    ...more,
  },
})

export const phase = (reported: Partial<Record<number, string>>, members = [1, 2]) => ({
  phases: new Map(
    members.map((id) => [
      nodeId(id),
      new Map([[ledger, { phase: (reported[id] ?? "stopped") as "stopped", epoch: undefined, reason: "" }]]),
    ]),
  ),
})

export const mandate = (of: number, gainedAt = 1100): Partial<TicketState> => ({
  epoch: epoch(of),
  gainedAt: at(gainedAt),
  votes: new Map([
    ["north", { epoch: epoch(of), until: at(9000), own: true }],
    ["south", { epoch: epoch(of), until: at(9000), own: true }],
  ]),
})

export const standby =
  (...members: readonly number[]) =>
  (node: TestNode) => {
    node.ordered = { ...node.ordered, standby: members.map(nodeId) }
  }

export const maintained = (node: TestNode) => {
  node.ordered = { ...node.ordered, maintenance: true }
}

export const failures = (...counts: readonly number[]) => ({
  failures: counts.map((count, index) => ({ node: nodeId(index + 1), count })),
})
