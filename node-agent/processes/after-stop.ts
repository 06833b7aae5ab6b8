/**
 * Removes the virtual IPs of an agent that has exited (SPEC GB4). The supervisor runs it. No process repairs
 * the gate of a dead agent, so a reload of the firewall would let those addresses answer again.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { CommandFailure, exitStatus, print } from "../cli/command.ts"
import { OldAddresses } from "../host/kernel/gate/old-addresses.ts"
import { findTables } from "../host/kernel/gate/tables.ts"
import { loadNative, type Native } from "../host/kernel/native.ts"

/** In ms. A gate that stays open for longer is taken to be renewed by another agent. */
const closingTimeout = 30_000
const pollInterval = 50

export async function afterStop(): Promise<number> {
  const native = await loadNative()
  // Without the C library, the agent has added no address.
  if (native.kind === "error") return exitStatus.done
  let status: number = exitStatus.done
  const addresses = new OldAddresses(native.value, (level, event, fields) => {
    print(`${event}: ${Object.values(fields).join(", ")}`)
    if (level === "error") status = exitStatus.failed
  })
  addresses.inherit([])
  if (addresses.list.length === 0) return status
  if (await hasAgent(native.value))
    throw new CommandFailure(
      exitStatus.failed,
      "an agent is running on this machine, so its virtual IPs stay",
    )
  addresses.remove()
  // The outcomes are logged after this turn.
  await sleep(0)
  return status
}

/** Before Linux 6.9 tables have no owner, and only the end of the leases shows that the agent is dead. */
async function hasAgent(native: Native): Promise<boolean> {
  for (let waited = 0; waited < closingTimeout; waited += pollInterval) {
    const found = findTables(native)
    if (typeof found === "string") throw new CommandFailure(exitStatus.failed, found)
    if (found.isOwned || !found.isOpen) return found.isOwned
    await sleep(pollInterval)
  }
  return true
}
