/** A DNS name that the owner points at its addresses. It is always a pointer (SPEC PT). */
import { isGroup, isWildcard, parseAddress } from "../../../protocol/configuration/address.ts"
import type { NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { isTable } from "../../../protocol/configuration/errors.ts"
import { type ConfigOf, describeKind } from "../../../protocol/configuration/kind.ts"
import { addressesOf } from "../../../protocol/configuration/node-addresses.ts"
import {
  has,
  list,
  optional,
  refuse,
  required,
  single,
  type Table,
  type Value,
  withDerivedDefault,
} from "../../../protocol/configuration/schema.ts"
import {
  address,
  integer,
  pattern,
  plainName,
  secretsPath,
  witnessUrl,
} from "../../../protocol/configuration/values.ts"
import { millis } from "../../../protocol/units.ts"

export type DnsResource = ConfigOf<typeof dns>

export const cloudflareApi = "https://api.cloudflare.com/client/v4"

/** In seconds. Only Cloudflare's Enterprise plan allows less than its default. */
const ttls = { default: 10, cloudflare: 60, cloudflareMin: 30 }

/** Leaves room for the marker's label within the 253 characters of a name. */
const nameMax = 241

/** A wildcard's marker must differ from that of its parent, and some providers allow `*` only in front. */
export function markerName(record: string): string {
  return record.startsWith("*.") ? `_quorumbeat-w${record.slice(1)}` : `_quorumbeat.${record}`
}

const nameRule = `a DNS name of at most ${nameMax} characters, with labels of a-z, 0-9, - and _`

/** No character is special to `dig`, to `nsupdate` or in a URL. */
function parseName(found: unknown): string | undefined {
  if (typeof found !== "string") return undefined
  const name = found.replace(/\.$/, "")
  const isValid = name.length <= nameMax && name.split(".").every((label) => /^\w[\w-]{0,62}$/.test(label))
  return isValid ? name.toLowerCase() : undefined
}

const domainName: Value<string> = single(nameRule, parseName)

const isWildcardName = (found: unknown): found is string => typeof found === "string" && /^\*\../.test(found)

const recordName: Value<string> = {
  ...single(`${nameRule}, or * as the first`, (found) =>
    isWildcardName(found) ? parseName(found.replace("*", "_"))?.replace("_", "*") : parseName(found),
  ),
  addition: (found) => (isWildcardName(found) ? { name: `record = "${found}"`, since: 6 } : undefined),
}

const hostAddress: Value<string> = single("an IPv4 or IPv6 address of one host, without prefix", (found) => {
  const host = typeof found === "string" ? parseAddress(found) : undefined
  return host === undefined || isWildcard({ host, port: 0 }) || isGroup({ host, port: 0 }) ? undefined : host
})

export const dns = describeKind({
  keys: {
    record: required("record", recordName, "Name whose A and AAAA records are replaced."),
    zone: optional("zone", domainName, "Required with `server`: zone that contains the name."),
    server: optional("server", address(53), "Primary name server of the zone, for RFC 2136 updates."),
    view: optional(
      "view",
      plainName,
      "With `server`: any name for the view that the key selects. Resources with different views may have the same `record`.",
    ).with({ since: 6 }),
    secondaries: optional(
      "secondaries",
      list("addresses of name servers", { min: 0, max: 16 }, () => address(53)),
      "With `server`: [secondary servers](../how-to/set-up/clients.md#secondary-servers) that must follow each update.",
      "those in the zone's NS records",
    ).with({ since: 6 }),
    cloudflareZone: optional(
      "cloudflare_zone",
      pattern(/^[0-9a-f]{32}$/, "a zone ID of 32 hexadecimal digits"),
      "Instead of `server`: ID of the zone at Cloudflare.",
    ),
    cloudflareUrl: optional(
      "cloudflare_url",
      witnessUrl,
      "Base address of Cloudflare's API, for a gateway or a test.",
      cloudflareApi,
    ),
    secretsFile: required(
      "secrets_file",
      secretsPath,
      "File on each node, readable only by its owner, with the output of `tsig-keygen` or Cloudflare's API token.",
    ),
    ttl: withDerivedDefault(
      "ttl_s",
      integer(0, 86_400),
      {
        text: `${ttls.default}; ${ttls.cloudflare} with \`cloudflare_zone\``,
        from: (fields) => ("cloudflare_zone" in fields ? ttls.cloudflare : ttls.default),
      },
      "TTL of the records. Clients may keep the old address for this long after a failover.",
    ),
    addresses: optional(
      "addresses",
      list("IP addresses", { min: 1, max: 16 }, () => hostAddress),
      "Addresses for the name, for example those in front of a NAT.",
      "the service's virtual IPs on the owner",
    ),
  },
  since: 4,
  endsWith: "next-owner",
  mayBeCloned: false,
  providesFiles: false,
  needsFiles: false,
  // Cloudflare limits the requests of a user, and a name server refuses late updates itself.
  monitorInterval: millis(60_000),
  checkTime: ({ monitorTimeout }) => monitorTimeout,
  replicas: undefined,
  // An internal and a public server may both have the name.
  identities({ record, server, view, cloudflareZone }) {
    const within = view === undefined ? "" : ` in view ${view}`
    const place = server === undefined ? cloudflareZone : `${server.host} port ${server.port}`
    return [{ path: ["record"], value: record === undefined ? undefined : `${record} at ${place}${within}` }]
  },
  tokenStore: ({ record }) => `the TXT record ${markerName(record)}`,
  label: ({ record }) => `DNS ${record}`,
  fixedAddresses: ({ addresses }) => addresses,
  storage: () => "none",
  dataDirectories: () => [],
  check({ table, record, zone, ttl }, service) {
    checkProvider(table)
    if (record !== undefined && zone !== undefined && !`.${record}`.endsWith(`.${zone}`))
      refuse(table, "record", `found "${record}", expected a full name in the zone ${zone}`)
    if (has(table, "cloudflare_zone") && ttl !== undefined && ttl < ttls.cloudflareMin)
      refuse(table, "ttl_s", `found ${ttl}, expected at least ${ttls.cloudflareMin} with cloudflare_zone`)
    const { resource } = service.table.fields
    const hasVirtualIp =
      Array.isArray(resource) && resource.some((each) => isTable(each) && each.kind === "ip")
    if (!hasVirtualIp && !has(table, "addresses"))
      refuse(
        table,
        "addresses",
        "missing, expected the name's addresses, because the service has no virtual IP",
      )
  },
  warnings({ name, cloudflareZone, ttl, addresses }, nodes) {
    const short = `ttl_s of ${name}: Cloudflare accepts less than ${ttls.cloudflare} only on its Enterprise plan`
    const part = addresses && partsWithSameAddresses(addresses, nodes)
    const fixed = `${name} has the same addresses for every ${part}, so clients would not follow a failover. Unless these addresses reach every ${part}, use one dns resource for each`
    return [
      ...(cloudflareZone !== undefined && ttl < ttls.cloudflare ? [short] : []),
      ...(part ? [fixed] : []),
    ]
  },
})

/** Fixed addresses usually lead to one site, and a node's own address leads only to that node. */
function partsWithSameAddresses(
  addresses: readonly string[],
  nodes: readonly NodeConfig[],
): string | undefined {
  const named = nodes.filter((node) => addressesOf([node]).some((each) => addresses.includes(each)))
  if (named.length > 0) return named.length < nodes.length ? "node" : undefined
  return new Set(nodes.map(({ site }) => site)).size > 1 ? "site" : undefined
}

function checkProvider(table: Table): void {
  if (has(table, "cloudflare_zone")) {
    for (const key of ["server", "zone", "view", "secondaries"].filter((each) => has(table, each)))
      refuse(
        table,
        key,
        "found together with cloudflare_zone, expected either server and zone, or cloudflare_zone",
      )
    return
  }
  for (const key of ["server", "zone"].filter((each) => !has(table, each)))
    refuse(table, key, "missing, expected either server and zone, or cloudflare_zone")
  if (has(table, "cloudflare_url")) refuse(table, "cloudflare_url", "found without cloudflare_zone")
}
