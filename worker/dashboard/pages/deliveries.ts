/** Notifications with their attempts. */
import { type Element, h } from "../element.ts"
import type { Tone } from "../overview.ts"
import { timeText } from "../time.ts"
import { badge, button, section, table } from "./parts.ts"

/** In the format of the witness API. */
export interface DeliveryRow {
  readonly id: string
  readonly state: string
  readonly receiver: string
  readonly action: string
  readonly incidents: readonly { readonly title: string }[]
  readonly attempts: number
  readonly reason: string
  readonly posted_at_ms: number
}

const tones: Readonly<Record<string, Tone>> = { delivered: "good", pending: "between" }

export function deliveries(rows: readonly DeliveryRow[], canOperate: boolean): Element {
  if (rows.length === 0) return section("Deliveries", h("p", null, "No notifications yet."))
  return section(
    "Deliveries",
    table(
      "Deliveries",
      ["Time", "Receiver", "About", "State", "Attempts", "Reason", ...(canOperate ? ["Action"] : [])],
      rows.map(({ id, state, receiver, action, incidents, attempts, reason, posted_at_ms }) => [
        timeText(posted_at_ms),
        receiver,
        `${action}: ${incidents.map(({ title }) => title).join("; ")}`,
        badge(state, tones[state] ?? "bad"),
        String(attempts),
        reason,
        ...(canOperate
          ? [
              state === "pending"
                ? undefined
                : button({
                    label: "Send again",
                    about: `notification to ${receiver}`,
                    request: { method: "POST", path: `deliveries/${id}/replay` },
                  }),
            ]
          : []),
      ]),
    ),
  )
}
