/** Checks that this machine has what a virtual IP needs: nftables for the gate, and the interface. */

import { isLinkLocal } from "../../../protocol/configuration/address.ts"
import type { VirtualIp } from "../../../protocol/configuration/cluster.ts"
import { err, ok, type Result, reasonOf } from "../../../protocol/result.ts"
import {
  findInterface,
  interfaceOfNetwork,
  type NetworkInterface,
  type PrefixedAddress,
} from "../../host/kernel/interface.ts"
import { loadNative } from "../../host/kernel/native.ts"
import { canRun } from "../interpreter.ts"
import { claimantsOf } from "./duplicates.ts"
import { type ReversePath, reversePathOf } from "./routing.ts"

const nft = "/usr/sbin/nft"

export function gateProblems(): readonly string[] {
  return canRun(nft) ? [] : [`${nft} cannot be run, so there is no gate on this machine; install nftables`]
}

export async function ipProblems({ device, address, prefix }: VirtualIp): Promise<readonly string[]> {
  const gate = gateProblems()
  const library = await loadNative()
  if (library.kind === "error") return gate
  const isUnnamed = device === undefined
  const on = isUnnamed
    ? interfaceOfNetwork(library.value, { address, prefix })
    : findInterface(library.value, device)
  if (on !== undefined) return gate.concat(misnamedDevice({ address, prefix, device }, on) ?? [])
  const problem = isUnnamed
    ? `no interface has an address in the network of ${address}/${prefix}; if it is meant for other nodes, limit it with \`sites\` or \`nodes\``
    : `this machine has no interface ${device}`
  return [...gate, problem]
}

/** The gate knows a link-local address by the kernel's name of its interface (SPEC G12). */
export function misnamedDevice({ address, device }: VirtualIp, on: NetworkInterface): string | undefined {
  if (!isLinkLocal(address) || on.name === device) return undefined
  return `${device} is an alternative name; the link-local address ${address} needs device = "${on.name}"`
}

/** The hardware addresses of other machines that have the address. Empty if no interface leads to them. */
export async function holdersOf(ip: VirtualIp): Promise<Result<readonly string[], string>> {
  const library = await loadNative()
  if (library.kind === "error") return library
  const native = library.value
  try {
    const on = ip.device === undefined ? interfaceOfNetwork(native, ip) : findInterface(native, ip.device)
    return ok(on === undefined || on.isLoopback ? [] : await claimantsOf(native, on, ip.address))
  } catch (cause) {
    return err(reasonOf(cause))
  }
}

/** For `doctor`. `undefined` if the filter does not apply, or the interface is missing. */
export async function reversePathHere(
  ip: PrefixedAddress & { readonly device: string | undefined },
): Promise<Result<ReversePath | undefined, string>> {
  const library = await loadNative()
  if (library.kind === "error") return library
  const native = library.value
  try {
    const on = ip.device === undefined ? interfaceOfNetwork(native, ip) : findInterface(native, ip.device)
    return ok(on && reversePathOf(native, on, ip))
  } catch (cause) {
    return err(reasonOf(cause))
  }
}
