/**
 * Disks that refuse writes of lease files for a while, and how the agents notice it (SPEC H20): when a service has lost
 * the right in its file, or at the next write that tries the file of a stopped service.
 */

import type { Environment } from "../../../node-agent/simulation/environment.ts"
import type { Host } from "../../../node-agent/simulation/machine.ts"
import type { ServiceName } from "../../../protocol/units.ts"

/** As in the agent: time between two checks, between two trials, and without a failure before all is well. */
const checkInterval = 1_000
const trialInterval = 10_000
const recoveryTime = 5_000

interface Disk {
  isFull: boolean
  /** When it became full, or when it accepted writes again. */
  since: number
  /** Whether the agent knows that it cannot write. */
  isKnown: boolean
}

export class LeaseDisks {
  readonly #disks = new Map<Host, Disk>()
  readonly #around: Environment

  constructor(around: Environment) {
    this.#around = around
  }

  set(host: Host, isFull: boolean): void {
    const before = this.#disks.get(host)
    if ((before?.isFull ?? false) === isFull) return
    this.#disks.set(host, { isFull, since: this.#around.now(), isKnown: before?.isKnown ?? false })
    if (before === undefined) this.#check(host)
  }

  /** Whether the lease file of the service is written. Only a service that fences itself obeys its file. */
  takes(host: Host, service: ServiceName): boolean {
    return !this.#isFull(host) || !this.#selfLeased(host).includes(service)
  }

  /** A new agent knows nothing of the disk. */
  started(host: Host): void {
    const disk = this.#disks.get(host)
    if (disk === undefined) return
    disk.isKnown = false
    this.#check(host)
  }

  #check(host: Host): void {
    const disk = this.#disks.get(host)
    if (disk === undefined) return
    const passed = this.#around.now() - disk.since
    const { isFull, isKnown } = disk
    if (isFull && !isKnown && (this.#hasPaused(host) || passed >= trialInterval))
      this.#tell(host, "no space left")
    if (!isFull && isKnown && passed >= recoveryTime) this.#tell(host, undefined)
    if (!disk.isFull && !disk.isKnown) this.#disks.delete(host)
    else this.#around.after(host, checkInterval, () => this.#check(host))
  }

  #tell(host: Host, unwritten: string | undefined): void {
    const disk = this.#disks.get(host)
    if (disk !== undefined) disk.isKnown = unwritten !== undefined
    this.#around.tell(host, { kind: "lease-files-changed", unwritten })
  }

  #isFull(host: Host): boolean {
    return this.#disks.get(host)?.isFull ?? false
  }

  /** A service has the right, and its file does not say so. */
  #hasPaused(host: Host): boolean {
    const now = this.#around.now()
    return this.#selfLeased(host).some((service) => {
      const right = host.node?.activations.get(service)?.right
      return right !== undefined && (host.leases.get(service)?.until ?? 0) <= now
    })
  }

  #selfLeased(host: Host): readonly ServiceName[] {
    return host.config.services.filter(({ proof }) => proof.kind === "self-lease").map(({ name }) => name)
  }
}
