/**
 * I1 for resources (SPEC LC27): two services never act for one address or disk, whatever their versions. It does not
 * use the kinds' own answers. A disk is the argument of `diskProgram`.
 */
import { type Host, trueTimeOfAdjusted } from "../../../../node-agent/simulation/machine.ts"
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { viewOf } from "../../../../protocol/configuration/scope.ts"
import { after, type ServiceName } from "../../../../protocol/units.ts"
import type { Violated } from "./oracle.ts"

export const diskProgram = "/usr/bin/mount"

export class Resources {
  /** By `node|service`: the definition under which the node last started the service. */
  readonly #started = new Map<string, { readonly host: Host; readonly service: ServiceConfig }>()
  readonly #violated: Violated

  constructor(violated: Violated) {
    this.#violated = violated
  }

  started(host: Host, name: ServiceName, now: number): void {
    const service = viewOf(host.config, host.id).services.find((each) => each.name === name)
    if (service === undefined) return
    this.#started.set(`${host.id}|${name}`, { host, service })
    if (host.exposedUntil > now) return
    const own = namesIn(service)
    for (const other of this.#started.values()) {
      const shared = namesIn(other.service).find((each) => own.includes(each))
      if (shared === undefined || other.service.name === name || !mayAct(other.host, other.service, now))
        continue
      const holders = `${name} on node ${host.id} and ${other.service.name} on node ${other.host.id}`
      this.#violated(now, "I1", `${shared} is held by ${holders}`)
    }
  }
}

function namesIn({ resources }: ServiceConfig): readonly string[] {
  return resources.flatMap((each) => {
    if ("address" in each && typeof each.address === "string") return each.address
    return "start" in each && Array.isArray(each.start) && each.start[0] === diskProgram ? each.start[1] : []
  })
}

function mayAct(host: Host, { name, proof }: ServiceConfig, now: number): boolean {
  if (!host.running.has(name) || host.suspendedAt !== undefined || host.exposedUntil > now) return false
  if (proof.kind === "operator" || proof.kind === "watchdog") return true
  const lease = host.leases.get(name)
  if (lease === undefined || lease.isExposed || lease.until <= host.exposedUntil) return false
  return (
    (proof.kind === "gate" ? lease.until : trueTimeOfAdjusted(host, after(lease.end, proof.margin))) > now
  )
}
