/**
 * `machine.json` records which machine a state directory belongs to (SPEC CP2). It is separate from
 * `state.json`, so that a copy whose record was removed is still recognized as a copy.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { codeOf, reasonOf } from "../../../protocol/result.ts"
import { type MachineIdentity, machineDifference } from "../kernel/machine-identity.ts"
import { replaceFileNow } from "./replace.ts"

export const machineFileName = "machine.json"

export type Ownership =
  /** Includes a directory without the file. `identity` is to be stored; `undefined` if it already is. */
  | { readonly kind: "own"; readonly identity: MachineIdentity | undefined }
  /** Includes an unreadable file, because the directory might then be a copy. */
  | { readonly kind: "other"; readonly detail: string }

export function ownershipOf(directory: string, current: MachineIdentity): Ownership {
  let stored: unknown
  try {
    stored = JSON.parse(readFileSync(join(directory, machineFileName), "utf8"))
  } catch (cause) {
    if (codeOf(cause) === "ENOENT") return { kind: "own", identity: current }
    return { kind: "other", detail: `${machineFileName} cannot be read: ${reasonOf(cause)}` }
  }
  if (!isIdentity(stored)) return { kind: "other", detail: `${machineFileName} is not valid` }
  const detail = machineDifference(stored, current)
  if (detail !== undefined) return { kind: "other", detail }
  // Keep the values that cannot be read at this start. Network cards may be replaced one at a time.
  const { firmware = stored.firmware, macs = stored.macs, machineId = stored.machineId } = current
  const identity = { ...stored, firmware, macs, machineId }
  return { kind: "own", identity: JSON.stringify(identity) === JSON.stringify(stored) ? undefined : identity }
}

/** Blocks until the file is on disk. Throws the error of `node:fs`. */
export function storeMachine(directory: string, identity: MachineIdentity): void {
  const text = `${JSON.stringify(identity)}\n`
  replaceFileNow(join(directory, machineFileName), text, { mode: 0o600, survives: "replacement" })
}

function isIdentity(value: unknown): value is MachineIdentity {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return false
  const { firmware = "", macs = [], machineId = "" }: Record<string, unknown> = { ...value }
  return Array.isArray(macs) && [firmware, machineId, ...macs].every((each) => typeof each === "string")
}
