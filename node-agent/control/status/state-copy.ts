/**
 * The control process's copy of the node's state, from which it builds the status (SPEC H2).
 *
 * The core replaces parts of its state instead of changing them. So the real-time process finds what has
 * changed by comparing references, and sends only that. The few parts that change in place are sent whole.
 * The copy has no keys, frames or configuration documents, because the status reads none of them.
 */
import { deserialize, serialize } from "node:v8"
import type { NodeState } from "../../core/state.ts"
import { kinds } from "../../resources/kinds.ts"

/** The fields of an object or the entries of a map. */
export type Parts = Readonly<Record<string, unknown>>

/** How to get a new value from the one before. */
type Change =
  | { readonly value: unknown }
  | {
      readonly isMap: boolean
      /** All keys in their order. Undefined if they are the same as before. */
      readonly keys: readonly unknown[] | undefined
      readonly changes: ReadonlyMap<unknown, Change>
    }

/** The parts of the state that are replaced when they change. The result is not affected by later steps. */
export function replacedParts(node: NodeState): Parts {
  const { links, steadiness, random, sessions, kinds, readConfiguration, ring, left, ...parts } = node
  const peers = new Map<number, Parts>()
  for (const [id, peer] of node.peers)
    peers.set(id, { ...peer, health: peer.health && { ...peer.health, ...noServices } })
  return { ...parts, peers, ring: ring && { ...ring, ...noTraffic } }
}

/** The status takes the phases from the view. These lists would be sent again with each new measurement. */
const noServices = { services: [] }
const noTraffic = { outstanding: undefined, holding: undefined, healthSent: undefined, pending: [] }

/** Encodes what the receiver needs to get from `before` to the state of `node`, whose parts are `parts`. */
export function encodeChanges(node: NodeState, parts: Parts, before: Parts | undefined): string {
  const { links, steadiness, random } = node
  const whole = { links, steadiness, random, sessions: sessionsOf(node) }
  return serialize({ change: changeOf(before, parts), whole }).toString("base64")
}

/** Returns a new state, which shares its unchanged parts with `before`. */
export function applyChanges(before: NodeState | undefined, text: string): NodeState {
  const { change, whole } = deserialize(Buffer.from(text, "base64"))
  return { ...(changed(before, change) as Parts), ...whole, kinds }
}

/** The status needs only the incarnations and protocol versions of the peers, and the ids of the keys. */
function sessionsOf({ sessions: { versions, keyRing, peers } }: NodeState): Parts {
  const known = new Map<number, Parts>()
  for (const [id, { configured, proven }] of peers)
    known.set(id, {
      configured,
      proven: proven && { incarnation: proven.incarnation, versions: proven.versions },
    })
  return { versions, keyRing, peers: known }
}

/** Fields that hold a configuration document, or pieces of one. Each may have 400 kB. */
const documents: ReadonlySet<unknown> = new Set(["document", "fileDocument", "pieces"])

/** Undefined if nothing has changed. */
function changeOf(before: unknown, value: unknown): Change | undefined {
  const entries = entriesOf(value)
  if (entries === undefined) return { value }
  const isMap = value instanceof Map
  const known = before instanceof Map === isMap ? entriesOf(before) : undefined
  const changes = new Map<unknown, Change>()
  for (const [key, part] of entries) {
    const old = known?.get(key)
    if (part === old) continue
    const isDocument = !isMap && documents.has(key) && part !== undefined && part !== null
    const change = isDocument ? { value: "" } : changeOf(old, part)
    if (change !== undefined) changes.set(key, change)
  }
  const keys = [...entries.keys()]
  const hasSameKeys =
    known?.size === keys.length && [...known.keys()].every((key, index) => key === keys[index])
  return hasSameKeys && changes.size === 0
    ? undefined
    : { isMap, keys: hasSameKeys ? undefined : keys, changes }
}

function changed(before: unknown, change: Change | undefined): unknown {
  if (change === undefined) return before
  if ("value" in change) return change.value
  const known = before instanceof Map === change.isMap ? entriesOf(before) : undefined
  const entries = (change.keys ?? [...(known?.keys() ?? [])]).map(
    (key) => [key, changed(known?.get(key), change.changes.get(key))] as const,
  )
  return change.isMap ? new Map(entries) : Object.fromEntries(entries)
}

/** Undefined for anything but a map or a plain object. */
export function entriesOf(value: unknown): ReadonlyMap<unknown, unknown> | undefined {
  if (value instanceof Map) return value
  const isPlain =
    typeof value === "object" && value !== null && Object.getPrototypeOf(value) === Object.prototype
  return isPlain ? new Map(Object.entries(value)) : undefined
}
