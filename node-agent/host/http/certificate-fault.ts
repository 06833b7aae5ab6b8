/** Problems with a server's certificate, each with a code for the status and a message for the operator. */

import { codeOf } from "../../../protocol/result.ts"
import type { CertificateFault } from "../../status/report/witness-faults.ts"

/** Begins the subjectAltName URI by which a witness key vouches for a self-signed certificate. */
export const witnessUriPrefix = "urn:quorumbeat:witness:"

/** Returns `undefined` if the connection error has another cause. */
export function certificateFault(cause: unknown): CertificateFault | undefined {
  switch (codeOf(cause)) {
    case "CERT_HAS_EXPIRED":
      return "certificate-expired"
    case "CERT_NOT_YET_VALID":
      return "certificate-not-yet-valid"
    case "CERT_REVOKED":
      return "certificate-revoked"
    case "ERR_TLS_CERT_ALTNAME_INVALID":
      return "certificate-wrong-name"
    case "DEPTH_ZERO_SELF_SIGNED_CERT":
    case "SELF_SIGNED_CERT_IN_CHAIN":
    case "UNABLE_TO_GET_ISSUER_CERT":
    case "UNABLE_TO_GET_ISSUER_CERT_LOCALLY":
    case "UNABLE_TO_VERIFY_LEAF_SIGNATURE":
    case "CERT_SIGNATURE_FAILURE":
    case "CERT_UNTRUSTED":
      return "certificate-unknown-issuer"
    default:
      return undefined
  }
}

/** Whether a new or renewed CA certificate on this machine may repair the fault. */
export function mayNeedAuthority(fault: string | undefined): boolean {
  return fault === "certificate-unknown-issuer" || fault === "certificate-expired"
}

export const certificateAdvice: Readonly<Record<CertificateFault, string>> = {
  "certificate-expired": "its certificate has expired; renew it, or correct the clock of this machine",
  "certificate-not-yet-valid": "its certificate is not valid yet; correct the clock of this machine",
  "certificate-other-witness":
    "another witness answers at this address: its certificate is not signed by the expected witness key. Check " +
    "the URL; if the witness was set up again, run `quorumbeat witness add INVITATION --replace` on a node",
  "certificate-revoked": "its certificate was revoked; replace it",
  "certificate-unknown-issuer":
    "this machine does not trust the authority that issued its certificate; copy the authority's " +
    "certificate to /etc/quorumbeat/witness-ca.pem",
  "certificate-wrong-name": "its certificate was issued for a different host name",
}
