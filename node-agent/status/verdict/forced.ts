/** What operators are told about a forced quorum. */

import { type Advice, command, fixOf, remedy } from "../../../protocol/remedy.ts"
import type { NodeStatus } from "../report/status.ts"
import { problemOf } from "./problems/catalogue.ts"
import type { Problem } from "./verdict.ts"

export function forceWarning({ node, services }: NodeStatus, off: readonly string[]): readonly string[] {
  const names = off.join(", ")
  return [
    `You assert that these nodes are powered off: ${names}. They will not be fenced.`,
    `If one of them is running, services run twice until that node reaches ${node.name}. That node then keeps its services, and what was written here is given up.`,
    "A node that starts later without learning of the force may also run services twice, and a database may continue without what was written here.",
    `To prevent that, start these nodes, or a reinstalled node, only while they can reach ${node.name}. It must be running, still have its state directory, and share a ring key with them.`,
    "Keep to this rule until enough voters are back to end the forced quorum. If this force replaces a force at another site, keep to the rule until each node has rejoined.",
    `${node.name} may have missed orders and configuration changes. A service that was stopped while it was away starts again.`,
    `You assert that no node was added or removed while ${node.name} was away, and that no service got other nodes, another proof or another ticket.`,
    "If the ring key was rotated meanwhile, copy the newest one here first.",
    `Check the date and time on ${node.name} too. Its clock must not be behind theirs, because only the time shows that this force is newer than what ${node.name} has missed.`,
    ...services
      .filter(({ replicas }) => replicas !== undefined)
      .map(
        ({ name }) =>
          `${name} is not promoted, because its copy here may lack acknowledged writes. To give those up: quorumbeat service accept-loss ${name} NODE`,
      ),
    `The forced quorum ends when enough voters are back. If ${node.name} or its agent restarts before that, check again and repeat this command.`,
  ]
}

export function forcedFaults({ forced, services, rights }: NodeStatus): readonly Problem[] {
  if (forced === undefined) return []
  const { node, here, off } = forced
  const mayRunTwice = !here && services.some(({ state }) => state === "running")
  const forgetful = rights.voice.without_record
  return [problemOf({ code: "quorum-forced", node, off, isHere: here, mayRunTwice, forgetful })]
}

/** Adds the command to the advice for a lost quorum or ticket, if it would be accepted. */
export function withForceAdvice({ forceable }: NodeStatus, advice: Advice): Advice {
  const end = fixOf(advice).fix?.endsWith(".") ? "" : "."
  return forceable === undefined
    ? advice
    : remedy`${advice}${end} In an emergency, make sure that the absent nodes are powered off, then run ${command(`quorumbeat quorum force --off ${forceable.join(",")}`)}`
}
