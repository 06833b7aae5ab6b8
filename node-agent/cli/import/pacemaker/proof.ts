/** Decides whether the gate is enough to fence a service. The CIB does not say where a volume group lies. */
import { storageByName } from "../../../../protocol/configuration/storage.ts"
import { kinds } from "../../../resources/kinds.ts"
import { replicatedDisk } from "../../../resources/ocf/description.ts"
import type { Table } from "../draft.ts"
import { agentOf, isOcfAgent } from "./agents.ts"
import type { Primitive } from "./resources.ts"

/** Whether the gate stops everything that the service does, or DRBD stops its writes. */
export function isGateEnough(members: readonly Primitive[], resources: readonly Table[]): boolean {
  if (hasDrbd(members)) return !members.slice(1).some(mayUseOtherStorage)
  const gated = Object.entries(kinds).flatMap(([name, { endsWith }]) => (endsWith === "gate" ? name : []))
  return resources.every(({ kind }) => gated.includes(String(kind)))
}

/** What the operator has to know about the fencing of a service with DRBD. */
export function storageQuestions(
  name: string,
  members: readonly Primitive[],
  proof: unknown,
): readonly string[] {
  if (!hasDrbd(members)) return []
  if (proof === "gate")
    return [
      `the programs of ${name} are fenced only by DRBD and the gate, so they must not write anywhere else.`,
    ]
  const doubtful = members.slice(1).filter(mayUseOtherStorage)
  if (doubtful.length === 0) return []
  return [
    `${name} is fenced like a service on a shared disk, because the CIB does not show that the storage of ` +
      `${doubtful.map(({ id }) => id).join(", ")} is on DRBD. If \`lsblk --inverse\` on the primary shows all of ` +
      'it on this DRBD device, proof = "gate" is enough and fails over faster.',
  ]
}

function hasDrbd([first]: readonly Primitive[]): boolean {
  return first?.form === "promotable" && agentOf(first) === replicatedDisk
}

/** A volume group may be called `drbdpool`, so the beginning of a path proves nothing. */
export const drbdDevice = /^\/dev\/drbd(\d+|_[\w-]+|\/by-(res|disk)(\/\w[\w.:-]*)+)$/

function mayUseOtherStorage(primitive: Primitive): boolean {
  const { type, parameters } = primitive
  const value = (name: string): string => parameters.get(name)?.value ?? ""
  if (type === "drbdlinks") return false
  if (!isOcfAgent(primitive)) return storageByName(type) === "exclusive-disk"
  if (type === "Filesystem")
    return !value("options").split(",").includes("bind") && !drbdDevice.test(value("device"))
  const exported = /^(iSCSILogicalUnit|nvmet-namespace)$/.test(type)
    ? value("path") || value("backing_path")
    : ""
  if (exported.startsWith("/dev/")) return !drbdDevice.test(exported)
  return type === "iscsi" || storageByName(type) === "exclusive-disk"
}
