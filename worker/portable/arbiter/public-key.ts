/** Validates public keys in configurations. */
import * as jose from "jose"

/** Whether a string is an Ed25519 public key in base64url, the only kind that a configuration accepts. */
export function isPublicKey(text: string): boolean {
  return /^[A-Za-z0-9_-]{43}$/.test(text) && jose.base64url.decode(text).length === 32
}
