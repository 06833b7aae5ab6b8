/** Checks that this machine has an interface on which a virtual IP can work. */

import type { VirtualIp } from "../../../protocol/configuration/cluster.ts"
import { err, ok, type Result, reasonOf } from "../../../protocol/result.ts"
import { findInterface, interfaceOfNetwork, type PrefixedAddress } from "../../host/kernel/interface.ts"
import { loadNative } from "../../host/kernel/native.ts"
import { claimantsOf } from "./duplicates.ts"
import { disabledIpv6, whyUnfit } from "./fitness.ts"
import { limitRate } from "./pacing.ts"
import { type ReversePath, reversePathOf } from "./routing.ts"

export async function ipProblems(ip: VirtualIp): Promise<readonly string[]> {
  const { device, address, prefix } = ip
  const library = await loadNative()
  if (library.kind === "error") return [`the C library cannot be called: ${library.error}`]
  const on =
    device === undefined ? interfaceOfNetwork(library.value, ip) : findInterface(library.value, device)
  if (on !== undefined) return [whyUnfit(library.value, ip, on) ?? []].flat()
  if (device !== undefined) return [`this machine has no interface ${device}`]
  return [
    disabledIpv6(ip, "all") ??
      `no interface has an address in the network of ${address}/${prefix}; if it is meant for other nodes, limit it with \`sites\` or \`nodes\``,
  ]
}

/** The hardware addresses of other machines that have the address. Empty if no interface leads to them. */
export async function holdersOf(ip: VirtualIp): Promise<Result<readonly string[], string>> {
  const library = await loadNative()
  if (library.kind === "error") return library
  const native = library.value
  try {
    const on = ip.device === undefined ? interfaceOfNetwork(native, ip) : findInterface(native, ip.device)
    limitRate(ip, on?.index, ip.announceRate)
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
