/**
 * Points a DNS name at the owner (SPEC DN). The name is never deleted, because resolvers would cache its
 * absence.
 */
import { isLinkLocal } from "../../../protocol/configuration/address.ts"
import { gatedOf } from "../../../protocol/configuration/kind.ts"
import { kinds } from "../kinds.ts"
import type { Attempt, Pointer, PointerContext } from "../pointer.ts"
import type { PointerDriver } from "../resource.ts"
import { checkName, zoneOf } from "./check.ts"
import type { DnsResource } from "./description.ts"
import { type Marker, markerName, markerText, objection } from "./marker.ts"
import type { Zone } from "./zone.ts"

export const dnsDriver: PointerDriver<DnsResource> = {
  pointer: (config, context) => new DnsName(config, context),
  checkMachine: checkName,
}

/** Each lost race means that another write succeeded, and few can be under way. */
const roundsMax = 4

class DnsName implements Pointer {
  readonly #config: DnsResource
  readonly #owner: Omit<Marker, "epoch">
  readonly #addresses: readonly string[]
  readonly #zone: Zone

  constructor(config: DnsResource, context: PointerContext) {
    const virtualIps = gatedOf(context, kinds).flatMap((each) => ("virtualIp" in each ? each.virtualIp : []))
    this.#config = config
    this.#owner = { cluster: context.cluster, service: context.service }
    const routable = virtualIps.map(({ address }) => address).filter((address) => !isLinkLocal(address))
    this.#addresses = [...new Set(config.addresses ?? routable)].sort()
    this.#zone = zoneOf(config, context)
  }

  /** Writes even if the addresses are right, so that a delayed update of an earlier activation fails. */
  async set(attempt: Attempt): Promise<void> {
    const { record, ttl } = this.#config
    const marker = { ...this.#owner, epoch: attempt.right.epoch }
    refuseIf(this.precheck())
    for (let round = 0; round < roundsMax; round += 1) {
      const reading = await this.#zone.read(attempt.signal)
      refuseIf(objection(record, reading.markers, marker))
      if ((await reading.replace({ marker, addresses: this.#addresses, ttl }, attempt)) === "replaced") return
    }
    throw new Error(`${markerName(record)} changed between reading and writing, ${roundsMax} times in a row`)
  }

  async check({ right, signal }: Attempt): Promise<void> {
    const { record, ttl } = this.#config
    const { markers, addresses } = await this.#zone.read(signal)
    const found = addresses.map(({ address }) => address).sort()
    if (found.join() !== this.#addresses.join())
      throw new Error(
        `${record} has ${found.join(", ") || "no address"} instead of ${this.#addresses.join(", ")}`,
      )
    if (markers.map(markerText).join() !== markerText({ ...this.#owner, epoch: right.epoch }))
      throw new Error(`${markerName(record)} does not name this activation`)
    if (addresses.some((each) => (each.ttl ?? ttl) !== ttl))
      throw new Error(`the TTL of ${record} is not ${ttl} s`)
  }

  async probe(signal: AbortSignal): Promise<void> {
    refuseIf(this.precheck())
    const { markers, probe } = await this.#zone.read(signal)
    refuseIf(objection(this.#config.record, markers, this.#owner))
    await probe(signal)
  }

  precheck(): string | undefined {
    if (this.#addresses.length > 0) return this.#zone.localProblem()
    return `the service has no virtual IP on this node to give to ${this.#config.record}; set addresses`
  }

  close(): void {
    this.#zone.close?.()
  }
}

function refuseIf(problem: string | undefined): void {
  if (problem !== undefined) throw new Error(problem)
}
