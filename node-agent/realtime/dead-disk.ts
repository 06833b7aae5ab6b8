/**
 * Ends the agent of a node that has a mirrored directory, once its disk is dead (SPEC MD7).
 *
 * Such a machine runs on from its memory, and stays a member. But it can neither run the programs that would
 * stop its service, nor store the decisions that would move it. As an absent node it holds nothing up.
 */
import type { ServiceConfig } from "../../protocol/configuration/cluster.ts"
import { writeLogLine } from "../control/log-writer.ts"
import { uplinkOf } from "../core/quorum/posts.ts"
import { keepsQuorumWithout } from "../core/service/coordinator/unstoppable.ts"
import type { NodeState } from "../core/state.ts"
import { faultyDisks } from "../core/ticket/reports/disks.ts"
import { wallNow } from "../host/kernel/clock.ts"
import { kindOf } from "../resources/kinds.ts"

/** A single failed write may be followed by one that works. */
const checksNeeded = 3

export class DeadDiskWatch {
  readonly #end: (node: NodeState) => void
  #checks = 0

  /** Tests override `end`. */
  constructor(end = endAgent) {
    this.#end = end
  }

  /** Call about once a second. */
  check(node: NodeState): void {
    this.#checks = node.health.disk === "failing" ? this.#checks + 1 : 0
    if (this.#checks >= checksNeeded && isInTheWay(node)) this.#end(node)
  }
}

/** Whether a mirrored service is stopping here or has failed to, for which a dead disk may be the reason. */
export function isMirrorStopping(node: NodeState): boolean {
  return mirrorsOf(node).some(({ name }) =>
    ["stopping", "failed"].includes(node.activations.get(name)?.phase ?? ""),
  )
}

function mirrorsOf({ config, self }: NodeState): readonly ServiceConfig[] {
  return config.services.filter(({ nodes, resources: [first] }) => {
    if (first === undefined || !nodes.includes(self.id)) return false
    const kind = kindOf(first)
    return kind.replicas?.isDisk(first) === true && kind.dataDirectories(first).length > 0
  })
}

function isInTheWay(node: NodeState): boolean {
  const { view, self } = node
  if (view === undefined || mirrorsOf(node).length === 0) return false
  // If the others cannot do without this node, its other services are better off where they are.
  const others = view.members.filter((id) => id !== self.id)
  const isAnotherFailing = faultyDisks(node, others).some(({ fault }) => fault === "failing")
  // A dead disk may keep this node from asking the witness, so its own uplink counts only as a guess.
  const uplinks = others.map((id) => uplinkOf(node, id))
  const known = uplinks.map((uplink) => (uplink === "unknown" ? node.health.uplink : uplink))
  return !isAnotherFailing && known.some((uplink) => keepsQuorumWithout(node, view, self.id, uplink))
}

/** An ordinary exit would wait for a thread that hangs in a write. The rights expire at their deadlines. */
function endAgent({ self }: NodeState): void {
  const reason =
    "its state directory cannot be written, so it leaves its mirrored directories to the other node"
  writeLogLine(self.id, { at: wallNow(), level: "error", event: "agent-gives-up", fields: { reason } })
  process.kill(process.pid, "SIGKILL")
}
