/** Decides whether the gate is enough to fence a service. */

import { storageByName } from "../../../../protocol/configuration/storage.ts"
import { kinds } from "../../../resources/kinds.ts"
import { replicatedDisk } from "../../../resources/ocf/description.ts"
import { type BlockDevices, drbdDevice } from "../block-devices.ts"
import type { Table } from "../draft.ts"
import { agentOf, isOcfAgent } from "./agents.ts"
import type { Primitive } from "./resources.ts"

/** Whether the gate stops everything that the service does, or DRBD stops its writes. */
export function isGateEnough(
  members: readonly Primitive[],
  resources: readonly Table[],
  local: BlockDevices | undefined,
): boolean {
  if (hasDrbd(members)) return doubtfulAmong(members, local).length === 0
  const gated = Object.entries(kinds).flatMap(([name, { endsWith }]) => (endsWith === "gate" ? name : []))
  return resources.every(({ kind }) => gated.includes(String(kind)))
}

/** What the operator has to know about the fencing of a service with DRBD. */
export function storageQuestions(
  name: string,
  members: readonly Primitive[],
  proof: unknown,
  local: BlockDevices | undefined,
): readonly string[] {
  if (!hasDrbd(members)) return []
  if (proof === "gate")
    return [
      `the programs of ${name} are fenced only by DRBD and the gate, so they must not write anywhere else.`,
    ]
  const doubtful = doubtfulAmong(members, local)
  if (doubtful.length === 0) return []
  return [
    `${name} is fenced like a service on a shared disk, because this machine does not show that the storage of ` +
      `${doubtful.map(({ id }) => id).join(", ")} is on DRBD. If it is, import again on the node that runs ` +
      `${name}. The service then gets the gate, which fails over faster.`,
  ]
}

function hasDrbd([first]: readonly Primitive[]): boolean {
  return first?.form === "promotable" && agentOf(first) === replicatedDisk
}

/** The members that may use other storage than the DRBD resource, which is the first. */
function doubtfulAmong(
  [disk, ...others]: readonly Primitive[],
  local: BlockDevices | undefined,
): readonly Primitive[] {
  const resource = disk?.parameters.get("drbd_resource")?.value ?? ""
  return others.filter((member) => mayUseOtherStorage(member, resource, local))
}

function mayUseOtherStorage(
  primitive: Primitive,
  resource: string,
  local: BlockDevices | undefined,
): boolean {
  const { type, parameters } = primitive
  const value = (name: string): string => parameters.get(name)?.value ?? ""
  const isOnDrbd = (device: string) => drbdDevice.test(device) || local?.isDeviceOn(device, resource)
  if (type === "drbdlinks") return false
  if (!isOcfAgent(primitive)) return storageByName(type) === "exclusive-disk"
  if (type === "LVM") return !local?.isVolumeGroupOn(value("volgrpname"), resource)
  if (type === "LVM-activate") return !local?.isVolumeGroupOn(value("vgname"), resource)
  if (type === "Filesystem")
    return !value("options").split(",").includes("bind") && !isOnDrbd(value("device"))
  const exported = /^(iSCSILogicalUnit|nvmet-namespace)$/.test(type)
    ? value("path") || value("backing_path")
    : ""
  if (exported.startsWith("/dev/")) return !isOnDrbd(exported)
  // A guest never gets the gate, wherever its disks are.
  return type === "iscsi" || (type !== "VirtualDomain" && storageByName(type) === "exclusive-disk")
}
