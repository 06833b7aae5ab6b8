/**
 * Removes the virtual IPs of an agent that has exited (SPEC GB4), and records for the watcher what its gate
 * keeps closed (SPEC GB6). The supervisor runs it.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { zoned } from "../../protocol/configuration/address.ts"
import { attempt } from "../../protocol/result.ts"
import { readAddressRecord } from "../host/files/address-record.ts"
import { restoreMark } from "../host/kernel/address-changes.ts"
import { OldAddresses } from "../host/kernel/gate/old-addresses.ts"
import { findTables } from "../host/kernel/gate/tables.ts"
import { unmarkedHoldersOf } from "../host/kernel/interface.ts"
import { loadNative, type Native } from "../host/kernel/native.ts"
import { exitStatus, failure, print } from "../host/output.ts"
import { directoriesIn, recordGate } from "./gate-watcher.ts"

/** In ms. A gate that stays open for longer is taken to be renewed by another agent. */
const closingTimeout = 30_000
const pollInterval = 50

export async function afterStop(parameters: readonly string[]): Promise<number> {
  const native = await loadNative()
  // Without the C library, the agent has added no address.
  if (native.kind === "error") return exitStatus.done
  const directories = directoriesIn(parameters)
  recordGate(native.value, directories)
  let status: number = exitStatus.done
  const addresses = new OldAddresses(native.value, (level, event, fields) => {
    print(`${event}: ${Object.values(fields).join(", ")}`)
    if (level === "error") status = exitStatus.failed
  })
  addresses.inherit([])
  const unmarked = unmarkedCopies(native.value, directories.state)
  if (addresses.list.length + unmarked.length === 0) return status
  if (await hasAgent(native.value))
    throw failure("an agent is running on this machine, so its virtual IPs stay")
  for (const { holder, address } of unmarked) attempt(() => restoreMark(native.value, holder, address))
  addresses.inherit([])
  addresses.remove()
  // The outcomes are logged after this turn.
  await sleep(0)
  return status
}

/** The cluster's addresses that another program has added or changed behind the gate (SPEC G8.4). */
function unmarkedCopies(native: Native, stateDirectory: string) {
  const record = readAddressRecord(stateDirectory) ?? []
  const tables = findTables(native)
  const gated = typeof tables === "string" ? [] : tables.addresses
  return record
    .filter((ip) => ip.of === "cluster" && gated.includes(zoned(ip)))
    .flatMap((ip) => unmarkedHoldersOf(native, ip).map((holder) => ({ holder, address: ip.address })))
}

/** Before Linux 6.9 tables have no owner, and only the end of the leases shows that the agent is dead. */
async function hasAgent(native: Native): Promise<boolean> {
  for (let waited = 0; waited < closingTimeout; waited += pollInterval) {
    const found = findTables(native)
    if (typeof found === "string") throw failure(found)
    if (found.isOwned || !found.isOpen) return found.isOwned
    await sleep(pollInterval)
  }
  return true
}
