/**
 * Compares two configurations. `change.ts` acts on the result, and `texts.ts` formats it.
 *
 * It visits every field of both configurations and looks up the key that describes it. A field without a
 * description is still a difference. It is treated as secret, and as a key that cannot change live.
 */
import { isSameData } from "../../canonical.ts"
import type { NodeId } from "../../units.ts"
import { checkKeys } from "../check-keys.ts"
import type { ClusterConfig, FenceDevice, ServiceConfig } from "../cluster.ts"
import { isTable } from "../errors.ts"
import { clusterKeys, fenceKeys, nodeKeys, siteKeys, ticketKeys } from "../keys.ts"
import type { Kinds } from "../kind.ts"
import { keysFor } from "../lookup.ts"
import type { Fields, Key, Keys } from "../schema.ts"
import { serviceKeys } from "../services.ts"
import { linksOf } from "../spare-links.ts"

export type Difference = Subject & ({ readonly kind: "added" | "removed" } | ChangedKey)

/** The table that a difference is about. */
interface Subject {
  /** `cluster` is the top of the file, with the tables that exist once, for example `[timings]`. */
  readonly table:
    | "cluster"
    | "site"
    | "node"
    | "ticket"
    | "service"
    | "pointer"
    | "clone"
    | "check"
    | "fence device"
  /** A table that is in both configurations uses its name in `from`. */
  readonly name: string
}

export interface ChangedKey {
  readonly kind: "changed"
  readonly key: Key<unknown, unknown> | undefined
  /** From the subject down to the key, as the file spells it, for example `watchdog`, `timeout_s`. */
  readonly path: readonly string[]
  /** Name of the resource that has the key. */
  readonly resource?: string
  /** Values as written in the file, undefined where the key is not set. Omitted for a secret. */
  readonly values?: readonly [from: string | undefined, to: string | undefined]
}

/** All differences except the version. */
export function compare(from: ClusterConfig, to: ClusterConfig, kinds: Kinds): readonly Difference[] {
  const ofServices = serviceKeys(kinds)
  const before = tablesOf(from, ofServices)
  const after = tablesOf(to, ofServices)
  const added = [...after].filter(([id]) => !before.has(id))
  return [
    ...added.map(([, { table, name }]): Difference => ({ kind: "added", table, name })),
    ...[...before].flatMap(([id, old]): readonly Difference[] => {
      const { table, name, keys } = old
      const next = after.get(id)
      if (next === undefined) return [{ kind: "removed", table, name }]
      return changedKeys(keys, old, next).map((changed) => ({ ...changed, table, name }))
    }),
  ]
}

interface Content {
  readonly fields: Fields
  /** Texts of the fields that refer to nodes. Such a field is compared by ids, and shown by names. */
  readonly texts?: Readonly<Record<string, () => string | undefined>>
}

type Table = Subject & Content & { readonly keys: Keys; readonly id?: NodeId | string }

/** Each table by its identity. A field that `read.ts` has rearranged is put back under its key. */
function tablesOf(config: ClusterConfig, ofServices: Keys): ReadonlyMap<string, Table> {
  const {
    sites,
    nodes,
    tickets,
    services,
    clones = [],
    checks = [],
    fences = [],
    clockLimit,
    ...rest
  } = config
  const { version: _, checksum: _checksum, newestKey: _newestKey, nextStep: _nextStep, ...top } = rest
  const nameOf = (id: NodeId) => nodes.find((node) => node.id === id)?.name ?? String(id)
  const named = (ids: ServiceConfig["nodes"]) => ({ nodes: () => ids.map(nameOf).join(" ") })
  const plugged = ({ node, plug }: FenceDevice["nodes"][number]) =>
    plug === undefined ? nameOf(node) : `${nameOf(node)} (plug ${plug})`
  const table = <T extends { readonly name: string }>(
    kind: Subject["table"],
    keys: Keys,
    fields: T,
  ): Table => ({
    table: kind,
    name: fields.name,
    keys,
    fields: { ...fields },
  })
  const tables: readonly Table[] = [
    ...sites.map((site) => ({
      ...table("site", siteKeys, site),
      texts: { tieBreaker: () => site.tieBreaker && nameOf(site.tieBreaker) },
    })),
    ...nodes.map((node) => ({
      ...table("node", nodeKeys, { ...node, links: linksOf(node), spares: undefined }),
      id: node.id,
    })),
    ...tickets.map((ticket) => table("ticket", ticketKeys, ticket)),
    ...services.map(({ proof: { kind, ...proof }, pointers: _, ...service }) => ({
      ...table("service", ofServices, { ...service, ...proof, proof: kind }),
      texts: named(service.nodes),
    })),
    // A pointer changes without its service (SPEC PT9). One of another kind has no keys worth comparing.
    ...services.flatMap(({ name, pointers = [] }) =>
      pointers.map((pointer) => ({
        ...table(
          "pointer",
          keysFor(ofServices.resources?.value.tables?.groups ?? [], { ...pointer }),
          pointer,
        ),
        name: `${pointer.name} of service ${name}`,
        id: `${name} ${pointer.name} ${pointer.kind}`,
      })),
    ),
    ...clones.map((clone) => ({ ...table("clone", ofServices, clone), texts: named(clone.nodes) })),
    ...checks.map((check) => table("check", checkKeys, check)),
    ...fences.map((device) => ({
      ...table("fence device", fenceKeys, device),
      texts: { nodes: () => device.nodes.map(plugged).join(" ") },
    })),
  ]
  return new Map([
    ...tables.map((each) => [`${each.table} ${each.id ?? each.name}`, each] as const),
    ["cluster", table("cluster", clusterKeys, { ...top, clock: { ...top.clock, limit: clockLimit } })],
  ])
}

function changedKeys(keys: Keys, from: Content, to: Content): readonly ChangedKey[] {
  const fields = Object.keys({ ...keys, ...from.fields, ...to.fields })
  const differing = fields.filter((field) => !isSameData(own(from.fields, field), own(to.fields, field)))
  // The fields that no key describes belong to the spread key, if the table has one.
  const spread = fields.find((field) => "isSpread" in (own(keys, field) ?? {}))
  const described = differing.map((field) => (Object.hasOwn(keys, field) ? field : (spread ?? field)))
  return [...new Set(described)].flatMap((field): readonly ChangedKey[] => {
    const before = own(from.fields, field)
    const after = own(to.fields, field)
    const key = own(keys, field)
    const changed = { kind: "changed", key, path: [key?.name ?? field] } as const
    if (key === undefined) return [changed]
    const inner = changedWithin(key, before, after)
    if (inner.length > 0) return key.isSecret ? inner.map(({ values: _, ...named }) => named) : inner
    const [old, next] = [from, to].map((side) => textOf(key, side, field))
    return key.isSecret || old === hidden || next === hidden
      ? [changed]
      : [{ ...changed, values: [old, next] }]
  })
}

/** Differences inside a value that is a table or a list of resources. Empty for any other value. */
function changedWithin(key: Key<unknown, unknown>, before: unknown, after: unknown): readonly ChangedKey[] {
  const groups = key.value.tables?.groups
  if (groups !== undefined && Array.isArray(before) && Array.isArray(after))
    return changedResources(key, before, after)
  const from = before ?? {}
  const to = after ?? {}
  if (!isTable(from) || !isTable(to) || key.value.show !== undefined) return []
  // Entries such as environment variables have no keys of their own. They take the traits of their table.
  return changedKeys(keysFor(groups ?? [], to), { fields: from }, { fields: to }).map((changed) => ({
    ...changed,
    key: groups === undefined ? key : changed.key,
    path: [key.name, ...changed.path],
  }))
}

function changedResources(
  key: Key<unknown, unknown>,
  before: readonly Fields[],
  after: readonly Fields[],
): readonly ChangedKey[] {
  const [old, next] = [before, after].map((all) => all.map(({ name }) => name).join(" "))
  const order: ChangedKey = { kind: "changed", key, path: [key.name], values: [old, next] }
  const changed = before.flatMap((from) => {
    const to = after.find(({ name }) => name === from.name)
    if (to === undefined) return []
    const keys = keysFor(key.value.tables?.groups ?? [], to)
    // Resources of different kinds have no keys worth comparing.
    const side = (fields: Fields) => ({ fields: from.kind === to.kind ? fields : { kind: fields.kind } })
    return changedKeys(keys, side(from), side(to)).map((each) => ({ ...each, resource: String(from.name) }))
  })
  return old === next ? changed : [order, ...changed]
}

/** A value whose description does not say how to show it. */
const hidden = Symbol("hidden")

function textOf(
  key: Key<unknown, unknown>,
  { fields, texts }: Content,
  field: string,
): string | undefined | typeof hidden {
  const text = texts?.[field]
  if (text !== undefined) return text()
  const value = "isSpread" in key && field in fields ? fields : (fields[field] ?? key.omitted)
  if (value === undefined) return undefined
  return key.value.show?.(value) ?? (typeof value === "object" ? hidden : String(value))
}

/** The operator chooses variable names, so one may be `constructor`. */
function own<T>(record: Readonly<Record<string, T>>, name: string): T | undefined {
  return Object.hasOwn(record, name) ? record[name] : undefined
}
