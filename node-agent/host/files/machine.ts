/**
 * `machine.json`: which machine a state directory belongs to (SPEC CP2). It is apart from `state.json`, so
 * that a copy whose record was removed is still known as a copy.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { codeOf, reasonOf } from "../../../protocol/result.ts"
import { type MachineIdentity, machineDifference } from "../kernel/machine-identity.ts"
import { replaceFileNow } from "./replace.ts"

export const machineFileName = "machine.json"

export type Ownership =
  /** Also a directory without the file. `identity` is what to store; `undefined` if it is stored already. */
  | { readonly kind: "own"; readonly identity: MachineIdentity | undefined }
  /** Also a file that cannot be read, because nothing says then that the directory is no copy. */
  | { readonly kind: "other"; readonly detail: string }

export function ownershipOf(directory: string, present: MachineIdentity): Ownership {
  let stored: unknown
  try {
    stored = JSON.parse(readFileSync(join(directory, machineFileName), "utf8"))
  } catch (cause) {
    if (codeOf(cause) === "ENOENT") return { kind: "own", identity: present }
    return { kind: "other", detail: `${machineFileName} cannot be read: ${reasonOf(cause)}` }
  }
  if (!isIdentity(stored)) return { kind: "other", detail: `${machineFileName} is not valid` }
  const detail = machineDifference(stored, present)
  if (detail !== undefined) return { kind: "other", detail }
  // What cannot be read at this start is kept, and cards may be replaced one after the other.
  const { firmware = stored.firmware, macs = stored.macs, machineId = stored.machineId } = present
  const identity = { ...stored, firmware, macs, machineId }
  return { kind: "own", identity: JSON.stringify(identity) === JSON.stringify(stored) ? undefined : identity }
}

/** Blocks until the file is on the disk. Throws the error of `node:fs`. */
export function storeMachine(directory: string, identity: MachineIdentity): void {
  const text = `${JSON.stringify(identity)}\n`
  replaceFileNow(join(directory, machineFileName), text, { mode: 0o600, survives: "replacement" })
}

function isIdentity(value: unknown): value is MachineIdentity {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return false
  const { firmware = "", macs = [], machineId = "" }: Record<string, unknown> = { ...value }
  return Array.isArray(macs) && [firmware, machineId, ...macs].every((each) => typeof each === "string")
}
