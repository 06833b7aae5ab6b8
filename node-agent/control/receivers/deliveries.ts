/** Remembers which receivers did not accept this node's last notification, for its status. */
import type { Receiver } from "../../paging/page.ts"
import type { FailingReceiver } from "../../status/report/answer.ts"

export class LastDeliveries {
  readonly #failed = new Map<string, { readonly settings: string; readonly reason: string }>()

  /** `outcome` is undefined if nothing was sent. Its reason contains no secret. */
  note(receiver: Receiver, outcome: { readonly kind: string; readonly reason: string } | undefined): void {
    if (outcome === undefined) return
    if (outcome.kind === "delivered") this.#failed.delete(receiver.name)
    else this.#failed.set(receiver.name, { settings: JSON.stringify(receiver), reason: outcome.reason })
  }

  /** A failure says nothing about a receiver whose settings have changed since. */
  failingOf(receivers: readonly Receiver[]): readonly FailingReceiver[] {
    return receivers.flatMap((receiver) => {
      const failed = this.#failed.get(receiver.name)
      if (failed === undefined || failed.settings !== JSON.stringify(receiver)) return []
      return [{ receiver: receiver.name, reason: failed.reason }]
    })
  }
}
