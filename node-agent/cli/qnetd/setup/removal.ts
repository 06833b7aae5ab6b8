/** Removes the quorum device from all nodes of a running cluster. It can be interrupted and repeated. */
import type { CorosyncConfiguration } from "../../../qnetd/host/corosync-conf.ts"
import { CommandFailure, print, warn } from "../../command.ts"
import { uninterrupted } from "../../interruption.ts"
import { reloadCorosync } from "../corosync-edit.ts"
import { failure } from "../failure.ts"
import { nodesOf } from "./nodes.ts"

/** Returns false, with nothing changed, if a node cannot be reached. */
export async function removeEverywhere(
  corosync: CorosyncConfiguration,
  isProxmox: boolean,
): Promise<boolean> {
  const nodes = nodesOf(corosync, isProxmox)
  let hasDevice = false
  try {
    for (const node of nodes) if ((await node.run({ step: "identify" })).hasDevice) hasDevice = true
  } catch (cause) {
    if (!(cause instanceof CommandFailure)) throw cause
    warn(cause.message)
    return false
  }
  if (!hasDevice) throw failure("the cluster has no quorum device")
  await uninterrupted(async () => {
    for (const node of nodes) await node.run({ step: "remove" })
    reloadCorosync()
    for (const node of nodes) await node.run({ step: "stop" })
    // Corosync keeps showing a device that has unregistered, until the nodes exchange their state again.
    reloadCorosync()
  })
  print(`quorum device removed, and its services stopped on ${nodes.map(({ name }) => name).join(", ")}`)
  return true
}
