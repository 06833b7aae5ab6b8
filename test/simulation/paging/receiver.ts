/** A paging service that merges notifications by their key, as PagerDuty does, and that sometimes fails. */
import { draw, type Random } from "../../../node-agent/core/step/random.ts"
import { addressed, readAlertFile } from "../../../node-agent/paging/page.ts"
import { assert } from "../../../protocol/assert.ts"
import type { WallTime } from "../../../protocol/units.ts"
import type { Notification } from "../../../worker/portable/alerts/notification.ts"
import type { AttemptResult } from "../../../worker/portable/alerts/outbox/outbox.ts"

const read = readAlertFile(
  `[[receiver]]\nname = "pager"\nkind = "pagerduty"\nrouting_key = "${"0".repeat(32)}"\n`,
)
assert(read.kind === "ok", "the simulated rules are valid")
/** The default rules with one receiver, for the witness and for the nodes. */
export const alertFile = read.value

/** Bounds the delay of a page, so that the oracle can set a deadline. */
const failuresInRowMax = 3

export class SimulatedReceiver {
  /** The share of attempts that fail. */
  failing = 0
  /** The senders that cannot reach it, for example `node 1`. */
  readonly blocked = new Set<string>()
  onDelivery: (sender: string, notification: Notification) => void = () => undefined
  readonly received: Notification[] = []
  /** By key: the pages that have not been resolved. */
  readonly open = new Map<string, Notification>()
  /** By notification. */
  readonly #failures = new Map<string, number>()
  readonly #random: Random
  readonly #trace: (line: string) => void

  constructor(random: Random, trace: (line: string) => void) {
    this.#random = random
    this.#trace = trace
  }

  attempt(sender: string, queued: Notification, now: WallTime): AttemptResult {
    const notification = addressed(queued)
    const { id, action, dedupKey } = notification
    const made = { startedAt: now, now, chance: draw(this.#random) }
    const failures = this.#failures.get(id) ?? 0
    const fails =
      this.blocked.has(sender) || (failures < failuresInRowMax && draw(this.#random) < this.failing)
    this.#trace(`${sender} ${fails ? "fails to send" : "sends"} ${dedupKey} ${describePage(notification)}`)
    if (fails) {
      this.#failures.set(id, failures + 1)
      return { ...made, status: 503, outcome: { kind: "transient", reason: "unavailable" } }
    }
    this.onDelivery(sender, notification)
    this.received.push(notification)
    if (action === "resolve") this.open.delete(dedupKey)
    else this.open.set(dedupKey, notification)
    return { ...made, status: 202, outcome: { kind: "delivered", reason: "accepted", reference: undefined } }
  }
}

/** For example `trigger: node-down node n1`. */
export function describePage({ action, incidents }: Notification): string {
  return `${action}: ${incidents.map(({ kind, subject }) => `${kind} ${subject}`).join(", ")}`
}
