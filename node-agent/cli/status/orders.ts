/** The standing orders in `quorumbeat status`, each with who gave it and when. */
import { printable } from "../../../protocol/printable.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { secondText } from "../../status/verdict/words.ts"

export function orderLines({ orders = [] }: NodeStatus): readonly string[] {
  return orders.map(({ order, service, node, site, by, at_ms }) => {
    const subject = site === undefined ? [service, node].filter(Boolean).join(" to ") : `site ${site}`
    return `${order} ${subject}: by ${printable(by ?? "an unknown user")}, ${secondText(at_ms)}`
  })
}
