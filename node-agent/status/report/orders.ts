/** The standing orders of the whole cluster, as the status lists them. */

import { nodeId } from "../../../protocol/units.ts"
import { isObsolete, standingOrders } from "../../core/replicated/settings.ts"
import type { ServiceState } from "../../core/service/state.ts"
import type { Order } from "../../core/step/order-list.ts"
import { nameOf } from "../../core/step/step.ts"

export interface OrderStatus {
  readonly order: "stop" | "manual" | "auto" | "maintenance" | "move" | "standby"
  readonly service?: string
  readonly node?: string
  /** For the maintenance of a whole site. */
  readonly site?: string | undefined
  /** Missing if it is not known, for example because an agent before 0.4.0 took the order. */
  readonly by?: string
  readonly at_ms: number
}

export function ordersStatus(node: ServiceState): readonly OrderStatus[] | undefined {
  const orders = standingOrders(node)
    .filter((each) => each.value !== "running" && !isObsolete(node.config, each))
    .map((each) => ({ ...subjectOf(node, each), ...(each.by !== "" && { by: each.by }), at_ms: each.at }))
  return orders.length === 0 ? undefined : orders.sort((a, b) => a.at_ms - b.at_ms)
}

function subjectOf(node: ServiceState, { kind, subject, site, value }: Order): Omit<OrderStatus, "at_ms"> {
  switch (kind) {
    case "wanted":
      return { order: "stop", service: subject }
    case "mode":
      return { order: value === "manual" ? "manual" : "auto", service: subject }
    case "maintenance":
      return subject === "" ? { order: kind, site } : { order: kind, service: subject }
    case "preferred":
      return { order: "move", service: subject, node: nameOf(node, nodeId(Number(value))) }
    case "standby":
      return { order: kind, node: nameOf(node, nodeId(Number(subject))) }
  }
}
