/**
 * Decides when a running witness switches to a renewed certificate (SPEC A16).
 *
 * A renewal writes the key and the certificate one after the other, and not always atomically. So the files
 * count only when two checks in a row have found the same.
 */
import { ok, type Result } from "../../../../protocol/result.ts"
import { elapsed } from "../../../../protocol/units.ts"
import { monotonicNow, wallNow } from "../../kernel/clock.ts"
import { type Certificate, chainFaultOf, faultOf } from "./certificate.ts"

export interface RenewalOptions {
  readonly first: Certificate
  readonly load: () => Result<Certificate, string>
  /** The name or address under which nodes reach the witness. */
  readonly host: string
  readonly warn: (message: string) => void
}

export class CertificateRenewal {
  readonly #options: RenewalOptions
  #current: Certificate
  /** What the last check found, and what the last warning was about. */
  #found = ""
  #refused = ""

  constructor(options: RenewalOptions) {
    this.#options = options
    this.#current = options.first
  }

  /** Returns a certificate to switch to, once. */
  check(): Certificate | undefined {
    const loaded = this.#options.load()
    const found = loaded.kind === "ok" ? loaded.value.chain : loaded.error
    const isSettled = found === this.#found
    this.#found = found
    if (found === this.#current.chain) this.#refused = ""
    if (found === this.#current.chain || !isSettled) return undefined
    if (loaded.kind === "error") return this.#refuse(loaded.error)
    const { host } = this.#options
    const fault = faultOf(loaded.value.leaf, host)
    // If the current one has a fault too, the URL may name a proxy that does not check the name.
    if (fault !== undefined && fault !== faultOf(this.#current.leaf, host))
      return this.#refuse(`the new certificate ${fault}`)
    // A doubtful chain is still better than a certificate that has expired.
    const doubt = hasExpired(this.#current) ? undefined : chainFaultOf(loaded.value, this.#current)
    if (doubt !== undefined)
      return this.#refuse(`the new certificate ${doubt}; if that is intended, restart the witness`)
    this.#current = loaded.value
    return loaded.value
  }

  #refuse(reason: string): undefined {
    if (this.#refused !== this.#found) this.#options.warn(`${reason}; the previous certificate stays in use`)
    this.#refused = this.#found
    return undefined
  }
}

function hasExpired(certificate: Certificate): boolean {
  return certificate.leaf.validToDate.getTime() < wallNow() || chainFaultOf(certificate) !== undefined
}

/** In ms. An attempt that fails writes files, so it is not repeated with each check. */
const pinnedInterval = 3_600_000

/** A `load` for the self-signed certificate. `ensure` renews it if it expires soon. */
export function pinnedLoader(first: Certificate, ensure: RenewalOptions["load"]): RenewalOptions["load"] {
  let last: Result<Certificate, string> = ok(first)
  let lastAt = monotonicNow()
  return () => {
    if (elapsed(lastAt, monotonicNow()) < pinnedInterval) return last
    lastAt = monotonicNow()
    last = ensure()
    return last
  }
}
