/** Removes the quorum device from all nodes of a running cluster. It can be interrupted and repeated. */
import type { CorosyncConfiguration } from "../../../qnetd/host/corosync-conf.ts"
import { CommandFailure, print, warn } from "../../command.ts"
import { noteChange } from "../../command-line/outcome.ts"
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
    // As in `pvecm`, a last reload makes all nodes exchange their state without the device.
    reloadCorosync()
  })
  noteChange()
  print(`quorum device removed, and its services stopped on ${nodes.map(({ name }) => name).join(", ")}`)
  return true
}
