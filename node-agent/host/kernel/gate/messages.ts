/** Tables, chains and sets as nfnetlink messages (linux/netfilter/nf_tables.h). */
import { int32 } from "../native.ts"
import {
  attribute,
  createFlag,
  dumpFlags,
  nested,
  netlinkMessage,
  requestFlag,
  textAttribute,
} from "../netlink.ts"
import { data, duration, type Encoded, metaKeys, number, verdictData } from "./expressions.ts"

export interface Table {
  readonly family: "inet" | "arp"
  readonly name: string
}

const families = { inet: 1, arp: 3 }
const subsystem = 10
const appendFlag = 0x800
const batchBegin = 0x10
const batchEnd = 0x11
const messageTypes = {
  newTable: 0,
  getTable: 1,
  deleteTable: 2,
  newChain: 3,
  newRule: 6,
  getRules: 7,
  deleteRules: 8,
  newSet: 9,
  newElements: 12,
  getElements: 13,
  deleteElements: 14,
  getGeneration: 16,
}

/**
 * One transaction. The kernel applies it atomically, after those that other programs have begun. With a
 * `generation`, the kernel refuses it if the ruleset has changed since then.
 */
export function batch(messages: Encoded, generation?: number): Uint8Array {
  const edge = (type: number, ...rest: Encoded) =>
    netlinkMessage(type, requestFlag, [Uint8Array.of(0, 0, 0, subsystem), ...rest])
  const condition = generation === undefined ? [] : [number(1, generation)]
  return Buffer.concat([edge(batchBegin, ...condition), ...messages, edge(batchEnd)])
}

function message(type: keyof typeof messageTypes, table: Table, flags: number, ...rest: Encoded): Uint8Array {
  const parts = [Uint8Array.of(families[table.family], 0, 0, 0), textAttribute(1, table.name), ...rest]
  return netlinkMessage((subsystem << 8) | messageTypes[type], requestFlag | flags, parts)
}

/** `owner`: only the sending socket can change the table. `persist`: it outlives that socket (Linux 6.9). */
export const tableFlags = { owner: 2, persist: 4 } as const

export const addTable = (table: Table, flags?: number): Uint8Array =>
  message("newTable", table, createFlag, ...(flags === undefined ? [] : [number(2, flags)]))

/** Adds the table first, because deleting a missing table is an error. */
export const removeTable = (table: Table): Encoded => [addTable(table), message("deleteTable", table, 0)]

export type Hook = "prerouting" | "input" | "forward" | "output" | "postrouting"
const hooks: Readonly<Record<Table["family"], readonly Hook[]>> = {
  inet: ["prerouting", "input", "forward", "output", "postrouting"],
  arp: ["input", "output"],
}

/** Creates the chain, or replaces its rules. `at` has the hook and the priority of a base chain. */
export function chain(
  table: Table,
  name: string,
  rules: readonly Encoded[],
  at?: readonly [Hook, number],
): Encoded {
  const hook = at && [
    nested(4, number(1, hooks[table.family].indexOf(at[0])), number(2, at[1])),
    textAttribute(7, "filter"),
  ]
  const named = textAttribute(2, name)
  return [
    message("newChain", table, createFlag, textAttribute(3, name), ...(hook ?? [])),
    message("deleteRules", table, 0, named),
    ...rules.map((rule) => message("newRule", table, createFlag | appendFlag, named, nested(4, ...rule))),
  ]
}

/** The kernel needs only the length in bytes. The rest tells `nft` how to print the set. */
export interface DataType {
  readonly length: number
  readonly id: number
  readonly isHostOrder?: true
  /** For a type whose name `nft` cannot read back: it prints `typeof meta KEY` instead. */
  readonly typeOf?: keyof typeof metaKeys
}

export const types = {
  4: { id: 7, length: 4 },
  6: { id: 8, length: 16 },
  device: { id: 41, length: 16 },
  port: { id: 13, length: 2 },
  mark: { id: 19, length: 4, isHostOrder: true },
  class: { id: 23, length: 4, isHostOrder: true },
  word: { id: 4, length: 4, isHostOrder: true, typeOf: "length" },
  time: { id: 43, length: 8, isHostOrder: true, typeOf: "time" },
  verdict: { id: 0xffff_ff00, length: 0 },
} as const satisfies Record<string, DataType>

export const pairOf = (first: DataType, second: DataType): DataType => ({
  id: (first.id << 6) | second.id,
  length: first.length + second.length,
})

const setFlags = { map: 0x8, timeout: 0x10, dynamic: 0x20 }
/** A full set would close the gate. Expired elements stay while another program's transaction lasts. */
const dynamicSize = 2 ** 20

export const set = (table: Table, name: string, key: DataType): Uint8Array =>
  newSet(table, name, key, userData(key))

export const map = (table: Table, name: string, key: DataType, value: DataType): Uint8Array =>
  newSet(
    table,
    name,
    key,
    number(3, setFlags.map),
    number(6, value.id),
    number(7, value.length),
    userData(key, value),
  )

/** A set that rules change. */
export const dynamicSet = (table: Table, name: string, key: DataType): Uint8Array =>
  newSet(
    table,
    name,
    key,
    number(3, setFlags.timeout | setFlags.dynamic),
    nested(9, number(1, dynamicSize)),
    userData(key),
  )

/** Name (2), key type (4), key length (5), and an id (10), which the kernel requires. */
function newSet(table: Table, name: string, { id, length }: DataType, ...rest: Encoded): Uint8Array {
  const described = [textAttribute(2, name), number(4, id), number(5, length), number(10, 1)]
  return message("newSet", table, createFlag, ...described, ...rest)
}

/** libnftnl/udata.h: the byte orders of key (0) and value (1), and the key's expression (3). */
function userData(key: DataType, value?: DataType): Uint8Array {
  const entry = (type: number, ...parts: Encoded) => {
    const bytes = Buffer.concat(parts)
    return Buffer.concat([Uint8Array.of(type, bytes.length), bytes])
  }
  const order = ({ isHostOrder }: DataType) => int32(isHostOrder ? 1 : 2)
  const metaExpression = 9
  const typeOf =
    key.typeOf && entry(3, entry(0, int32(metaExpression)), entry(1, entry(0, int32(metaKeys[key.typeOf]))))
  const entries = [entry(0, order(key)), value && entry(1, order(value)), typeOf]
  return attribute(13, ...entries.filter((each) => each !== undefined))
}

export interface Element {
  readonly key: Uint8Array
  /** A string is the chain to jump to. */
  readonly value?: Uint8Array | string
  /** In ms. */
  readonly timeout?: number
}

/** An attribute has at most 64 KiB. */
const elementsPerMessage = 500

/** Replaces the elements of a set. */
export function elements(table: Table, name: string, list: readonly Element[]): Encoded {
  const named = textAttribute(2, name)
  const messages = [message("deleteElements", table, 0, named)]
  for (let at = 0; at < list.length; at += elementsPerMessage) {
    const some = list.slice(at, at + elementsPerMessage).map(element)
    messages.push(message("newElements", table, createFlag, named, nested(3, ...some)))
  }
  return messages
}

function element({ key, value, timeout }: Element): Uint8Array {
  const parts = [data(1, key)]
  if (value !== undefined)
    parts.push(typeof value === "string" ? verdictData(2, "jump", value) : data(2, value))
  if (timeout !== undefined) parts.push(duration(4, timeout))
  return nested(1, ...parts)
}

/** Queries are not batched, and wait for no transaction. */
export const tableQuestion = (table: Table): Uint8Array => message("getTable", table, 0)
export const rulesQuestion = (table: Table): Uint8Array => message("getRules", table, dumpFlags)
export const elementsQuestion = (table: Table, name: string): Uint8Array =>
  message("getElements", table, dumpFlags, textAttribute(2, name))

/** The answer counts the transactions of all programs. */
export const generationQuestion = (): Uint8Array =>
  netlinkMessage((subsystem << 8) | messageTypes.getGeneration, requestFlag, [new Uint8Array(4)])
