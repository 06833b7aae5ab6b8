/**
 * When a server's certificate chain expires, and from when that deserves a warning (SPEC A16).
 *
 * A short-lived certificate always expires within two weeks, so its warning begins only when its automatic
 * renewal is overdue. ACME clients renew a server's certificate when a third or half of its life is left,
 * and Caddy renews its intermediate when a fifth is left.
 */
import { X509Certificate } from "node:crypto"
import type { DetailedPeerCertificate, TLSSocket } from "node:tls"
import { tryOr } from "../../../protocol/result.ts"
import { type WallTime, wallTime } from "../../../protocol/units.ts"

export interface CertificateExpiry {
  /** The subject of the CA certificate that expires. `undefined` if it is the server's own certificate. */
  readonly authority: string | undefined
  readonly expiresAt: WallTime
  readonly warnFrom: WallTime
}

export const warnedBeforeMs = 14 * 86_400_000
/** The warning period is at most this share of a certificate's life. */
const warnedShare = { server: 1 / 4, authority: 1 / 8 }
const chainLengthMax = 10

/** The server's certificate, followed by its issuers up to the trusted root. */
export function chainOf(socket: TLSSocket): readonly X509Certificate[] {
  const chain: DetailedPeerCertificate[] = []
  let next: DetailedPeerCertificate | undefined = socket.getPeerCertificate(true)
  // A root is its own issuer.
  while (next?.raw !== undefined && !chain.includes(next) && chain.length < chainLengthMax) {
    chain.push(next)
    next = next.issuerCertificate
  }
  return chain.map(({ raw }) => new X509Certificate(raw))
}

/** The certificate whose warning begins first. `trusted` returns the trusted authorities as PEM. */
export function expiryOf(
  chain: readonly X509Certificate[],
  trusted: () => readonly string[],
  now: WallTime,
): CertificateExpiry | undefined {
  const first = firstToWarn(chain)
  // Parsing all trusted authorities takes tens of milliseconds, so it is done only before a warning.
  const isAuthorityDue = first?.authority !== undefined && first.warnFrom <= now
  return isAuthorityDue ? firstToWarn(neededPart(chain, trusted())) : first
}

function firstToWarn(chain: readonly X509Certificate[]): CertificateExpiry | undefined {
  const expiries = chain.map((each, index) => expiryOfOne(each, index === 0 ? "server" : "authority"))
  return expiries.sort((a, b) => a.warnFrom - b.warnFrom)[0]
}

export function expiryOfOne(
  { subject, validFromDate, validToDate }: X509Certificate,
  role: keyof typeof warnedShare,
): CertificateExpiry {
  const expiresAt = wallTime(validToDate.getTime())
  const warnedBefore = Math.min(warnedBeforeMs, (expiresAt - validFromDate.getTime()) * warnedShare[role])
  // Node gives no subject if it is empty.
  const authority = role === "server" ? undefined : (subject ?? "").replaceAll("\n", ", ")
  return { authority, expiresAt, warnFrom: wallTime(Math.floor(expiresAt - warnedBefore)) }
}

export function dateText(time: WallTime): string {
  return `${new Date(time).toISOString().slice(0, 16).replace("T", " at ")} UTC`
}

/**
 * Ends the chain at the first trusted root. Servers also send cross-signed roots for old clients, and the
 * expiry of those does not matter here.
 */
function neededPart(
  chain: readonly X509Certificate[],
  trusted: readonly string[],
): readonly X509Certificate[] {
  const roots = trusted
    .flatMap((text) => tryOr(() => [new X509Certificate(text)], []))
    .filter((authority) => authority.checkIssued(authority))
    .sort((a, b) => b.validToDate.getTime() - a.validToDate.getTime())
  for (const [index, certificate] of chain.entries()) {
    const root = roots.find((each) => certificate.checkIssued(each) && certificate.verify(each.publicKey))
    if (root !== undefined) return [...chain.slice(0, index + 1), root]
  }
  return chain
}
