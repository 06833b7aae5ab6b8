/** Asks the servers from which resolvers get a name, to compare them with the primary (SPEC DN6). */
import { lookup } from "node:dns/promises"
import { formatUdpAddress } from "../../../protocol/configuration/address.ts"
import type { UdpAddress } from "../../../protocol/configuration/cluster.ts"
import { millis } from "../../../protocol/units.ts"
import type { DriverContext } from "../context.ts"
import { markerName } from "./description.ts"
import {
  addressesIn,
  addressLookups,
  digLine,
  type Lookup,
  parseResponses,
  type Response,
  recordsOf,
} from "./dig.ts"
import { parseMarker } from "./marker.ts"
import type { NameServer } from "./name-server.ts"

/** What one server has for the name. Both are sorted lists, for comparisons and messages. */
interface Copy {
  readonly addresses: string
  readonly markers: string
}

interface Secondary {
  readonly name: string
  /** One for each of its addresses that gave an authoritative answer. */
  readonly copies: readonly Copy[]
}

/** Resolvers do not wait longer for an answer either. */
const answerTimeout = millis(3_000)

export async function askSecondaries(
  primary: NameServer,
  { ask }: Pick<DriverContext, "ask">,
  signal?: AbortSignal,
): Promise<{ readonly original: Copy; readonly secondaries: readonly Secondary[] }> {
  const { zone, record, secondaries: listed } = primary.config
  const lookups: readonly Lookup[] = [[markerName(record), "TXT"], ...addressLookups(record)]
  const responses = await primary.lookUp([[zone, "NS"], ...lookups], signal)
  // Without the key, as a resolver asks.
  const copiesAt = async (server: UdpAddress): Promise<readonly Copy[]> => {
    const program = digLine(server, lookups, answerTimeout)
    const timeLimit = millis(lookups.length * answerTimeout)
    const answer = await ask({
      verb: "monitor",
      program,
      environment: { IDN_DISABLE: "1" },
      timeLimit,
      signal,
    }).catch(() => undefined)
    const trusted = parseResponses(answer?.stdout ?? "").filter(({ isAuthoritative }) => isAuthoritative)
    return trusted.length === lookups.length ? [copyIn(trusted, record)] : []
  }
  const known =
    listed?.map((server) => ({ name: formatUdpAddress(server), servers: [server] })) ??
    (await serversIn(responses, primary, signal))
  const secondaries = known.map(async ({ name, servers }) => ({
    name,
    copies: (await Promise.all(servers.map(copiesAt))).flat(),
  }))
  return { original: copyIn(responses, record), secondaries: await Promise.all(secondaries) }
}

/** The servers in the zone's NS records, except the primary. */
async function serversIn(responses: readonly Response[], primary: NameServer, signal?: AbortSignal) {
  const { zone, server } = primary.config
  const names = recordsOf(responses, [zone, "NS"]).flatMap(
    ({ data }) => /^(\w[\w.-]*)\.$/.exec(data.toLowerCase())?.[1] ?? [],
  )
  const hostsOf = async (name: string): Promise<readonly { readonly address: string }[]> =>
    `.${name}`.endsWith(`.${zone}`)
      ? addressesIn(await primary.lookUp(addressLookups(name), signal), name)
      : await lookup(name, { all: true })
  const all = names.sort().map(async (name) => {
    const hosts = await hostsOf(name).catch(() => [])
    return { name, servers: hosts.map(({ address }) => ({ host: address, port: 53 })) }
  })
  return (await Promise.all(all)).filter(({ servers }) => servers.every(({ host }) => host !== server.host))
}

function copyIn(responses: readonly Response[], record: string): Copy {
  const addresses = addressesIn(responses, record).map(({ address }) => address)
  const texts = recordsOf(responses, [markerName(record), "TXT"]).map(({ data }) => data)
  return { addresses: addressList(addresses), markers: texts.filter(parseMarker).sort().join() }
}

export function addressList(addresses: readonly string[]): string {
  return addresses.toSorted().join(", ") || "no address"
}

export function staleText(server: string, record: string, copy: Copy, original: Copy): string {
  const finding =
    copy.addresses === original.addresses
      ? `has missed the last update of ${record}`
      : `has ${copy.addresses} for ${record}, but the primary has ${original.addresses}`
  return `secondary server ${server} ${finding}; check NOTIFY and zone transfers`
}

export function silentText(server: string, record: string): string {
  return `secondary server ${server} gives no answer for ${record}, so it cannot be compared with the primary`
}
