/**
 * The evidence that distinguishes this machine from a clone of its disk (SPEC CP2), strongest first:
 *
 *   firmware    the DMI product UUID, or the serial number in the device tree. A hypervisor gives a clone a
 *               new one and keeps it in a migration.
 *   MAC         the permanent addresses of the network cards, for boards without such a number.
 *   machine-id  is on the disk, so it differs only where the tool that made the clone has reset it.
 *
 * A system container (LXC, systemd-nspawn) sees its host's hardware, which changes in a migration, so only
 * its machine-id is used. An application container (Docker, podman) has its image's machine-id, which changes
 * in an upgrade, so only the hardware is used.
 */
import { existsSync, readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { readOptional } from "./optional-files.ts"

/** A part is missing if the machine does not have it, or the agent may not read it. */
export interface MachineIdentity {
  readonly firmware?: string | undefined
  readonly macs?: readonly string[] | undefined
  readonly machineId?: string | undefined
}

export function readMachineIdentity(root = "/"): MachineIdentity {
  const machineId = /^[0-9a-f]{32}$/.exec(read(root, "etc/machine-id") ?? "")?.[0]
  const hardware = { firmware: firmwareId(root), macs: permanentMacs(root) }
  if ([".dockerenv", "run/.containerenv"].some((path) => existsSync(join(root, path)))) return hardware
  return existsSync(join(root, "run/systemd/container")) ? { machineId } : { ...hardware, machineId }
}

/**
 * Compares the strongest evidence that both identities have. Returns a description of the difference, or
 * `undefined` if there is none or nothing to compare.
 */
export function machineDifference(stored: MachineIdentity, current: MachineIdentity): string | undefined {
  if (stored.firmware !== undefined && current.firmware !== undefined) {
    const isSame = [current.firmware, otherByteOrder(current.firmware)].includes(stored.firmware)
    return isSame ? undefined : `firmware id ${stored.firmware}, here ${current.firmware}`
  }
  if (stored.macs !== undefined && current.macs !== undefined) {
    const isSame = stored.macs.some((mac) => current.macs?.includes(mac))
    return isSame ? undefined : `MAC address ${stored.macs[0]}, here ${current.macs[0]}`
  }
  if (stored.machineId === undefined || current.machineId === undefined) return undefined
  if (stored.machineId === current.machineId) return undefined
  return `machine-id ${stored.machineId.slice(0, 8)}..., here ${current.machineId.slice(0, 8)}...`
}

const firmwareFiles = [
  "sys/class/dmi/id/product_uuid",
  "sys/hypervisor/uuid",
  "sys/firmware/devicetree/base/vm,uuid",
  "sys/firmware/devicetree/base/serial-number",
]

/** Placeholder values that vendors ship in a whole product line. */
const placeholders = [
  "03000200-0400-0500-0006-000700080009",
  "00020003-0004-0005-0006-000700080009",
  "12345678-1234-5678-90ab-cddeefaabbcc",
  "01234567-8910-1112-1314-151617181920",
]

function firmwareId(root: string): string | undefined {
  return firmwareFiles.map((path) => read(root, path) ?? "").find(isUnique)
}

/** All zeros and all ones mean "not set" in SMBIOS, and their variants have few distinct digits. */
function isUnique(id: string): boolean {
  const digits = new Set(id.replaceAll("-", ""))
  return /^[0-9a-z-]{8,64}$/.test(id) && digits.size > 3 && !placeholders.includes(id)
}

/** SMBIOS 2.6 byte-swapped the first three fields, so a firmware or kernel update may swap them. */
function otherByteOrder(uuid: string): string {
  const reversed = (field: string) => field.match(/../g)?.reverse().join("") ?? field
  const fields = uuid.split("-")
  return fields.length === 5 ? fields.map((field, at) => (at < 3 ? reversed(field) : field)).join("-") : uuid
}

function permanentMacs(root: string): readonly string[] | undefined {
  const directory = join(root, "sys/class/net")
  const cards = existsSync(directory) ? readdirSync(directory) : []
  const macs = cards.flatMap((name) => {
    if (!existsSync(join(directory, name, "device"))) return []
    // A bond assigns its own address to its ports. Type 0 means permanent: neither random nor assigned.
    const own =
      read(directory, `${name}/addr_assign_type`) === "0" ? read(directory, `${name}/address`) : undefined
    const mac = read(directory, `${name}/bonding_slave/perm_hwaddr`) ?? own
    return mac !== undefined && /[1-9a-f]/.test(mac) ? [mac] : []
  })
  return macs.length === 0 ? undefined : macs.toSorted()
}

function read(directory: string, path: string): string | undefined {
  // The machine may have no such file, or only root may read it. Weaker evidence is used then.
  return readOptional(join(directory, path))?.replaceAll("\0", "").trim().toLowerCase()
}

/** Two processes with the same boot id read the same clocks. */
export const bootId = (): string => readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim()
