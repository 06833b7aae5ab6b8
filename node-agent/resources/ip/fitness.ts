/** Why the kernel would refuse a virtual IP, or would take it and never answer for it (SPEC G8.10). */
import { readFileSync } from "node:fs"
import { isLinkLocal } from "../../../protocol/configuration/address.ts"
import type { VirtualIp } from "../../../protocol/configuration/cluster.ts"
import { findInterface, type NetworkInterface } from "../../host/kernel/interface.ts"
import type { Native } from "../../host/kernel/native.ts"
import { interfaceSetting } from "./routing.ts"

/** Below these, the kernel takes the protocol off the interface (RFC 791, RFC 8200). */
const mtuMin = { IPv4: 68, IPv6: 1_280 }

/** Throws `NativeFailure`. */
export function whyUnfit(native: Native, ip: VirtualIp, on: NetworkInterface): string | undefined {
  const family = ip.address.includes(":") ? "IPv6" : "IPv4"
  if (on.mtu < mtuMin[family])
    return `${on.name} has an MTU of ${on.mtu}, and ${family} needs ${mtuMin[family]}`
  return misnamedDevice(ip, on) ?? portProblem(native, on) ?? disabledIpv6(ip, on.name)
}

/** The gate knows a link-local address by the kernel's name of its interface (SPEC G12). */
export function misnamedDevice({ address, device }: VirtualIp, on: NetworkInterface): string | undefined {
  if (!isLinkLocal(address) || on.name === device) return undefined
  return `${device} is an alternative name; the link-local address ${address} needs device = "${on.name}"`
}

export function portProblem(native: Native, on: NetworkInterface): string | undefined {
  const master = on.portOf === undefined ? undefined : findInterface(native, on.portOf)
  return master && `${on.name} is a port of ${master.name}; the address belongs on the bridge or bond`
}

/** `device` may be `all`. */
export function disabledIpv6({ address }: VirtualIp, device: string): string | undefined {
  if (!address.includes(":")) return undefined
  const setting = interfaceSetting("ipv6", device, "disable_ipv6")
  if (setting === 0) return undefined
  // `sysctl` writes the dot in the name of a VLAN as a slash.
  if (!Number.isNaN(setting))
    return `IPv6 is disabled: net.ipv6.conf.${device.replaceAll(".", "/")}.disable_ipv6 = ${setting}`
  const isProcVisible = !Number.isNaN(interfaceSetting("ipv4", device, "forwarding"))
  return isProcVisible ? "the kernel has no IPv6 (was it booted with ipv6.disable=1?)" : undefined
}

/** linux/capability.h, as bit masks. */
const netAdmin = 1 << 12
const netRaw = 1 << 13
/** The low bits of this process's effective capabilities, which do not change. */
let capabilities: number | undefined

/** Only for the agent, because a command has its user's privileges. Throws if /proc is hidden. */
export function missingCapability(on: NetworkInterface): string | undefined {
  capabilities ??= Number(`0x${/^CapEff:.*(\w{4})$/m.exec(readFileSync("/proc/self/status", "utf8"))?.[1]}`)
  if ((capabilities & netAdmin) === 0) return "the agent needs CAP_NET_ADMIN to add an address"
  if ((capabilities & netRaw) === 0 && !on.isLoopback)
    return "the agent needs CAP_NET_RAW to announce an address"
  return undefined
}
