/** Checks a DNS name from this machine, for `doctor` and `config check --resources`. Changes nothing. */
import { BlockList, isIPv6 } from "node:net"
import { networkInterfaces } from "node:os"
import { isSameData } from "../../../protocol/canonical.ts"
import type { CloneConfig, ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { ask } from "../../host/programs/query.ts"
import type { DriverContext } from "../context.ts"
import { failureOf, type MachineCheck } from "../resource.ts"
import { Cloudflare } from "./cloudflare.ts"
import type { DnsResource } from "./description.ts"
import { objection } from "./marker.ts"
import { NameServer } from "./name-server.ts"
import { askSecondaries, silentText, staleText } from "./secondaries.ts"
import { recordsText, type Zone } from "./zone.ts"

export function zoneOf(config: DnsResource, context: Pick<DriverContext, "ask" | "run">): Zone {
  const { server, zone } = config
  if (server === undefined || zone === undefined) return new Cloudflare(config)
  return new NameServer({ ...config, server, zone }, context)
}

/** In seconds. Signatures fail at 300. */
const clockOffsetMax = 120

export async function checkName(
  config: DnsResource,
  service: CloneConfig,
  cluster: ClusterConfig,
): Promise<MachineCheck> {
  const zone = zoneOf(config, { ask, run: () => Promise.reject(new Error("a check changes nothing")) })
  const problem = zone.localProblem()
  if (problem !== undefined) return { problems: [problem], warnings: [] }
  const owner = { cluster: cluster.name, service: service.name }
  const warnings: string[] = []
  const failure = await zone.read().then(({ markers, addresses, probe }) => {
    if (markers.length === 0 && addresses.length > 0)
      warnings.push(`${config.record} already has ${recordsText(addresses)}, which the service will replace`)
    return objection(config.record, markers, owner) ?? failureOf(probe())
  }, reasonOf)
  zone.close?.()
  if (failure !== undefined) warnings.push(`clients would not follow: ${failure}`)
  if (!(zone instanceof NameServer)) return { problems: [], warnings }
  const { host } = zone.config.server
  const { nodes } = cluster.services.find(({ name }) => name === service.name) ?? service
  const sites = new Set(cluster.nodes.filter(({ id }) => nodes.includes(id)).map(({ site }) => site))
  const subnet = sites.size > 1 ? ownSubnetOf(host) : undefined
  if (subnet !== undefined)
    warnings.push(
      `name server ${host} is in the subnet of this machine (${subnet}); if it is lost with this site, no other site can change ${config.record}`,
    )
  // A failed query has been reported above.
  const more = await serverWarnings(zone).catch((cause) => (failure === undefined ? [reasonOf(cause)] : []))
  return { problems: [], warnings: [...warnings, ...more] }
}

function ownSubnetOf(host: string): string | undefined {
  const family = isIPv6(host) ? "ipv6" : "ipv4"
  const own = Object.values(networkInterfaces()).flatMap((each) => each ?? [])
  const found = own.find(({ address, cidr }) => {
    if (cidr === null || isIPv6(address) !== isIPv6(host)) return false
    const subnet = new BlockList()
    subnet.addSubnet(address, Number(cidr.split("/")[1]), family)
    return subnet.check(host, family)
  })
  return found?.cidr ?? undefined
}

async function serverWarnings(primary: NameServer): Promise<readonly string[]> {
  const { zone, record, server } = primary.config
  const responses = await primary.lookUp([[zone, "NS"]])
  const offset = Math.round(Math.abs((responses[0]?.signature?.time ?? 0) - wallNow() / 1_000))
  const clock = `the clocks of this machine and name server ${server.host} differ by ${offset} s; updates fail at 300 s`
  const { original, secondaries } = await askSecondaries(primary, { ask })
  const differences = secondaries.flatMap(({ name, copies }) => {
    if (copies.length === 0) return silentText(name, record)
    const stale = copies.find((copy) => !isSameData(copy, original))
    return stale === undefined ? [] : staleText(name, record, stale, original)
  })
  return [...(offset > clockOffsetMax ? [clock] : []), ...differences]
}
