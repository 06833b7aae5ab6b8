/** Checks that this machine has what a virtual IP needs: nftables for the gate, and the interface. */

import { findInterface, interfaceOfNetwork } from "../../host/kernel/interface.ts"
import { loadNative } from "../../host/kernel/native.ts"
import { canRun } from "../interpreter.ts"
import type { IpResource } from "./description.ts"

const nft = "/usr/sbin/nft"

export async function ipProblems({ device, address, prefix }: IpResource): Promise<readonly string[]> {
  const gate = canRun(nft)
    ? []
    : [`${nft} cannot be run, so there is no gate on this machine; install nftables`]
  const library = await loadNative()
  if (library.kind === "error") return gate
  const isUnnamed = device === undefined
  const on = isUnnamed
    ? interfaceOfNetwork(library.value, { address, prefix })
    : findInterface(library.value, device)
  if (on !== undefined) return gate
  const problem = isUnnamed
    ? `no interface has an address in the network of ${address}/${prefix}`
    : `this machine has no interface ${device}`
  return [...gate, problem]
}
