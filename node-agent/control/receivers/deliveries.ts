/** Remembers which receivers did not accept this node's last notification, for its status. */
import type { Receiver } from "../../paging/page.ts"
import type { FailingReceiver } from "../../status/report/answer.ts"

export class LastDeliveries {
  /**
   * The reason of each failure, by the receiver's settings. A request that was sent with earlier settings can
   * end after a change, and its outcome says nothing about the new settings.
   */
  readonly #reasons = new Map<string, string>()

  /** `outcome` is undefined if nothing was sent. Its reason contains no secret. */
  note(receiver: Receiver, outcome: { readonly kind: string; readonly reason: string } | undefined): void {
    if (outcome === undefined) return
    if (outcome.kind === "delivered") this.#reasons.delete(settingsOf(receiver))
    else this.#reasons.set(settingsOf(receiver), outcome.reason)
  }

  /** Forgets the failures of receivers that were changed or removed. */
  keepOnly(receivers: readonly Receiver[]): void {
    const current = new Set(receivers.map(settingsOf))
    for (const settings of this.#reasons.keys()) if (!current.has(settings)) this.#reasons.delete(settings)
  }

  failingOf(receivers: readonly Receiver[]): readonly FailingReceiver[] {
    return receivers.flatMap((receiver) => {
      const reason = this.#reasons.get(settingsOf(receiver))
      return reason === undefined ? [] : [{ receiver: receiver.name, reason }]
    })
  }
}

function settingsOf(receiver: Receiver): string {
  return JSON.stringify(receiver)
}
