/** Looks up keys in the table descriptions (`schema.ts`): for one table, one file, or all tables. */
import { isTable } from "./errors.ts"
import type { Fields, KeyGroup, Keys, TableGroups } from "./schema.ts"

/** The keys that apply to a table with these fields. */
export function keysFor(groups: readonly KeyGroup[], fields: Fields): Keys {
  return Object.assign({}, ...groupsFor(groups, fields).map(({ keys }) => keys))
}

function groupsFor(groups: readonly KeyGroup[], fields: Fields): readonly KeyGroup[] {
  return groups.filter(({ kind }) => kind === undefined || kind === fields.kind)
}

/** A key or a kind, with the first protocol version whose agents can read it. */
export interface Addition {
  readonly name: string
  readonly since: number
}

/** The keys and kinds with a `since` that are written in an unread table or array of tables, or below it. */
export function additionsIn(groups: readonly KeyGroup[], found: unknown): readonly Addition[] {
  if (Array.isArray(found)) return found.flatMap((each) => additionsIn(groups, each))
  if (!isTable(found)) return []
  return groupsFor(groups, found).flatMap(({ kind, since, keys }) => [
    ...(since === undefined ? [] : [{ name: `kind = "${kind}"`, since }]),
    ...Object.values(keys).flatMap(({ name, optionalSince: since }) =>
      since === undefined || Object.hasOwn(found, name) ? [] : [{ name: `${name} left out`, since }],
    ),
    ...Object.values(keys)
      .filter(({ name }) => Object.hasOwn(found, name))
      .flatMap(({ name, since, value }) => [
        ...(since === undefined ? [] : [{ name, since }]),
        ...[value.addition?.(found[name]) ?? []].flat(),
        ...(value.tables === undefined ? [] : additionsIn(value.tables.groups, found[name])),
      ]),
  ])
}

/** Where a key belongs in a file with these groups at its top. Undefined unless there is just one place. */
export function homeIn(groups: readonly KeyGroup[], name: string): string | undefined {
  const [home, other] = describeTables({ heading: "", groups }).filter(({ keys }) =>
    Object.values(keys).some((key) => key.name === name && key.value.tables === undefined),
  )
  if (home === undefined || other !== undefined) return undefined
  if (home.heading === "") return "at the top of the file, before the first table"
  return `in ${home.heading}${home.kind === undefined ? "" : ` with kind = "${home.kind}"`}`
}

/** A table as the reference shows it: its heading, and its keys in the order of their description. */
export interface DescribedTable extends KeyGroup {
  readonly heading: string
}

/**
 * `top` and all tables below it, parents first. Used for the reference and for completions.
 */
export function describeTables(top: TableGroups): readonly DescribedTable[] {
  return top.groups.flatMap((group) => [
    { heading: top.heading, ...group },
    ...Object.values(group.keys).flatMap(({ value }) =>
      value.tables === undefined ? [] : describeTables(value.tables),
    ),
  ])
}
