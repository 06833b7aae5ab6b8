/**
 * Services that may act (I1, I3): a service may act on one node at a time, at an epoch that never
 * falls. No lease file reaches beyond the rights of its node (S1), or beyond the last visit of the
 * token at any member (L3), whatever time daemons do to clocks (Q6).
 */

import { compareActivations } from "../../../../node-agent/core/replicated/activation-epoch.ts"
import type { Ring } from "../../../../node-agent/core/ring/state.ts"
import { serviceUntil } from "../../../../node-agent/core/ticket/votes.ts"
import {
  type Host,
  type LeaseFile,
  trueTime,
  trueTimeOfAdjusted,
} from "../../../../node-agent/simulation/machine.ts"
import type { TakeoverProof } from "../../../../protocol/configuration/cluster.ts"
import { after, type Instant, millis, ringKey, type ServiceName } from "../../../../protocol/units.ts"
import type { Violated } from "./oracle.ts"
import { Resources } from "./resources.ts"

export class LeaseFiles {
  readonly #hosts: ReadonlyMap<number, Host>
  readonly #violated: Violated
  readonly #resources: Resources
  /** By `ring|node`: when the node last handled the ring's token, in true time. */
  readonly #handled: ReadonlyMap<string, number>
  readonly #lastActivation = new Map<ServiceName, { epoch: string; node: number }>()
  /**
   * Activations, as `service|epoch`, that a guest had when it was frozen. Its next view may continue
   * them.
   */
  readonly #handedOn = new Set<string>()
  /**
   * By `node|service|epoch`: the latest right, on the node's own clock, that a lease file rested on, and the
   * ring that gave it. A file that a full disk refused is written later, maybe in the next ring.
   */
  readonly #proved = new Map<string, { readonly right: Instant; readonly ring: Ring | undefined }>()

  constructor(hosts: ReadonlyMap<number, Host>, handled: ReadonlyMap<string, number>, violated: Violated) {
    this.#hosts = hosts
    this.#handled = handled
    this.#violated = violated
    this.#resources = new Resources(violated)
  }

  /** A site continues without the memo after a lost record: epochs may fall (SPEC V12). */
  forgetEpochs(): void {
    this.#lastActivation.clear()
  }

  /**
   * A lease file is about to be written, which the disk may refuse. Quorum and ticket last at least as long
   * as the right that it rests on (S1).
   */
  ordered(host: Host, service: ServiceName, { epoch, right }: Pick<LeaseFile, "epoch" | "right">): void {
    // The file is written again for the same right, also while the next ring forms.
    const activation = `${host.id}|${service}|${epoch}`
    if (right <= (this.#proved.get(activation)?.right ?? 0)) return
    const { node } = host
    const ticket = host.config.services.find((each) => each.name === service)?.ticket
    const state = ticket === undefined ? undefined : node?.tickets.get(ticket)
    const until = node === undefined || state === undefined ? undefined : serviceUntil(node, state)
    // The node may have left the ring in the same step. What is left of its rights may be used (L3).
    if (node?.ring === undefined || (until !== undefined && right <= until))
      this.#proved.set(activation, { right, ring: node?.ring })
  }

  /** A lease file was written. */
  leased(host: Host, service: ServiceName, now: number): void {
    const lease = host.leases.get(service)
    if (lease === undefined || lease.until <= now || lease.isExposed || host.exposedUntil > now) return
    this.#checkLease(host, service, now)
    const { right: proved, ring } = this.#proved.get(`${host.id}|${service}|${lease.epoch}`) ?? {}
    if (proved === undefined || lease.right > proved || lease.until > trueTime(host, lease.right) + 0.001)
      this.#violated(
        now,
        "S1",
        `${service}: node ${host.id} until ${lease.until}, with rights until ${proved}`,
      )
    this.#checkProof(host, service, { until: lease.until, ring }, now)
  }

  /**
   * A time daemon changed the clock of a service. Its lease file still must not outlast the right
   * behind it (SPEC Q6).
   */
  adjusted(host: Host, service: ServiceName, now: number): void {
    const lease = host.leases.get(service)
    if (lease === undefined || lease.until <= now || lease.isExposed || isPassedOver(host, now)) return
    this.#checkAlone(host, service, now)
    const right = trueTime(host, lease.right)
    if (lease.until > right + 0.001)
      this.#violated(
        now,
        "Q6",
        `${service}: node ${host.id} until ${lease.until}, with a right until ${right}`,
      )
  }

  /** A service was started. If only an operator or a reset fences it, it must not run elsewhere. */
  started(host: Host, service: ServiceName, now: number): void {
    this.#resources.started(host, service, now)
    if (host.exposedUntil > now) return
    const lease = host.leases.get(service)
    if (lease !== undefined && lease.until > now) this.#checkLease(host, service, now)
    for (const other of this.#hosts.values()) {
      // Files may differ: the one that the other node had when it last renewed the lease applies.
      const { proof = configuredProof(host, service) } = other.leases.get(service) ?? {}
      if (proof?.kind !== "operator" && proof?.kind !== "watchdog") continue
      if (other !== host && other.exposedUntil <= now && other.running.has(service))
        this.#violated(now, "I1", `${service} runs on node ${host.id} and on node ${other.id}`)
    }
  }

  #checkLease(host: Host, service: ServiceName, now: number): void {
    this.#checkAlone(host, service, now)
    const { epoch } = host.leases.get(service) ?? {}
    if (epoch !== undefined) this.#checkEpoch(host, service, epoch, now)
  }

  #checkAlone(host: Host, service: ServiceName, now: number): void {
    const mine = host.leases.get(service)
    if (mine === undefined) return
    // A service that fences itself has stopped when its margin after the deadline has passed, both on the
    // adjusted clock.
    for (const other of this.#hosts.values()) {
      const theirs = other.leases.get(service)
      if (other === host || theirs === undefined || isPassedOver(other, now)) continue
      // A service on a guest that was frozen uses its remaining lease to the end of the margin.
      if (theirs.isExposed || theirs.until <= other.exposedUntil) continue
      const margin = theirs.proof?.kind === "self-lease" ? theirs.proof.margin : millis(0)
      const gone = other.running.has(service)
        ? trueTimeOfAdjusted(other, after(theirs.end, margin))
        : theirs.until
      if (gone <= now) continue
      const until = Math.min(mine.until, theirs.until).toFixed(2)
      this.#violated(
        now,
        "I1",
        `${service}: node ${host.id} (${mine.epoch}) and node ${other.id} (${theirs.epoch}) until ${until}`,
      )
    }
  }

  /** The whole guest was frozen and cannot know it. */
  wokeUnaware(host: Host): void {
    for (const [service, { epoch }] of host.leases) this.#handedOn.add(`${service}|${epoch}`)
  }

  #checkEpoch(host: Host, service: ServiceName, epoch: string, now: number): void {
    if (this.#handedOn.has(`${service}|${epoch}`)) return
    const last = this.#lastActivation.get(service)
    this.#lastActivation.set(service, { epoch, node: host.id })
    if (last === undefined) return
    const difference = compareActivations(epoch, last.epoch)
    if (difference < 0 || (difference === 0 && last.node !== host.id))
      this.#violated(
        now,
        "I3",
        `${service}: ${epoch} on node ${host.id} after ${last.epoch} on node ${last.node}`,
      )
  }

  /**
   * L2, L3: every member handled the ring's token recently enough that the deadline is within its
   * lease.
   */
  #checkProof(
    { id, node }: Host,
    service: ServiceName,
    { until, ring }: { readonly until: number; readonly ring: Ring | undefined },
    now: number,
  ): void {
    if (node?.ring === undefined || ring === undefined) return
    const { lease, rho } = node.config.timings
    for (const member of ring.members) {
      const handled = this.#handled.get(`${ringKey(ring.id)}|${member}`)
      if (handled !== undefined && until <= handled + lease / (1 - rho) + 0.001) continue
      this.#violated(
        now,
        "L3",
        `${service}: node ${id} until ${until.toFixed(2)}, node ${member} handled at ${handled}`,
      )
    }
  }
}

function configuredProof(host: Host, service: ServiceName): TakeoverProof | undefined {
  return host.config.services.find(({ name }) => name === service)?.proof
}

/** The machine is frozen, or it continued and cannot know that it was frozen. */
const isPassedOver = (host: Host, now: number): boolean =>
  host.suspendedAt !== undefined || host.exposedUntil > now
