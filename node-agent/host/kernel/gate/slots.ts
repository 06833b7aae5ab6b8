/**
 * The slots of the services, and the commands that open and close them (SPEC G2).
 *
 * Services that are renewed together have the same deadline, so they share one slot, and the number of
 * commands does not grow with the services. A service whose deadline differs uses its own slot. It stops
 * sharing before the shared slot is renewed, so the renewal of another service never keeps it open.
 */
import type { AdjustedInstant, ServiceName } from "../../../../protocol/units.ts"
import { detachCommand, leaseCommand, type Renewal, shareCommands } from "./lease-rules.ts"
import { sharedSlot, testSlot } from "./rules.ts"

interface SlotsOptions {
  /** Reads the clocks, so call it just before sending. */
  readonly renewalOf: (slot: number, deadline: AdjustedInstant) => Renewal | undefined
  readonly send: (to: { readonly hasArp: boolean }, command: Uint8Array) => void
}

interface Slot {
  readonly number: number
  hasArp: boolean
  /** The last renewal, unless it has been revoked. */
  sent: { readonly renewal: Renewal; readonly deadline: AdjustedInstant } | undefined
}

interface ServiceSlot extends Slot {
  /** Until when the service should be open. `undefined` if it is closed. */
  deadline: AdjustedInstant | undefined
}

export class Slots {
  readonly #options: SlotsOptions
  readonly #slots = new Map<ServiceName, ServiceSlot>()
  readonly #shared: Slot = { number: sharedSlot, hasArp: false, sent: undefined }
  /** The services that the shared slot opens. */
  readonly #sharing = new Set<ServiceSlot>()

  constructor(options: SlotsOptions) {
    this.#options = options
  }

  /** Returns the number of the service's slot. A new service gets the lowest free one. */
  assign(service: ServiceName, { hasArp }: Pick<Slot, "hasArp">): number {
    const slot = this.#slots.get(service) ?? this.#freeSlot()
    slot.hasArp ||= hasArp
    this.#shared.hasArp ||= hasArp
    this.#slots.set(service, slot)
    return slot.number
  }

  #freeSlot(): ServiceSlot {
    const used = new Set([...this.#slots.values()].map(({ number }) => number))
    let number = testSlot + 1
    while (used.has(number)) number += 1
    return { number, hasArp: false, sent: undefined, deadline: undefined }
  }

  /** Closes and frees the slots of all other services. */
  keepOnly(services: Pick<ReadonlySet<ServiceName>, "has">): void {
    for (const service of this.#slots.keys()) {
      if (services.has(service)) continue
      this.revoke(service)
      this.#slots.delete(service)
    }
  }

  revoke(service: ServiceName): void {
    const slot = this.#slots.get(service)
    if (slot === undefined) return
    slot.deadline = undefined
    this.#detach(slot)
    this.#revoke(slot)
  }

  /** Opens each of these services until its deadline. Other services keep their deadlines. */
  renew(deadlines: ReadonlyMap<ServiceName, AdjustedInstant>): void {
    const renewed: ServiceSlot[] = []
    let latest: AdjustedInstant | undefined
    for (const [service, deadline] of deadlines) {
      const slot = this.#slots.get(service)
      if (slot === undefined) continue
      slot.deadline = deadline
      renewed.push(slot)
      if (latest === undefined || deadline > latest) latest = deadline
    }
    if (latest === undefined) return
    const together = this.#ableToShare(latest)
    if (together.size === 0) {
      for (const slot of renewed) this.#renewAlone(slot)
      return
    }
    for (const slot of new Set([...renewed, ...this.#sharing]))
      if (!together.has(slot)) this.#renewAlone(slot)
    this.#renewTogether(together, latest)
  }

  /** Empty if sharing saves nothing. No slot that opens these services may outlast the deadline. */
  #ableToShare(deadline: AdjustedInstant): ReadonlySet<ServiceSlot> {
    const able = new Set<ServiceSlot>()
    if (outlasts(this.#shared, deadline)) return able
    for (const slot of this.#slots.values())
      if (slot.deadline === deadline && !outlasts(slot, deadline)) able.add(slot)
    if (able.size === 1) able.clear()
    return able
  }

  /** The service's own slot opens before it stops sharing, so no packet is lost in between. */
  #renewAlone(slot: ServiceSlot): void {
    if (slot.deadline !== undefined) this.#renew(slot, slot.deadline)
    this.#detach(slot)
  }

  #renewTogether(slots: ReadonlySet<ServiceSlot>, deadline: AdjustedInstant): void {
    this.#renew(this.#shared, deadline)
    for (const slot of slots) this.#sharing.add(slot)
    for (const command of shareCommands([...slots].map(({ number }) => number)))
      this.#options.send(this.#shared, command)
  }

  #detach(slot: ServiceSlot): void {
    if (!this.#sharing.delete(slot)) return
    this.#options.send(this.#shared, detachCommand(slot.number))
    if (this.#sharing.size === 0) this.#revoke(this.#shared)
  }

  #renew(slot: Slot, deadline: AdjustedInstant): void {
    const renewal = this.#options.renewalOf(slot.number, deadline)
    if (renewal !== undefined) {
      this.#options.send(slot, leaseCommand("renew", renewal))
      slot.sent = { renewal, deadline }
    } else if (outlasts(slot, deadline)) this.#revoke(slot)
  }

  #revoke(slot: Slot): void {
    if (slot.sent === undefined) return
    this.#options.send(slot, leaseCommand("revoke", slot.sent.renewal))
    slot.sent = undefined
  }
}

function outlasts({ sent }: Slot, deadline: AdjustedInstant): boolean {
  return sent !== undefined && sent.deadline > deadline
}
