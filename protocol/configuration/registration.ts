/**
 * The part of the configuration that the witness needs, with the witness's names. An operator registers it,
 * or the ring that has changed the configuration.
 */
import { virtualIpsOf } from "./checks/reserved-addresses.ts"
import type { ClusterConfig } from "./cluster.ts"
import { isTable } from "./errors.ts"
import { fileOf } from "./keys.ts"
import type { Kinds } from "./kind.ts"
import { describeTables } from "./lookup.ts"

export function registrationOf(config: ClusterConfig): object {
  const { timings } = config
  return {
    version: config.version,
    checksum: config.checksum,
    sites: config.sites.map((site) => site.name),
    tickets: config.tickets.map((ticket) => ticket.name),
    nodes: config.nodes.map(({ id, name, site, publicKey, votes }) => {
      return { node: id, name, site, public_key: publicKey, votes }
    }),
    rho: timings.rho,
    voice_ttl_ms: timings.voiceTtl,
    // Each vote of the witness has the same TTL, for the quorum of a site and for a ticket (SPEC M12).
    mandate_ttl_ms: timings.voiceTtl,
    interval_ms: timings.summaryInterval,
  }
}

const ofResource = ["kind", "name", "sites", "nodes", "agent", "unit", "protocol", "address", "device"]
const placement = ["ticket", "mode", "antiAffinity", "after", "onlyWith", "prefer", "require"]

/** By the path of the table in `ClusterConfig`. */
const shownTexts: Readonly<Record<string, readonly string[]>> = {
  "": ["name", "checksum", "profile", "wanProfile"],
  "/witness": ["publicKey"],
  "/sites": ["name", "policy"],
  "/nodes": ["name", "site", "publicKey"],
  "/nodes/spares": ["kind"],
  "/tickets": ["name", "sites"],
  "/services": ["name", ...placement, "alone", "otherSites"],
  "/services/proof": ["kind"],
  "/services/resources": ofResource,
  "/services/resources/addresses": ["address"],
  "/services/pointers": ofResource,
  "/clones": ["name"],
  "/clones/resources": ofResource,
  "/checks": ["name"],
  "/fences": ["name", "agent", "action"],
}

/**
 * The outline of a configuration: what the witness and a browser get for the What if page (SPEC W27.1).
 *
 * Numbers and switches are kept. A text is kept only if its field is in `shownTexts`, so a new key is hidden.
 * The simulator runs real cores, so hidden values keep their shape.
 */
export function outlineOf({ nextStep: _, newestKey: __, ...config }: ClusterConfig, kinds: Kinds): object {
  const secret = secretFields(kinds)
  // An address that is also a virtual IP disables its service (SPEC C20), which the simulator must see.
  const virtualIps = config.services.flatMap((each) =>
    virtualIpsOf(each, kinds).map(({ address }) => address),
  )
  const hosts = new Map(virtualIps.map((address) => [address, address]))
  const standIn = (host: string): string => {
    const address = hosts.get(host) ?? `240.${hosts.size >> 8}.${hosts.size & 255}.1`
    hosts.set(host, address)
    return address
  }
  const outlined = (value: unknown, table: string, field: string): unknown => {
    if (secret.has(field) && typeof value === "object") return Array.isArray(value) ? ["hidden"] : {}
    if (Array.isArray(value)) return value.map((each) => outlined(each, table, field))
    if (isTable(value)) return fieldsOf(value, `${table}/${field}`)
    if (typeof value !== "string" || shownTexts[table]?.includes(field)) return value
    return field === "host" ? standIn(value) : "hidden"
  }
  const fieldsOf = (fields: object, table: string): object =>
    Object.fromEntries(Object.entries(fields).map(([field, value]) => [field, outlined(value, table, field)]))
  return fieldsOf(config, "")
}

/** The fields that may hold a password. The outline has neither the names nor the number of their entries. */
export function secretFields(kinds: Kinds): ReadonlySet<string> {
  const tables = describeTables({ heading: "", groups: fileOf(kinds).groups })
  return new Set(tables.flatMap(({ keys }) => Object.keys(keys).filter((field) => keys[field]?.isSecret)))
}
