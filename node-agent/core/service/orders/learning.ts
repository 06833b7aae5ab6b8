/** Makes standing orders from commands, and stores those of other nodes (SPEC OR1, OR2, OR6, OR7). */

import { wallTime } from "../../../../protocol/units.ts"
import { agreeOn } from "../../quorum/view.ts"
import { postSoon } from "../../quorum/witness-state.ts"
import { applyOrdered, isRepeated, type Ordering } from "../../replicated/apply.ts"
import type { Message } from "../../replicated/messages.ts"
import {
  isObsolete,
  type Setting,
  settingsIn,
  settingsOf,
  standingOrders,
  withOrders,
} from "../../replicated/settings.ts"
import type { OrderedState } from "../../replicated/state.ts"
import { markOf } from "../../ring/marks.ts"
import {
  newestOrders,
  type Order,
  type OrderStamp,
  orderKey,
  ordersDigest,
  ordersOf,
} from "../../step/order-list.ts"
import { updateOrders, withoutUnstored } from "../../step/order-state.ts"
import { persist } from "../../step/step.ts"
import { isCoordinator } from "../../ticket/reports/sites.ts"
import type { RemoteSite } from "../../ticket/state.ts"
import { isForeignTicket } from "../../ticket/votes.ts"
import type { ServiceState, ServiceStep } from "../state.ts"

/** Merges orders into the record, and applies them. The ring does not wait for the write. */
export function learnOrders(step: ServiceStep, learnt: readonly Order[]): void {
  const { node, now } = step
  const orders = newestOrders([...ordersOf(node), ...learnt].map((each) => endedIfObsolete(node, each)))
  const digest = ordersDigest(orders)
  if (digest === node.orders.digest || !node.orders.isKept) return
  updateOrders(node, { digest, write: persist(step, { orders }), nextRequest: now, ...withoutUnstored(node) })
  agreeOn(node, node.ordered)
  if (isCoordinator(node) && node.orders.atWitness?.digest !== digest) postSoon(node)
}

/** A step of a longer change, or a file that was edited on some nodes only, ends nothing. */
function endedIfObsolete(node: ServiceState, order: Order): Order {
  const { config, configuration } = node
  if (order.until !== undefined || order.version >= config.version || config.nextStep !== undefined)
    return order
  const isSettled = markOf(node).confirmed || configuration.isAgreed
  return isSettled && isObsolete(config, order) ? { ...order, until: config.version } : order
}

const userCharactersMax = 32

/** The number exceeds all known ones on these subjects. The time decides only between unrelated orders. */
export function stampFor(node: ServiceState, settings: readonly Setting[], by = ""): OrderStamp {
  const keys = settings.map(orderKey)
  const earlier = [
    ...ordersOf(node).filter((each) => keys.includes(orderKey(each))),
    ...node.operator.requests.flatMap(({ stamp }) => stamp ?? []),
  ]
  const at = wallTime(Math.floor(node.wall))
  // The number after an order is reserved for the end of a preference.
  const number = Math.max(at, 2, ...earlier.map((each) => each.number + 2))
  return { number, version: node.config.version, by: by.slice(0, userCharactersMax), at }
}

/** Like `applyOrdered`, and stores the orders that the message gives or ends. */
export function applyWithOrders(
  step: ServiceStep,
  state: OrderedState,
  message: Message,
  at: Ordering,
): OrderedState {
  const { node } = step
  if ((message.kind === "command" || message.kind === "setting") && !isRepeated(state, message, at.origin)) {
    const { command, stamp } = message
    const settings = settingsOf(node, command)
    if (stamp === undefined) adoptSettings(step, settings)
    else
      learnOrders(
        step,
        settings.map((each) => ({ ...each, ...stamp })),
      )
  }
  if (message.kind === "phase" && message.startFailed === true) {
    const ended = ordersOf(node).filter(
      ({ kind, subject, value }) =>
        kind === "preferred" && subject === message.service && value === String(at.origin),
    )
    learnOrders(
      step,
      ended.map((each) => ({ ...each, value: "", number: each.number + 1 })),
    )
  }
  return applyOrdered(state, message, at)
}

/** Takes over the settings of a state that only older agents have kept. A memo overrides no order. */
export function adoptOlderState(
  step: ServiceStep,
  state: Omit<OrderedState, "number">,
  from: "members" | "memo",
): void {
  const { node } = step
  const own = settingsIn(node, withOrders(node, state))
  const changed = settingsIn(node, state).filter(({ value }, index) => value !== own[index]?.value)
  adoptSettings(step, changed, from === "memo" ? { number: 1 } : {})
}

/** An older agent's setting holds for its own site, so that of a standby site must not reach the holder. */
function adoptSettings(
  step: ServiceStep,
  settings: readonly Setting[],
  override: Partial<OrderStamp> = {},
): void {
  const { node } = step
  const isOwn = ({ kind, subject, site }: Setting): boolean => {
    if (kind === "standby" || site !== undefined) return (site ?? node.self.site) === node.self.site
    const ticket = node.config.services.find(({ name }) => name === subject)?.ticket
    if (ticket === undefined || isForeignTicket(node, ticket)) return false
    return (node.tickets.get(ticket)?.pledge?.site ?? node.self.site) === node.self.site
  }
  learnOrders(
    step,
    settings.filter(isOwn).map((each) => ({ ...each, ...stampFor(node, [each]), ...override })),
  )
}

/** Whether an order of another node, unknown when this one was given, has a higher number. */
export function isOverridden(
  node: ServiceState,
  settings: readonly Setting[],
  { number }: OrderStamp,
): boolean {
  const own = [
    number + 1,
    ...node.operator.requests.flatMap(({ stamp }) => (stamp && stamp.number > number ? [stamp.number] : [])),
  ]
  const rivals = ordersOf(node).filter((each) => !own.includes(each.number))
  return settings.some((each) =>
    rivals.some((rival) => orderKey(rival) === orderKey(each) && rival.value !== each.value),
  )
}

/** Follows the stops that a holder with only older agents reports, so that they outlast its upgrade. */
export function adoptOlderStops(step: ServiceStep, held: RemoteSite["held"]): void {
  const { node } = step
  for (const { name: subject, mode } of node.config.services) {
    const state = held?.get(subject)
    if (state === undefined || state === "maintenance" || mode === "manual") continue
    const stop = standingOrders(node).find((each) => each.subject === subject && each.value === "stopped")
    // A stop with a user was given to a newer agent, and the holder has only missed it.
    if (state === "stopped" ? stop !== undefined : stop?.by !== "") continue
    const setting = { kind: "wanted", subject, value: state === "stopped" ? state : "running" } as const
    learnOrders(step, [{ ...setting, ...stampFor(node, [setting]) }])
  }
}
