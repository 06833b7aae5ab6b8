/**
 * Lets a client trust the self-signed certificate of a witness without a certificate authority.
 *
 * The witness signs the certificate's public key with its Ed25519 key, which nodes already know, and puts the
 * signature into the subjectAltName as a URI. The TLS handshake proves that the server holds the private key
 * of the certificate, so its names and dates do not matter, and it can be replaced without telling any node.
 */
import { createPublicKey, type KeyObject, sign, verify, type X509Certificate } from "node:crypto"
import { witnessUriPrefix as uriPrefix } from "../http/certificate-fault.ts"

const pinPattern = new RegExp(`^URI:${uriPrefix}([\\w-]{86})$`)
/** Separates these signatures from the witness's replies, which are signed with the same key. */
const context = Buffer.from("quorumbeat witness certificate 1\0")
/** A witness has at most two keys. The limit bounds the work that an unknown server can cause. */
const pinsMax = 4

/** The subjectAltName URI by which the private `witnessKey` vouches for a certificate's public key. */
export function pinOf(certificateKey: KeyObject, witnessKey: KeyObject): string {
  return uriPrefix + sign(null, signedBytes(certificateKey), witnessKey).toString("base64url")
}

/** Whether one of the keys (base64url, as in `cluster.toml`) vouches for the certificate. Never throws. */
export function isPinned(certificate: X509Certificate, witnessKeys: readonly string[]): boolean {
  const signatures = (certificate.subjectAltName ?? "")
    .split(", ")
    .flatMap((name) => pinPattern.exec(name)?.[1] ?? [])
    .slice(0, pinsMax)
  return witnessKeys.some((key) => signatures.some((signature) => isSigned(certificate, key, signature)))
}

function isSigned(certificate: X509Certificate, witnessKey: string, signature: string): boolean {
  try {
    const key = createPublicKey({ format: "jwk", key: { kty: "OKP", crv: "Ed25519", x: witnessKey } })
    return verify(null, signedBytes(certificate.publicKey), key, Buffer.from(signature, "base64url"))
  } catch {
    // One of the two keys is malformed.
    return false
  }
}

function signedBytes(certificateKey: KeyObject): Buffer {
  return Buffer.concat([context, certificateKey.export({ type: "spki", format: "der" })])
}
