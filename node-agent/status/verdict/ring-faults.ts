/** Nodes that keep breaking the ring, or that are up and cannot join it. */

import { command, remedy } from "../../../protocol/remedy.ts"
import type { FlappingNode } from "../report/ring-trouble.ts"
import type { NodeStatus } from "../report/status.ts"
import { oneWayAdvice } from "./advice/advice.ts"
import { problemOf } from "./findings.ts"
import type { Problem } from "./verdict.ts"

export function flappingFaults(status: NodeStatus): readonly Problem[] {
  return (status.flapping ?? []).map((each) => {
    const { node, peers, held, either_end, loss_percent } = each
    const [peer] = peers
    const where = either_end ? `${status.node.name} and ${peer}` : node
    const subject = either_end ? `the connection between ${where}` : `node ${node}`
    const kept = held ? `, and ${either_end ? `${node} ` : ""}is held out of the ring` : ""
    const check =
      loss_percent === undefined
        ? `Check ${where} for a link that goes down and up, and for pauses of the machine.`
        : `Check the cable, interface, switch port and firewall of ${where}.`
    const back = held ? ` ${node} rejoins automatically once it answers steadily.` : ""
    return {
      text: `${subject} is flapping${kept}: ${causeOf(status, each)}`,
      ...remedy`${check}${back} To measure: ${command(`quorumbeat ping ${peer}`)}`,
    }
  })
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
  { node: { name: self } }: NodeStatus,
  { name, unheard }: NodeStatus["peers"][number],
): Problem | undefined {
  switch (unheard?.kind) {
    case undefined:
      return undefined
    case "does-not-hear-this-node":
      return problemOf({ code: "does-not-hear", node: name, self })
    case "heard-only-by":
      return {
        text: `node ${name} is up and reaches ${unheard.nodes.join(", ")}, but ${self} does not hear it`,
        ...oneWayAdvice(self, name),
      }
    case "does-not-reach":
      return {
        text: `node ${name} is up, but frames between it and ${unheard.nodes.join(", ")} do not arrive`,
        ...remedy`To see in which direction, on ${unheard.nodes[0]}: ${command("quorumbeat status")}`,
      }
  }
}
