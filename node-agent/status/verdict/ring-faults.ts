/** Nodes that keep breaking the ring, or that are up and cannot join it. */

import type { FlappingNode } from "../report/ring-trouble.ts"
import type { NodeStatus } from "../report/status.ts"
import { problemOf } from "./problems/catalogue.ts"
import type { Problem } from "./verdict.ts"

export function flappingFaults(status: NodeStatus): readonly Problem[] {
  return (status.flapping ?? []).map((each) =>
    problemOf({ code: "node-flapping", ...each, self: status.node.name, detail: causeOf(status, each) }),
  )
}

function causeOf(status: NodeStatus, { node, peers, breaks, loss_percent }: FlappingNode): string {
  const broke = breaks < 2 ? [] : [`the ring broke ${breaks} times in 2 min`]
  if (loss_percent === undefined) return ["it keeps dropping out", ...broke].join("; ")
  const self = status.node.name
  const links = status.peers.filter(({ name }) => peers.includes(name)).map(({ links: [first] }) => first)
  const inbound = Math.max(...links.map((link) => link?.in.loss_percent ?? 0))
  const outbound = Math.max(...links.map((link) => link?.out?.loss_percent ?? 0))
  const other = peers.join(" and ")
  const lost =
    inbound > 4 * outbound
      ? `frames from ${other} to ${self}`
      : outbound > 4 * inbound
        ? `frames from ${self} to ${other}`
        : `round trips between ${self} and ${node === self ? other : node}`
  return [`${loss_percent} % of the ${lost} are lost`, ...broke].join("; ")
}

/** Says who does not hear whom. Undefined if that is not known to be why the peer is absent. */
export function unheardFault(
  { node: { name: self }, configuration }: NodeStatus,
  { name, unheard }: NodeStatus["peers"][number],
): Problem | undefined {
  switch (unheard?.kind) {
    case undefined:
      return undefined
    case "does-not-hear-this-node":
      return problemOf({ code: "does-not-hear", node: name, self })
    case "heard-only-by":
      return problemOf({ code: "heard-by-others", node: name, self, others: unheard.nodes })
    case "does-not-reach":
      return problemOf({ code: "does-not-reach", node: name, others: unheard.nodes })
    case "other-configuration":
      return problemOf({
        code: "other-configuration",
        node: name,
        self,
        version: unheard.version,
        ownVersion: configuration.version,
      })
  }
}
