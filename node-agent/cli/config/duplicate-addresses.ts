/**
 * Probes for new virtual IPs before a change stops anything. The agent would find the duplicate only when it
 * starts the address (SPEC G7.1). Addresses that this node cannot have are left to that check.
 */

import { zoned } from "../../../protocol/configuration/address.ts"
import { virtualIpsAt } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { hasAddress } from "../../host/kernel/machine-addresses.ts"
import { holdersOf } from "../../resources/ip/check.ts"
import { kinds } from "../../resources/kinds.ts"

export interface Probed {
  /** A sentence for each address that another machine has. */
  readonly duplicates: readonly string[]
  /** A sentence for each probe that could not be sent. */
  readonly unchecked: readonly string[]
}

export async function probeNewAddresses(
  active: ClusterConfig,
  next: ClusterConfig,
  node: string,
): Promise<Probed> {
  const [duplicates, unchecked]: [string[], string[]] = [[], []]
  const self = active.nodes.find(({ name }) => name === node)
  if (self === undefined) return { duplicates, unchecked }
  // The command may run in another network namespace than the agent.
  const isElsewhere = self.links.length > 0 && !self.links.some(({ host }) => hasAddress(host))
  const known = new Set(virtualIpsAt(active, self.site, kinds).map(zoned))
  const own = { ...next, nodes: next.nodes.filter(({ id }) => id === self.id) }
  const added = virtualIpsAt(own, self.site, kinds).filter((ip) => !known.has(zoned(ip)))
  const probes = (isElsewhere ? [] : added).map(async (ip) => [zoned(ip), await holdersOf(ip)] as const)
  for (const [address, holders] of await Promise.all(probes)) {
    if (holders.kind === "error")
      unchecked.push(`could not check whether another machine has ${address}: ${holders.error}`)
    else if (holders.value.length > 0)
      duplicates.push(`another machine has ${address} (hardware address ${holders.value.join(", ")})`)
  }
  return { duplicates, unchecked }
}
