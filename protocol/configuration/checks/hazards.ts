/**
 * Dangers in a configuration that an earlier release accepted (SPEC C20). An error would keep the agent from
 * starting after an upgrade. So a hazard is a warning while the cluster already has it, and what it would
 * damage is disabled. A command that would introduce one is refused.
 *
 * To add a rule, write a function from the configuration to its hazards and list it in `rules`. The rules run
 * in the real-time process, once for each configuration.
 */

import type { ClusterConfig, FenceDevice } from "../cluster.ts"
import type { Kinds } from "../kind.ts"
import { dhcpServerHazards } from "./dhcp-servers.ts"
import { guestHazards } from "./guests.ts"
import { reservedAddressHazards } from "./reserved-addresses.ts"
import { gateTimingHazards } from "./timings.ts"
import { unfencingHazards } from "./unfencing.ts"

export interface Hazard {
  /**
   * Says where the hazard is, what is wrong and what to do. Two configurations have the same hazard if this
   * text is the same, so it names the values that cause the hazard and no others.
   */
  readonly message: string
  /** Omitted if the hazard is only a warning. */
  readonly disables?: Disabled
}

export interface Disabled {
  /** "service" includes clones. */
  readonly kind: "service" | "fence device"
  readonly name: string
  /** For the status, which shows 80 characters. */
  readonly reason: string
}

/** The rules that can disable a fence device. */
const fenceRules = [unfencingHazards]

const rules: readonly ((config: ClusterConfig, kinds: Kinds) => readonly Hazard[])[] = [
  reservedAddressHazards,
  ...fenceRules,
  gateTimingHazards,
  dhcpServerHazards,
  guestHazards,
]

const known = new WeakMap<ClusterConfig, readonly Hazard[]>()

function hazardsOf(config: ClusterConfig, kinds: Kinds): readonly Hazard[] {
  const hazards = known.get(config) ?? rules.flatMap((rule) => rule(config, kinds))
  known.set(config, hazards)
  return hazards
}

/** One line for each hazard, for `config check` and the log of a starting agent. */
export function hazardWarnings(config: ClusterConfig, kinds: Kinds): readonly string[] {
  return hazardsOf(config, kinds).map(({ message, disables }) =>
    disables === undefined ? message : `${message}. Until then the ${disables.kind} is disabled`,
  )
}

/** One line for each hazard that `to` introduces. `from` is undefined for a new cluster. */
export function hazardRefusals(
  from: ClusterConfig | undefined,
  to: ClusterConfig,
  kinds: Kinds,
): readonly string[] {
  const before = new Set((from === undefined ? [] : hazardsOf(from, kinds)).map(({ message }) => message))
  return hazardsOf(to, kinds).flatMap(({ message }) => (before.has(message) ? [] : [`${message} [C20]`]))
}

/** Undefined if no hazard disables the service or clone. */
export function whyDisabled(config: ClusterConfig, kinds: Kinds, service: string): string | undefined {
  return reasonIn(hazardsOf(config, kinds), "service", service)
}

export function enabledFences(config: ClusterConfig): readonly FenceDevice[] {
  const hazards = fenceRules.flatMap((rule) => rule(config))
  return (config.fences ?? []).filter(({ name }) => reasonIn(hazards, "fence device", name) === undefined)
}

function reasonIn(hazards: readonly Hazard[], kind: Disabled["kind"], name: string): string | undefined {
  return hazards.find(({ disables }) => disables?.kind === kind && disables.name === name)?.disables?.reason
}
