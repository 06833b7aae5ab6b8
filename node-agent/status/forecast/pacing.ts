/** The time that `announce_rate` adds to a failover (SPEC G7.6). */
import { virtualIpsOf } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { VirtualIp } from "../../../protocol/configuration/cluster.ts"
import type { ServiceName } from "../../../protocol/units.ts"
import type { Failure } from "./failures.ts"
import { delayed, type SiteSnapshot } from "./impact.ts"

/** Each address needs a probe and an announcement. */
const framesPerAddress = 2
/** Each pause is rounded up by at most this many ms. */
const timerSlack = 2

/** The services that a failure interrupts may all start on one node, and share the queue of an interface. */
export function withPacing(
  { node: { config, kinds } }: SiteSnapshot,
  failures: readonly Failure[],
): readonly Failure[] {
  const ips = new Map(config.services.map((service) => [service.name, virtualIpsOf(service, kinds)]))
  const paced = [...ips.values()].flat().filter(({ announceRate }) => announceRate !== undefined)
  if (paced.length === 0) return failures
  return failures.map((failure) => {
    const starting = (service: ServiceName) =>
      failure.impacts.get(service)?.within_ms ? (ips.get(service) ?? []) : []
    const queued = [...failure.impacts.keys()].flatMap(starting)
    const waitOf = (ip: VirtualIp) => {
      const pause = Math.max(
        0,
        ...beside(ip, paced).map(({ announceRate = 1 }) => 1_000 / announceRate + timerSlack),
      )
      return pause * framesPerAddress * beside(ip, queued).length
    }
    const impacts = [...failure.impacts].map(([service, impact]) => {
      const byDevice = new Map(starting(service).map((ip) => [ip.device, ip]))
      return [service, delayed(impact, Math.max(0, ...[...byDevice.values()].map(waitOf)))] as const
    })
    return { ...failure, impacts: new Map(impacts) }
  })
}

/** The addresses that may be on the same interface. Without `device`, only the node itself knows which. */
function beside({ device }: VirtualIp, all: readonly VirtualIp[]): readonly VirtualIp[] {
  return all.filter((other) => device === undefined || other.device === undefined || other.device === device)
}
