/** Notifications with their attempts. */
import { type Child, type Element, h } from "../element.ts"
import { time } from "../time.ts"
import { countText } from "../words.ts"
import { badge, button, empty, heading, note, panel, table } from "./parts.ts"

/** In the format of the witness API. */
export interface DeliveryRow {
  readonly id: string
  readonly state: string
  readonly receiver: string
  readonly action: string
  readonly repeat: number
  readonly escalation: number
  readonly incidents: readonly { readonly id: string; readonly title: string }[]
  /** Incidents of the notification that are not listed. */
  readonly omitted: number
  readonly attempts: number
  readonly reason: string
  readonly posted_at_ms: number
  readonly next_at_ms?: number
}

export function deliveries(rows: readonly DeliveryRow[], hasMore: boolean, canOperate: boolean): Element {
  const failed = rows.filter(({ state }) => state === "dead").length
  const rules = h("a", { href: "rules" }, "rules")
  return h(
    "div",
    { class: "lists" },
    heading(
      "Deliveries",
      `Notifications to your receivers, newest first.${failed === 0 ? "" : ` ${failed} failed.`}`,
    ),
    panel(
      rows.length === 0
        ? empty("bell", "No notifications yet", "The ", rules, " say who is notified of an incident.")
        : deliveryTable(rows, canOperate),
      hasMore ? note(`Only the newest ${rows.length} are shown.`) : undefined,
    ),
  )
}

export function deliveryTable(rows: readonly DeliveryRow[], canOperate: boolean): Element {
  return table(
    "Deliveries",
    ["About", "Receiver", "State", "Time", ...(canOperate ? ["Actions"] : [])],
    rows.map((row) => ({
      key: row.id,
      class: row.state === "dead" ? "urgent" : "",
      cells: [
        about(row),
        row.receiver,
        h("div", null, stateBadge(row), attemptsOf(row)),
        time(row.posted_at_ms),
        ...(canOperate ? [replayButton(row)] : []),
      ],
    })),
  )
}

function about(row: DeliveryRow): Element {
  const [lead, ...others] = row.incidents
  const more = others.length + row.omitted
  return h(
    "div",
    null,
    lead && h("a", { href: `incidents?id=${lead.id}` }, lead.title),
    h("small", null, purposeOf(row), more === 0 ? undefined : `, with ${countText(more, "other incident")}`),
  )
}

function purposeOf({ action, repeat, escalation }: DeliveryRow): string {
  if (action === "resolve") return "Resolution"
  if (action === "acknowledge") return "Acknowledgement"
  const purpose = repeat > 0 ? `Reminder ${repeat}` : action === "update" ? "Update" : "Alert"
  return escalation > 0 ? `${purpose}, escalation step ${escalation}` : purpose
}

function stateBadge({ state, attempts }: DeliveryRow): Element {
  if (state === "delivered") return badge("Delivered", "good")
  if (state === "dropped") return badge("Dropped", "plain", "silent")
  if (state !== "pending") return badge("Failed", "bad")
  return attempts === 0 ? badge("Waiting", "plain", "clock") : badge("Retrying", "warn", "clock")
}

function attemptsOf({ state, attempts, reason, next_at_ms }: DeliveryRow): Child {
  if (state === "delivered") return attempts > 1 ? h("small", null, `at attempt ${attempts}`) : undefined
  const text = [reason, attempts === 0 ? "" : countText(attempts, "attempt")].filter((part) => part !== "")
  const next = next_at_ms === undefined || attempts === 0 ? [] : ["; next at ", time(next_at_ms, "second")]
  return h("small", null, text.join("; "), ...next)
}

function replayButton({ id, state, receiver }: DeliveryRow): Child {
  if (state === "pending") return undefined
  return button({
    label: "Send again",
    about: `notification to ${receiver}`,
    request: { method: "POST", path: `deliveries/${id}/replay` },
    ...(state === "dead"
      ? {}
      : { confirm: `Send this notification to ${receiver} again? It may page someone.` }),
  })
}
