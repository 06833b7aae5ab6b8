/**
 * Standing orders (SPEC OR): what operators want until further notice. Every node keeps all orders of the
 * cluster in its record. The highest number wins for each subject, so orders may arrive late, twice or in any
 * sequence. They are in this layer because the record stores them.
 */
import type { SiteId, WallTime } from "../../../protocol/units.ts"
import type { StepState } from "./state.ts"

export interface Order extends OrderStamp {
  readonly kind: "wanted" | "mode" | "maintenance" | "preferred" | "standby"
  /** The name of a service, or the id of a node. Empty for the maintenance of a site. */
  readonly subject: string
  /** Set if the order concerns only this site. */
  readonly site?: SiteId | undefined
  /** Empty for a cancelled order, which is kept so that an older copy cannot bring the order back. */
  readonly value: string
  /** The configuration version that ended the order (SPEC OR6). */
  readonly until?: number | undefined
}

export interface OrderStamp {
  readonly number: number
  /** The configuration version under which the order was given. */
  readonly version: number
  /** For display. `by` is empty if the user is not known. */
  readonly by: string
  readonly at: WallTime
}

const none: readonly Order[] = []

export function ordersOf({ durable }: Pick<StepState, "durable">): readonly Order[] {
  return durable.state.orders ?? none
}

export function orderKey({ kind, subject, site }: Pick<Order, "kind" | "subject" | "site">): string {
  return `${kind} ${subject} ${site ?? ""}`
}

/** The list keeps this many orders that a configuration has ended. */
const endedMax = 64

/** The newest order on each subject, sorted. */
export function newestOrders(all: readonly Order[]): readonly Order[] {
  const newest = new Map(all.toSorted(compareOrders).map((each) => [orderKey(each), each]))
  const ended = [...newest.values()].filter(({ until }) => until !== undefined).sort(compareOrders)
  for (const each of ended.slice(0, -endedMax)) newest.delete(orderKey(each))
  return [...newest.keys()].sort().flatMap((key) => newest.get(key) ?? [])
}

/** Of two copies of one order, the one that ends first wins. */
function compareOrders(a: Order, b: Order): number {
  const endOf = ({ until = Number.MAX_SAFE_INTEGER }: Order): number => until
  return a.number - b.number || endOf(b) - endOf(a) || (textOf(a) < textOf(b) ? -1 : 1)
}

function textOf(order: Order): string {
  const { value, number, version, until, by, at } = order
  return [orderKey(order), value, number, version, until, by, at].join()
}

/** Only tells lists apart. Peers are authenticated, so it need not be cryptographic. */
export function ordersDigest(orders: readonly Order[]): string {
  if (orders.length === 0) return ""
  const text = orders.map(textOf).join()
  let low = 0x811c9dc5
  let high = 0x9e3779b9
  for (let index = 0; index < text.length; index++) {
    low = Math.imul(low ^ text.charCodeAt(index), 0x01000193)
    high = Math.imul(high ^ low ^ (high >>> 15), 0x85ebca6b)
  }
  return (high >>> 0).toString(36) + (low >>> 0).toString(36)
}
