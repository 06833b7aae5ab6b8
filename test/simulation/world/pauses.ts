/**
 * Pauses: a process that is stopped, between two steps or in the middle of one, and a whole machine
 * with its clock, suspended or stopped by its hypervisor.
 */

import { type LongestTimings, longestOf } from "../../../node-agent/core/step/durable.ts"
import type { NodeEffect } from "../../../node-agent/core/step/effects.ts"
import type { NodeEvent } from "../../../node-agent/core/step/events.ts"
import type { Environment } from "../../../node-agent/simulation/environment.ts"
import type { Host } from "../../../node-agent/simulation/machine.ts"
import { millis } from "../../../protocol/units.ts"
import type { Oracle } from "./oracle/oracle.ts"

export class Pauses {
  readonly #around: Environment
  readonly #oracle: Oracle
  readonly #hosts: ReadonlyMap<number, Host>
  readonly #wake: (host: Host) => void

  /** `wake` lets the node of a host do what is due. */
  constructor(
    around: Environment,
    oracle: Oracle,
    hosts: ReadonlyMap<number, Host>,
    wake: (host: Host) => void,
  ) {
    this.#around = around
    this.#oracle = oracle
    this.#hosts = hosts
    this.#wake = wake
  }

  /** Events for a stopped process arrive when it continues, if it is the same process then. */
  hold(host: Host, event: NodeEvent): void {
    const { life } = host
    host.held.push(() => host.life === life && this.#around.tell(host, event))
  }

  /** Stops the process for `duration`. It first finishes what it was about to do when it continues. */
  interrupt(host: Host, duration: number, unfinished: () => void): void {
    host.frozen = true
    host.unfinished = unfinished
    this.#around.at(duration, () => this.thaw(host))
  }

  thaw(host: Host): void {
    if (!host.frozen || host.suspendedAt !== undefined) return
    host.frozen = false
    this.#catchUp(host)
    for (const run of host.held.splice(0)) run()
    this.#wake(host)
  }

  #catchUp(host: Host): void {
    const { unfinished } = host
    host.unfinished = undefined
    unfinished?.()
  }

  suspend(host: Host): void {
    host.frozen = true
    host.suspendedAt = this.#around.now()
  }

  /**
   * The agent learns of the suspend before anything else. Lease files that had not expired are valid
   * again.
   */
  resume(host: Host): void {
    if (host.suspendedAt === undefined) return
    const now = this.#around.now()
    const slept = millis(wakeClock(host, now))
    host.frozen = false
    const { exposedUntil } = host
    // A process that was stopped before a write finishes the write first. The very next step closes
    // what it opened.
    host.exposedUntil = Number.POSITIVE_INFINITY
    this.#catchUp(host)
    // Without an agent, or with one that is stopped before it can close them, lease files stay open for
    // what was left of the ring lease.
    const open = host.node === undefined || host.stall > 0
    host.exposedUntil = open
      ? Math.max(exposedUntil, now + exposure(host, [...this.#hosts.values()]))
      : exposedUntil
    exposeInherited(host, now)
    this.#around.tell(host, { kind: "suspended", slept })
    for (const service of host.leases.keys()) this.#oracle.leaseFiles.leased(host, service, now)
    host.frozen = true
    this.thaw(host)
  }

  /** Nothing in the guest can tell that it was frozen. */
  resumeUnaware(host: Host): void {
    if (host.suspendedAt === undefined) return
    const now = this.#around.now()
    wakeClock(host, now)
    this.#oracle.leaseFiles.wokeUnaware(host)
    exposeSite(host, [...this.#hosts.values()], now)
    this.thaw(host)
  }
}

/**
 * The clock continues from where it stood. So lease files, which name a reading of the clock, end later
 * in true time.
 */
function wakeClock(host: Host, now: number): number {
  const slept = now - (host.suspendedAt ?? now)
  host.suspendedAt = undefined
  host.offset -= slept * host.rate
  for (const [service, lease] of host.leases)
    host.leases.set(service, { ...lease, from: now, until: lease.until + slept })
  return slept
}

/**
 * An agent cannot take back a deadline that a service has read from its predecessor. So only that service is
 * excused, and only if at most one ring lease is left.
 */
function exposeInherited(host: Host, now: number): void {
  const latest = now + longestOf(timingsOf(host)).lease / (1 - host.config.timings.rho)
  for (const [service, lease] of host.leases)
    if (lease.life !== host.life && lease.until <= latest)
      host.leases.set(service, { ...lease, isExposed: true })
}

/**
 * How long a guest that was frozen may act on old rights: L if the majority of its own site is all
 * that it needs, else what is left of the longest lease. It reports those leases to its next membership.
 */
function exposure({ node, config }: Host, hosts: readonly Host[]): number {
  // A node with another file may have asked for longer ones.
  const { lease, voiceTtl = 0, mandateTtl } = longestOf(hosts.flatMap(timingsOf))
  // Without an agent there is only the lease file and no report to a next membership.
  const alone =
    node === undefined || (config.sites.length === 1 && node.view?.standing.kind === "majority-alone")
  return (alone ? lease : Math.max(lease, voiceTtl, mandateTtl)) / (1 - config.timings.rho)
}

const timingsOf = ({ config, node }: Host): readonly LongestTimings[] =>
  node === undefined ? [config.timings] : [config.timings, node.configuration.longest]

/** The guest reports its remaining leases to the nodes of its site in its next membership. */
function exposeSite(host: Host, hosts: readonly Host[], now: number): void {
  const until = now + exposure(host, hosts)
  for (const other of hosts)
    if (other.site === host.site) other.exposedUntil = Math.max(until, other.exposedUntil)
}

/**
 * What a process that is stopped within a step has done, and what not: nothing, or everything except
 * the orders for the gate.
 */
export function parted(effects: readonly NodeEffect[], isNothingDone: boolean) {
  const isLate = ({ kind }: NodeEffect) => isNothingDone || kind === "write-lease" || kind === "exit"
  return [effects.filter((effect) => !isLate(effect)), effects.filter(isLate)] as const
}
