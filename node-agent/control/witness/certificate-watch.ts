/**
 * Warns before the certificate of the witness, or of its TLS proxy, expires (SPEC A16).
 *
 * Each check is a full TLS handshake on a connection of its own, because the connections of the posts can
 * outlive a certificate. It sends no request, so it costs no quota.
 */
import type { Result } from "../../../protocol/result.ts"
import { type CertificateExpiry, dateText } from "../../host/http/certificate-expiry.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import type { PostFault } from "../../status/report/witness-faults.ts"

export interface CertificateWatchOptions {
  /** Resolves with `undefined` if the dates do not matter: for plain HTTP, and for a pinned certificate. */
  readonly inspect: () => Promise<Result<CertificateExpiry | undefined, PostFault>>
  /** Gets the first result, and then each change. `undefined`: no certificate expires soon. */
  readonly report: (warning: string | undefined) => void
}

/** In ms. The short interval applies during a warning and after a failed check. */
const intervals = { first: 5_000, short: 60_000, usual: 3_600_000 }

export class CertificateWatch {
  readonly #options: CertificateWatchOptions
  #timer: NodeJS.Timeout | undefined
  #reported: { readonly warning: string | undefined } | undefined
  #isClosed = false

  constructor(options: CertificateWatchOptions) {
    this.#options = options
    this.#checkAfter(intervals.first)
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }

  #checkAfter(pause: number): void {
    this.#timer = setTimeout(() => void this.#check(), pause).unref()
  }

  async #check(): Promise<void> {
    const inspected = await this.#options.inspect()
    if (this.#isClosed) return
    if (inspected.kind === "error") {
      // Any other fault says nothing about the dates, so a warning stays as it is.
      if (inspected.error === "certificate-expired") this.#report("the witness's certificate has expired")
      return this.#checkAfter(intervals.short)
    }
    const expiry = inspected.value
    const untilWarning = expiry === undefined ? Number.POSITIVE_INFINITY : expiry.warnFrom - wallNow()
    this.#report(expiry !== undefined && untilWarning <= 0 ? warningOf(expiry) : undefined)
    if (expiry === undefined || untilWarning > 0)
      return this.#checkAfter(Math.min(untilWarning, intervals.usual))
    // A certificate is still valid during the second that it names.
    const untilExpired = Math.max(expiry.expiresAt - wallNow(), 0) + 1_000
    this.#checkAfter(Math.min(untilExpired, intervals.short))
  }

  #report(warning: string | undefined): void {
    if (this.#reported !== undefined && this.#reported.warning === warning) return
    this.#reported = { warning }
    this.#options.report(warning)
  }
}

/** The subject comes from the network. */
const subjectCharactersMax = 100

function warningOf({ authority, expiresAt }: CertificateExpiry): string {
  const subject = authority?.replace(/[^ -~]/g, "?").slice(0, subjectCharactersMax)
  const which = subject === undefined ? "certificate" : `CA certificate "${subject}"`
  return `the witness's ${which} expires on ${dateText(expiresAt)}`
}
