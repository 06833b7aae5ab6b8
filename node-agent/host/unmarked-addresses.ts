/**
 * Handles virtual IPs that an agent older than 0.3.0 left on the machine (SPEC G8.5). They have no mark, so
 * they would be treated as the machine's own and pass the gate while another node runs the service.
 *
 * The agent removes them at startup, before it replaces the two places that list them: the old agent's gate
 * and its activation files. Neither is valid after a reboot.
 */

import { isLinkLocal } from "../../protocol/configuration/address.ts"
import { isAddressOf, virtualIpsOf } from "../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import type { NodeId } from "../../protocol/units.ts"
import { kinds } from "../resources/kinds.ts"
import { isUnmarkedActivation } from "./control/services/activation-file.ts"
import { findTables } from "./kernel/gate/tables.ts"
import { dropWaiting, holdersOf, removeAddress } from "./kernel/interface.ts"
import type { Native } from "./kernel/native.ts"

export interface UnmarkedOptions {
  readonly config: ClusterConfig
  readonly self: NodeId
  readonly runtimeDirectory: string
}

/** Throws `NativeFailure`. */
export function removeUnmarkedAddresses(native: Native, options: UnmarkedOptions): void {
  const { config, self, runtimeDirectory } = options
  const tables = findTables(native)
  if (typeof tables !== "string" && tables.isOwned) return
  const gate = typeof tables === "string" ? [] : tables.unmarked
  const started = config.services.filter(({ name }) => isUnmarkedActivation(runtimeDirectory, name))
  const named = new Set([
    ...gate,
    ...started.flatMap((service) => virtualIpsOf(service, kinds)).map(({ address }) => address),
  ])
  const node = config.nodes.filter(({ id }) => id === self)
  const ips = config.services.flatMap((service) => virtualIpsOf(service, kinds))
  for (const address of named) {
    if (isAddressOf(node, address) || isLinkLocal(address)) continue
    for (const { on, prefix, origin } of holdersOf(native, address)) {
      const isPlaced = ips.some(
        (ip) => ip.address === address && ip.device === on.name && ip.prefix === prefix,
      )
      if (origin !== "plain" || (on.isLoopback && !isPlaced)) continue
      removeAddress(native, on, { address, prefix })
      dropWaiting(native, on, address)
    }
  }
}
