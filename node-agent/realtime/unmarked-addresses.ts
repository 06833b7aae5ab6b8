/**
 * Handles virtual IPs that the last agent left on the machine, and that have no mark. Another program may
 * have overwritten it (SPEC G8.4), and agents older than 0.3.0 set none (SPEC G8.5).
 *
 * This happens at startup, before the agent replaces the last one's gate and activation files. Neither is
 * valid after a reboot.
 */

import { isLinkLocal } from "../../protocol/configuration/address.ts"
import { isAddressOf, virtualIpsOf } from "../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { type NodeId, serviceName } from "../../protocol/units.ts"
import { isUnmarkedActivation, readActivation } from "../control/services/activation-file.ts"
import type { RecordedAddress } from "../host/files/address-record.ts"
import { dropWaiting, removeAddress, restoreMark } from "../host/kernel/address-changes.ts"
import { findTables } from "../host/kernel/gate/tables.ts"
import { holdersOf, unmarkedHoldersOf } from "../host/kernel/interface.ts"
import type { Native } from "../host/kernel/native.ts"
import { kinds } from "../resources/kinds.ts"

export interface UnmarkedOptions {
  readonly config: ClusterConfig
  readonly self: NodeId
  readonly runtimeDirectory: string
}

/** Returns the addresses that the last agent's gate has closed as the cluster's. Throws `NativeFailure`. */
export function recoverAddresses(
  native: Native,
  options: UnmarkedOptions,
  record: readonly RecordedAddress[],
): readonly string[] {
  const tables = findTables(native)
  if (typeof tables !== "string" && tables.isOwned) return []
  const { addresses = [], unmarked = [] } = typeof tables === "string" ? {} : tables
  removeThoseOfOldReleases(native, options, unmarked)
  restoreMarks(native, options, record)
  return addresses.filter((address) => !unmarked.includes(address))
}

/** The address is then stopped like any other, even if its service is no longer configured (SPEC G10). */
function restoreMarks(native: Native, options: UnmarkedOptions, record: readonly RecordedAddress[]): void {
  const node = options.config.nodes.filter(({ id }) => id === options.self)
  for (const ip of record) {
    if (ip.of === "machine" || isAddressOf(node, ip.address)) continue
    if (readActivation(options.runtimeDirectory, serviceName(ip.service)) === undefined) continue
    for (const holder of unmarkedHoldersOf(native, ip)) restoreMark(native, holder, ip.address)
  }
}

function removeThoseOfOldReleases(native: Native, options: UnmarkedOptions, gate: readonly string[]): void {
  const { config, self, runtimeDirectory } = options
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
