/**
 * `quorumbeat gate-watcher` keeps the gate closed while no agent runs (SPEC GB6). A reload of the
 * firewall would otherwise open gated ports, NAT for a virtual IP, and a copy of the address on `lo`.
 * With `--once` it exits after the first check, so that the boot can wait for it (SPEC GB7).
 */
import { existsSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { parseArgs } from "node:util"
import { defaultPaths } from "../../protocol/default-paths.ts"
import { attempt, reasonOf } from "../../protocol/result.ts"
import { readAddressRecord } from "../host/files/address-record.ts"
import { readDocument } from "../host/files/configuration-document.ts"
import { readGateRecord, writeGateRecord } from "../host/files/gate-record.ts"
import { isHolderAlive, lockFileName } from "../host/files/lock.ts"
import { loadAnyState } from "../host/files/state.ts"
import {
  type ClosedGate,
  entriesOf,
  readClosedGate,
  restoreClosedGate,
} from "../host/kernel/gate/closed-gate.ts"
import { findTables, generationOf } from "../host/kernel/gate/tables.ts"
import { loadNative, type Native } from "../host/kernel/native.ts"
import { NetlinkSocket, netlinkNetfilter } from "../host/kernel/netlink.ts"
import { exitStatus, print } from "../host/output.ts"

interface Directories {
  readonly state: string
  readonly runtime: string
}

/** In ms. It leaves time for a repair within a second. */
const checkInterval = 500

export async function gateWatcher(parameters: readonly string[]): Promise<number> {
  const { state, runtime } = directoriesIn(parameters)
  const native = await loadNative()
  if (native.kind === "error") return exitStatus.done
  // There is no record if the runtime directory was full.
  const gate = readGateRecord(runtime) ?? findClosedGate(native.value, state) ?? readGateRecord(state)
  const checks = parameters.includes("--once") ? 1 : Number.POSITIVE_INFINITY
  if (gate !== undefined && !wasRemoved(state))
    await keepClosed(native.value, gate, join(state, lockFileName), checks)
  return exitStatus.done
}

/** If nothing is closed, an earlier record stays, because a failed start makes no tables. */
export function recordGate(native: Native, { state, runtime }: Directories): void {
  if (isHolderAlive(join(state, lockFileName))) return
  const gate = findClosedGate(native, state)
  try {
    if (gate !== undefined) writeGateRecord(runtime, gate)
  } catch (cause) {
    print(`gate-not-recorded: ${reasonOf(cause)}`)
  }
}

/** The supervisor passes all options of the agent. */
export function directoriesIn(parameters: readonly string[]): Directories {
  const { values } = parseArgs({
    args: [...parameters],
    options: { "state-dir": { type: "string" }, "runtime-dir": { type: "string" } },
    strict: false,
  })
  return {
    state: String(values["state-dir"] ?? defaultPaths.state),
    runtime: String(values["runtime-dir"] ?? defaultPaths.runtime),
  }
}

function findClosedGate(native: Native, stateDirectory: string): ClosedGate | undefined {
  const found = findTables(native)
  if (typeof found === "string" || found.isOwned) return undefined
  const socket = new NetlinkSocket(native, netlinkNetfilter)
  try {
    const gate = readClosedGate(socket)
    // A node without virtual IPs may still have a table for those of an earlier configuration.
    const isObsolete = gate.kind === "left" && readAddressRecord(stateDirectory)?.length === 0
    return (isObsolete ? gate.servicePorts : entriesOf(gate)).length > 0 ? gate : undefined
  } finally {
    socket.close()
  }
}

function wasRemoved(stateDirectory: string): boolean {
  const loaded = loadAnyState(stateDirectory)
  if (loaded.kind !== "ok") return false
  const { configuration, node } = loaded.state
  const active = configuration?.document ? readDocument(configuration.document) : undefined
  return active?.config.nodes.every(({ id }) => id !== node) ?? false
}

/** Resolves when an agent has the lock, or when the state directory has been emptied. */
async function keepClosed(native: Native, gate: ClosedGate, lock: string, checks: number): Promise<void> {
  const socket = new NetlinkSocket(native, netlinkNetfilter)
  let checked: number | undefined
  let { fingerprint } = gate
  let lastFailure: string | undefined
  for (let count = 0; count < checks; count += 1) {
    if (count > 0) await sleep(checkInterval)
    // Read before the lock, so that the kernel refuses a repair after a new agent's first transaction.
    const generation = generationOf(socket)
    if (!existsSync(lock) || isHolderAlive(lock)) return
    const failure = attempt(() => {
      if (generation === checked || isInUse(native)) return
      const restored = restoreClosedGate(socket, { ...gate, fingerprint }, generation)
      fingerprint = restored.fingerprint
      if (restored.isRepaired) print(`gate-repaired: ${entriesOf(gate).join(", ")}`)
      checked = generation
    })
    if (failure !== undefined && failure !== lastFailure) print(`gate-not-repaired: ${failure}; retrying`)
    lastFailure = failure
  }
}

/** An agent with another state directory may have the gate. */
function isInUse(native: Native): boolean {
  const found = findTables(native)
  return typeof found !== "string" && (found.isOwned || found.isOpen)
}
