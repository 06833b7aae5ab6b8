/** The reasons why a request to the witness fails, as the status and the log name them. */

/** Why a post failed. `refused:<word>` contains the witness's own reason. */
export type WitnessFault =
  | PostFault
  | EdgeFault
  | ReplyFault
  | `http-${number}`
  | "garbage"
  | "busy"
  | "no-witness"
  | "no-key"
  | `refused:${string}`

export type PostFault =
  | "timeout"
  | "connection-refused"
  | "connection-lost"
  | "unreachable"
  | "name-not-resolved"
  | "tls"
  | CertificateFault
  | ProxyFault
  | "oversized"
  | `network-${string}`

export type ProxyFault = "proxy-invalid" | "proxy-unreachable" | "proxy-password" | "proxy-refused"

export type CertificateFault =
  | "certificate-expired"
  | "certificate-not-yet-valid"
  | "certificate-other-witness"
  | "certificate-revoked"
  | "certificate-unknown-issuer"
  | "certificate-wrong-name"

export type EdgeFault =
  "cloudflare-quota" | "cloudflare-access" | "cloudflare-challenge" | "cloudflare-blocked"

/** Why a reply is rejected. Each reason appears as a word in logs and status. */
export type ReplyFault =
  | "not-signed"
  | "wrong-signature"
  | "wrong-type"
  | "malformed"
  | "other-cluster"
  | "other-addressee"
  | "other-echo"
