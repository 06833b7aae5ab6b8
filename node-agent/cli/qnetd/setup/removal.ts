/** Removes the quorum device from all nodes of a running cluster. It can be interrupted and repeated. */

import { expectedFailure, failure, print, warn } from "../../../host/output.ts"
import type { CorosyncConfiguration } from "../../../qnetd/host/corosync-conf.ts"
import { noteChange } from "../../command-line/outcome.ts"
import { nodesOf } from "./nodes.ts"
import { removeFromAll } from "./rollout.ts"
import type { StepAnswer } from "./steps.ts"

/** Returns false, with nothing changed, if a node cannot be reached. */
export async function removeEverywhere(
  corosync: CorosyncConfiguration,
  isProxmox: boolean,
): Promise<boolean> {
  const nodes = nodesOf(corosync, isProxmox)
  const found: StepAnswer<"identify">[] = []
  try {
    for (const node of nodes) found.push(await node.run({ step: "identify" }))
  } catch (cause) {
    warn(expectedFailure(cause).message)
    return false
  }
  const isHalfRestored = new Set(found.flatMap(({ twoNode }) => [twoNode.inFile, twoNode.running])).size > 1
  if (!found.some(({ hasDevice }) => hasDevice) && !isHalfRestored)
    throw failure("the cluster has no quorum device")
  const restored = found.map(({ returnsToTwoNode }) => returnsToTwoNode)
  await removeFromAll(nodes, restored.includes(true))
  noteChange()
  print(`quorum device removed, and its services stopped on ${nodes.map(({ name }) => name).join(", ")}`)
  reportTwoNode(corosync, { isRestored: !restored.includes(false), isProxmox })
  return true
}

/** Says what the loss of a node does to a pair without the device. Proxmox does not use `two_node`. */
export function reportTwoNode(
  { nodes }: CorosyncConfiguration,
  { isRestored, isProxmox }: { readonly isRestored: boolean; readonly isProxmox: boolean },
): void {
  if (nodes.length !== 2) return
  if (isRestored) print("two_node is on again, so only fencing prevents a split brain")
  else if (isProxmox) print("the cluster now needs both nodes for quorum")
  else
    warn(
      "the cluster now needs both nodes for quorum, because the device had no record of an earlier two_node. " +
        "If the nodes have fencing, set `two_node: 1` in the quorum section on both, and run `corosync-cfgtool -R`",
    )
}
