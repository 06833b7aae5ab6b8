/** The quorum device's warning about the witness's certificate, and its way to the witness (SPEC A16). */
import { catalogue } from "../../../protocol/events/catalogue.ts"
import type { Reply, ReportedEvent } from "../../../protocol/witness/summaries.ts"
import { wallNow } from "../../host/kernel/clock.ts"

interface Reporter {
  readonly node: number
  /** As the witness knows it. */
  readonly name: string
  readonly incarnation: number
}

export class CertificateAlert {
  warning: string | undefined
  /** Only the last change matters. `firstPost` is the first post that had it. */
  #unsent: { readonly event: ReportedEvent; firstPost: number | undefined } | undefined
  #eventCount = 0

  checked(warning: string | undefined, { node, name, incarnation }: Reporter): void {
    if (warning === this.warning) return
    this.warning = warning
    this.#eventCount += 1
    const kind = warning === undefined ? "witness-certificate-renewed" : "witness-certificate-expiring"
    const event = {
      id: `${node}-${incarnation}-${this.#eventCount}`,
      kind,
      subject: name,
      severity: catalogue[kind].severity,
      at: wallNow(),
      detail: warning ?? "",
    }
    this.#unsent = { event, firstPost: undefined }
  }

  /** Each post has the event until the witness has stored it. */
  eventsFor(post: number): readonly ReportedEvent[] {
    if (this.#unsent === undefined) return []
    this.#unsent.firstPost ??= post
    return [this.#unsent.event]
  }

  answered(post: number, { shedding }: Pick<Reply, "shedding">): void {
    const firstPost = this.#unsent?.firstPost
    const isReceipt = shedding === undefined || shedding === "history"
    if (isReceipt && firstPost !== undefined && post >= firstPost) this.#unsent = undefined
  }
}
