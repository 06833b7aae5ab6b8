/**
 * Adds the quorum device to all nodes, or takes it away. A node with `two_node` is quorate alone, and so is a
 * node with the device's vote, so the two must never exist together (SPEC QD18). Each change is therefore
 * confirmed in every running Corosync before the next begins, and the command may be killed at any point.
 */

import { expectedFailure, failure, print, warn } from "../../../host/output.ts"
import { uninterrupted } from "../../interruption.ts"
import { reloadCorosync } from "../corosync-edit.ts"
import type { Change } from "./changes.ts"
import type { ClusterNode } from "./nodes.ts"
import type { StepAnswer } from "./steps.ts"

type Device = Extract<Change, { kind: "device-on" }> & { readonly witness: string }

/** `before` is what the nodes had when they were checked. `path` is that of corosync.conf. */
export async function addToAll(
  nodes: readonly ClusterNode[],
  before: readonly StepAnswer<"check">[],
  device: Device,
  path: string,
): Promise<void> {
  await toTheEnd("setup", async () => {
    try {
      if (before.some(({ twoNode }) => twoNode.inFile || twoNode.running))
        await changeAll(nodes, { kind: "two-node-off" })
      await changeAll(nodes, device)
      print(`${path}: has the quorum device`)
      for (const node of nodes) {
        await node.run({ step: "start", algorithm: device.algorithm, witness: device.witness })
        print(`${node.name}: has the witness's vote`)
      }
    } catch (cause) {
      throw failure(`${messageOf(cause)}. ${await undo(nodes, before)}`)
    }
  })
}

/** Returns the state that the cluster is left in. A device from before this command is kept. */
async function undo(nodes: readonly ClusterNode[], before: readonly StepAnswer<"check">[]): Promise<string> {
  const unfinished =
    "The setup is unfinished, and the cluster may lose quorum if a node fails. Correct this and run " +
    "`quorumbeat qnetd setup` again, or go back with `quorumbeat qnetd device remove`"
  if (before.some(({ witness }) => witness !== undefined)) return unfinished
  try {
    await takeFromAll(
      nodes,
      before.every(({ twoNode }) => twoNode.running),
    )
    return "The changes to Corosync were undone on all nodes; correct this and repeat the command"
  } catch (cause) {
    warn(`the changes could not be undone: ${messageOf(cause)}`)
    return unfinished
  }
}

/** Nothing is changed if Corosync would reject the file of any node. */
export async function removeFromAll(nodes: readonly ClusterNode[], restoresTwoNode: boolean): Promise<void> {
  for (const node of nodes) await node.run({ step: "plan", change: { kind: "device-off" } })
  await toTheEnd("device remove", () =>
    takeFromAll(nodes, restoresTwoNode).catch((cause) => {
      throw failure(
        `${messageOf(cause)}. The removal is unfinished, and the cluster may lose quorum if a node fails. ` +
          "Correct this and repeat the command",
      )
    }),
  )
}

async function takeFromAll(nodes: readonly ClusterNode[], restoresTwoNode: boolean): Promise<void> {
  await changeAll(nodes, { kind: "device-off" })
  for (const node of nodes) await node.run({ step: "stop" })
  // As in `pvecm`, a last reload makes all nodes exchange their state without the device.
  await changeAll(nodes, { kind: restoresTwoNode ? "two-node-on" : "device-off" })
}

async function changeAll(nodes: readonly ClusterNode[], change: Change): Promise<void> {
  // A node whose file has an older config_version than the others cannot rejoin after a restart.
  let version: string | undefined
  for (const node of nodes) {
    const planned = (await node.run({ step: "plan", change })).version
    if (planned !== undefined && BigInt(planned) > BigInt(version ?? -1)) version = planned
  }
  for (const node of nodes) await node.run({ step: "edit", change, version })
  const error = reloadCorosync()
  if (error !== undefined) warn(error)
  for (const node of nodes) await node.run({ step: "confirm", change })
}

/** Halfway, the cluster has neither `two_node` nor the vote, so the first Ctrl-C does not stop the work. */
function toTheEnd(action: string, work: () => Promise<void>): Promise<void> {
  return uninterrupted((signal) => {
    signal.addEventListener("abort", () =>
      warn(
        `finishing the change first; if you stop it with another Ctrl-C, run \`quorumbeat qnetd ${action}\` again`,
      ),
    )
    return work()
  })
}

function messageOf(cause: unknown): string {
  return expectedFailure(cause).message
}
