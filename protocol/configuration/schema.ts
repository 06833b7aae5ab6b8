/**
 * How the tables and keys of a configuration file are described, and how a description reads a file.
 *
 * A description is written once, in `keys.ts`. It gives the parser, the errors, the tables of
 * docs/reference/configuration.md and the types of what was read.
 *
 * Reading has two steps, so that ONE run reports every error of a file, including those across tables:
 *
 * 1. `read` creates a draft. A field that is missing or wrong is `undefined` there, and has an error. The
 *    checks between tables (`checks.ts`) look at drafts and skip such fields.
 * 2. `settle` turns the draft of a file without errors into its final form, where each required field has its
 *    value.
 *
 * valibot does not fit here. Its objects accept an array or a date as a table and ignore the keys
 * `constructor`, `prototype` and `__proto__`, and its checks of a list do not run if one element is wrong.
 */
import { assert } from "../assert.ts"
import { type ConfigError, type ConfigPath, describe, describeSecret, isTable } from "./errors.ts"
import { type HomeOf, spellingAdvice, unknownKey } from "./mistakes.ts"

/** A location in the file being read. All locations of one file share the list of errors. */
interface Place {
  readonly path: ConfigPath
  readonly errors: ConfigError[]
  /** No error shows a value at or below this place. */
  readonly isSecret?: true | undefined
  readonly homeOf?: HomeOf | undefined
}

export type Fields = Readonly<Record<string, unknown>>

/** A table of the file with its unread fields. */
export interface Table extends Place {
  readonly fields: Fields
}

/** A kind of value: what it is called in errors, and how it is read. */
export interface Value<Valid, Draft = Valid | undefined> {
  readonly expected: string
  /** A short name, if the reference explains this kind of value once for all keys. */
  readonly type?: string | undefined
  /** The draft of a value that is missing or wrong. */
  readonly nothing: Draft
  /** For a value that consists of tables. */
  readonly tables?: TableGroups
  read(found: unknown, at: Place): Draft
  settle(draft: Draft): Valid
  /** The value as the file spells it. Only needed where that is not the string, number or boolean itself. */
  show?(value: Valid): string
  /** For an unread value that older agents refuse: what to call it, and the first version that reads it. */
  addition?(found: unknown): { readonly name: string; readonly since: number } | undefined
}

/** Properties of a key besides its value, set with `.with({ ... })`. */
export interface Traits {
  /** The value may contain a password, so errors and differences name the key and never show the value. */
  readonly isSecret?: true
  /** First protocol version whose agents can read the key (SPEC LC8.8). Left out for the keys of 0.1.0. */
  readonly since?: number
  /** First protocol version whose agents accept a table without the key. */
  readonly optionalSince?: number
  /**
   * First protocol version whose agents apply a new value while they run. Without it, a change restarts the
   * service, clone or fence device that has the key, and is refused in any other table (SPEC LC2). A resource
   * gets the new value through its `configure`.
   */
  readonly liveSince?: number
  /** Whether a clone may have the key. The default is no for a service's key, and yes for a resource's. */
  readonly inClones?: boolean
}

/** A key of a table. It has methods, not functions, so that keys of different types can be in one `Keys`. */
export interface Key<Valid, Draft> extends Traits {
  /** As spelt in the file. */
  readonly name: string
  /** One line of documentation. */
  readonly about: string
  readonly value: Pick<Value<Valid, Draft>, "expected" | "type" | "tables" | "show" | "addition">
  readonly isRequired: boolean
  /** The default, as shown in the documentation. */
  readonly default: string | undefined
  /** The default, if the configuration has `undefined` in its place. */
  readonly omitted?: unknown
  read(table: Table): Draft
  settle(draft: Draft): Valid
  with<const T extends Traits>(traits: T): Key<Valid, Draft> & T
}

/** Indexed by the field name that the code uses. */
export type Keys = Readonly<Record<string, Key<unknown, unknown>>>

export type DraftOf<K extends Keys> = { readonly table: Table } & {
  readonly [Name in keyof K]: K[Name] extends Key<infer _, infer Draft> ? Draft : never
}
export type ValidOf<K extends Keys> = [SpreadNames<K>] extends [never]
  ? ValuesOf<K>
  : Omit<ValuesOf<K>, SpreadNames<K>> & ValueOf<K[SpreadNames<K>]>
/** A field that may be `undefined` may also be absent, so a new optional key changes no other code. */
type ValuesOf<K extends Keys> = {
  readonly [Name in keyof K as undefined extends ValueOf<K[Name]> ? never : Name]: ValueOf<K[Name]>
} & { readonly [Name in keyof K as undefined extends ValueOf<K[Name]> ? Name : never]?: ValueOf<K[Name]> }
export type ValueOf<Described> = Described extends { settle(draft: never): infer Valid } ? Valid : never
type SpreadNames<K extends Keys> = {
  [Name in keyof K]: K[Name] extends { readonly isSpread: true } ? Name : never
}[keyof K]

/** Marks the one key of a table whose value has several fields, which become fields of the table. */
export function spread<Valid extends object, Draft>(key: Key<Valid | undefined, Draft>) {
  const settle = (draft: Draft): Partial<Valid> => key.settle(draft) ?? {}
  return { ...(key as Key<Partial<Valid>, Draft>), settle, isSpread: true } as const
}

/** A key that each such table must have. */
export function required<Valid, Draft>(name: string, value: Value<Valid, Draft>, about: string) {
  return key({ name, value, about, isRequired: true }, (table) => {
    refuse(table, name, `missing, expected ${value.expected}`)
    return value.nothing
  })
}

/** A key that reads as `undefined` if it is omitted. `otherwise` documents what applies in that case. */
export function optional<Valid, Draft>(
  name: string,
  value: Value<Valid, Draft>,
  about: string,
  otherwise?: string,
): Key<Valid | undefined, Draft | undefined> {
  const maybe: Value<Valid | undefined, Draft | undefined> = {
    ...value,
    read: value.read,
    settle: (draft) => (draft === undefined ? undefined : value.settle(draft)),
  }
  return key({ name, value: maybe, about, isRequired: false, default: otherwise }, () => undefined)
}

export function withDefault<Valid, Draft>(
  name: string,
  value: Value<Valid, Draft>,
  fallback: NoInfer<Draft>,
  about: string,
): Key<Valid, Draft> {
  return key({ name, value, about, isRequired: false, default: defaultText(fallback) }, () => fallback)
}

function defaultText(fallback: unknown): string | undefined {
  return typeof fallback === "string" || typeof fallback === "number" ? JSON.stringify(fallback) : undefined
}

/**
 * A key that is `undefined` in the configuration while it has its default. The default stays out of the
 * checksum, so files that were written before the key existed keep theirs (SPEC C10).
 */
export function withOmittedDefault<Valid extends string | number | boolean, const Default extends Valid>(
  name: string,
  value: Value<Valid>,
  fallback: Default,
  about: string,
): Key<Except<Valid, Default> | undefined, Valid | undefined> {
  const settle = (draft: Valid | undefined) => (draft === fallback ? undefined : sure(draft))
  const omitting = { ...value, settle } as Value<Except<Valid, Default> | undefined, Valid | undefined>
  const parts = { name, about, isRequired: false, default: defaultText(fallback), omitted: fallback }
  return key({ ...parts, value: omitting }, () => fallback)
}

type Except<Valid, Default> = Valid extends number ? Valid : Exclude<Valid, Default>

/** A default that depends on the other keys of the table, unread; `text` says how. */
export function withDerivedDefault<Valid, Draft>(
  name: string,
  value: Value<Valid, Draft>,
  fallback: { readonly text: string; readonly from: (fields: Fields) => NoInfer<Draft> },
  about: string,
): Key<Valid, Draft> {
  return key({ name, value, about, isRequired: false, default: fallback.text }, ({ fields }) =>
    fallback.from(fields),
  )
}

interface KeyParts<Valid, Draft> extends Traits {
  readonly name: string
  readonly value: Value<Valid, Draft>
  readonly about: string
  readonly isRequired: boolean
  readonly default?: string | undefined
  readonly omitted?: unknown
}

function key<Valid, Draft>(
  parts: KeyParts<Valid, Draft>,
  whenLeftOut: (table: Table) => Draft,
): Key<Valid, Draft> {
  const { name, value } = parts
  return {
    default: undefined,
    ...parts,
    read: (table) =>
      has(table, name)
        ? value.read(table.fields[name], below(table, name, parts.isSecret))
        : whenLeftOut(table),
    settle: (draft) => value.settle(draft),
    with: (traits) => ({ ...key({ ...parts, ...traits }, whenLeftOut), ...traits }),
  }
}

export function oneOf<T extends string>(...words: readonly T[]): Value<T> {
  return single(words.map((word) => `"${word}"`).join(" or "), (found) =>
    words.find((word) => word === found),
  )
}

/**
 * A single value. `parse` returns `undefined` if it rejects the value. `meant` may then guess what the user
 * intended, and returns the correct spelling.
 */
export function single<T>(
  expected: string,
  parse: (found: unknown) => T | undefined,
  type?: string,
  meant: (found: string) => string | undefined = () => undefined,
): Value<T> {
  return {
    expected,
    type,
    nothing: undefined,
    read(found, at) {
      const read = parse(found)
      if (read !== undefined) return read
      const correct = typeof found === "string" ? meant(found) : undefined
      const advice = correct === undefined ? spellingAdvice(found, parse) : `; did you mean "${correct}"?`
      note(at, `found ${shown(found, at)}, expected ${expected}${advice}`)
      return undefined
    },
    settle: sure,
  }
}

/** A value of one of two kinds. `isOther` decides from the text alone which one is intended. */
export function either<A, B>(
  value: Value<A>,
  other: Value<B>,
  isOther: (found: unknown) => boolean,
): Value<A | B> {
  return {
    ...value,
    read: (found, at) => (isOther(found) ? other.read(found, at) : value.read(found, at)),
    settle: sure,
  }
}

interface Count {
  readonly min: number
  readonly max: number
}

/**
 * An array of single values, whose kind may depend on their position in it. An invalid element reads as
 * `undefined`.
 */
export function list<T>(
  noun: string,
  count: Count,
  valueAt: (index: number) => Value<T>,
): Value<readonly T[], readonly (T | undefined)[] | undefined> {
  const expected = `${count.min} to ${count.max} ${noun}`
  return {
    expected,
    nothing: undefined,
    read: (found, at) =>
      elementsOf(found, at, expected, count)?.map((element, index) =>
        valueAt(index).read(element, below(at, index)),
      ),
    settle: (draft) => sure(draft).map(sure),
    show: (all) => all.map((each, index) => valueAt(index).show?.(each) ?? String(each)).join(" "),
  }
}

/** A table with keys of the operator's choice. Invalid entries are omitted. */
export function entries<T>(
  max: number,
  name: Value<string>,
  value: Value<T>,
): Value<Readonly<Record<string, T>>, Readonly<Record<string, T>>> {
  return {
    expected: `a table of at most ${max} entries`,
    nothing: {},
    read(found, at) {
      if (!isTable(found)) {
        note(at, `found ${shown(found, at)}, expected a table`)
        return {}
      }
      const all = Object.entries(found)
      if (all.length > max) note(at, `found ${all.length} entries, expected at most ${max}`)
      const read = all.flatMap(([key, member]) => {
        const place = below(at, key)
        const readKey = name.read(key, { ...place, isSecret: undefined })
        const readMember = value.read(member, place)
        return readKey === undefined || readMember === undefined ? [] : [[readKey, readMember] as const]
      })
      return Object.fromEntries(read)
    },
    settle: (draft) => draft,
  }
}

export interface KeyGroup {
  /** The kind of table that has these keys in addition to the common ones. */
  readonly kind?: string
  /** First protocol version whose agents know the kind. */
  readonly since?: number
  readonly keys: Keys
}

export interface TableGroups {
  /** As spelt in the file: `[[node]]`. */
  readonly heading: string
  readonly groups: readonly KeyGroup[]
}

/** The keys that a table may have. */
export interface Shape<Valid, Draft> {
  readonly groups: readonly KeyGroup[]
  /** Names of the keys that a table with these fields may have. */
  allowed(fields: Fields): readonly string[]
  read(table: Table): Draft
  settle(draft: Draft): Valid
}

export function shape<K extends Keys>(keys: K): Shape<ValidOf<K>, DraftOf<K>> {
  return {
    groups: [{ keys }],
    allowed: () => namesOf(keys),
    read: (table) => readKeys(keys, table),
    settle: (draft) => settleKeys(keys, draft),
  }
}

type DraftOfKind<Common extends Keys> = { readonly kind: string | undefined } & DraftOf<Common>
type ValidOfKind<Common extends Keys> = { readonly kind: string } & ValidOf<Common>

/** Tables with a key `kind`, which decides which other keys they have besides the common ones. */
export function shapeByKind<Common extends Keys>(
  about: string,
  common: Common,
  kinds: Readonly<Record<string, { readonly keys: Keys; readonly since: number }>>,
): Shape<ValidOfKind<Common>, DraftOfKind<Common>> {
  const shared: Keys = { kind: required("kind", oneOf(...Object.keys(kinds)), about), ...common }
  const own = ({ kind }: Fields): Keys | undefined =>
    typeof kind === "string" && Object.hasOwn(kinds, kind) ? kinds[kind]?.keys : undefined
  return {
    groups: [
      { keys: shared },
      ...Object.entries(kinds).map(([kind, { keys, since }]) => ({ kind, keys, since })),
    ],
    // A table without a known kind may have the keys of any kind: the missing kind is its only error.
    allowed(fields) {
      const keys = own(fields)
      return namesOf(shared, ...(keys === undefined ? Object.values(kinds).map((each) => each.keys) : [keys]))
    },
    read: (table) => readKeys({ ...shared, ...own(table.fields) }, table) as DraftOfKind<Common>,
    settle: (draft) => settleKeys({ ...shared, ...own(draft) }, draft) as ValidOfKind<Common>,
  }
}

export function table<Valid, Draft>(
  heading: string,
  content: Shape<Valid, Draft>,
): Value<Valid, Draft | undefined> {
  return {
    expected: "a table",
    nothing: undefined,
    tables: { heading, groups: content.groups },
    read: (found, at) => readTable(content, found, at),
    settle: (draft) => content.settle(sure(draft)),
  }
}

/** An array of tables. An element that is not a table is omitted from the draft. */
export function tables<Valid, Draft>(
  heading: string,
  count: Count,
  content: Shape<Valid, Draft>,
): Value<readonly Valid[], readonly Draft[]> {
  const expected = `${count.min} to ${count.max} ${heading} tables`
  return {
    expected,
    nothing: [],
    tables: { heading, groups: content.groups },
    read(found, at) {
      if (isTable(found)) {
        note(at, `found ${heading.slice(1, -1)}, expected ${heading} with two brackets`)
        return []
      }
      return (elementsOf(found, at, expected, count) ?? []).flatMap((element, index) => {
        const draft = readTable(content, element, below(at, index))
        return draft === undefined ? [] : [draft]
      })
    },
    settle: (drafts) => drafts.map((draft) => content.settle(draft)),
  }
}

/**
 * Reads a table with all its keys. Each unknown key is an error that names the nearest known
 * one.
 */
export function readTable<Draft>(
  content: Shape<unknown, Draft>,
  found: unknown,
  at: Place,
): Draft | undefined {
  if (!isTable(found)) {
    note(at, `found ${shown(found, at)}, expected a table`)
    return undefined
  }
  const known = content.allowed(found)
  const unknown = Object.keys(found).filter((name) => !known.includes(name))
  for (const name of unknown.slice(0, unknownShown)) note(below(at, name), unknownKey(name, known, at.homeOf))
  if (unknown.length > unknownShown) note(at, `${unknown.length - unknownShown} more unknown keys`)
  return content.read({ ...at, fields: found })
}

/** How many unknown keys are listed per table. A table with more is probably not meant for this file. */
const unknownShown = 50

function readKeys<K extends Keys>(keys: K, table: Table): DraftOf<K> {
  const fields = Object.entries(keys).map(([field, key]) => [field, key.read(table)])
  return { table, ...Object.fromEntries(fields) }
}

function settleKeys<K extends Keys>(keys: K, draft: DraftOf<K>): ValidOf<K> {
  const read: Readonly<Record<string, unknown>> = draft
  return Object.fromEntries(
    Object.entries(keys).flatMap(([field, key]) => {
      const value = key.settle(read[field])
      return "isSpread" in key ? Object.entries(value as object) : [[field, value]]
    }),
  ) as ValidOf<K>
}

function namesOf(...groups: readonly Keys[]): readonly string[] {
  return groups.flatMap((keys) => Object.values(keys).map(({ name }) => name))
}

function elementsOf(
  found: unknown,
  at: Place,
  expected: string,
  { min, max }: Count,
): readonly unknown[] | undefined {
  if (!Array.isArray(found)) {
    note(
      at,
      `found ${shown(found, at)}, expected ${expected}${typeof found === "string" ? ", in square brackets" : ""}`,
    )
    return undefined
  }
  if (found.length < min || found.length > max) note(at, `found ${found.length}, expected ${expected}`)
  // One error for all elements beyond the bound is enough. Array.from fills gaps, which reading then refuses.
  return Array.from(found.slice(0, max))
}

function below(at: Place, part: string | number, isSecret = at.isSecret): Place {
  return { path: [...at.path, part], errors: at.errors, homeOf: at.homeOf, isSecret }
}

function shown(found: unknown, { isSecret }: Place): string {
  return isSecret ? describeSecret(found) : describe(found)
}

function note({ path, errors }: Place, message: string): void {
  errors.push({ path, message })
}

/** Whether the file has the key, whether or not its value is valid. */
export function has(table: Table, key: string): boolean {
  return Object.hasOwn(table.fields, key)
}

/** Records an error at `key` of the table, or at a path below it. */
export function refuse(table: Table, key: string | ConfigPath, message: string): void {
  table.errors.push({ path: [...table.path, ...(typeof key === "string" ? [key] : key)], message })
}

function sure<T>(draft: T | undefined): T {
  assert(draft !== undefined, "a value that could not be read has an error")
  return draft
}
