/** The encryption of what nodes leave at the witness (SPEC K12): a nonce and AES-256-GCM, in base64url. */
import { randomBytes } from "node:crypto"
import { deflateRawSync, inflateRawSync } from "node:zlib"
import { assert } from "../../protocol/assert.ts"
import type { Binding, EnvelopeKey, EnvelopeKeys } from "../core/quorum/envelopes.ts"
import { createCryptography, type RingKey, ringKeyName } from "../host/files/cryptography.ts"

const nonceBytes = 12

/** The key that seals comes first. */
export function envelopeKeys([first, ...others]: readonly RingKey[]): EnvelopeKeys {
  assert(first !== undefined, "a node has a ring key")
  return [envelopeKey(first), ...others.map(envelopeKey)]
}

function envelopeKey(ringKey: RingKey): EnvelopeKey {
  const cryptography = createCryptography([ringKey])
  const derived = (purpose: Binding["purpose"]) => {
    const key = cryptography.deriveKey(ringKey.id, `quorumbeat envelope 1|${purpose}`)
    assert(key !== undefined, "the ring key was just installed")
    return key
  }
  const keys = { document: derived("document"), memo: derived("memo") }
  return {
    name: ringKeyName(ringKey),
    seal({ purpose, context }, text) {
      // A document is compressed already. A memo shrinks by more than base64 adds.
      const body = purpose === "document" ? Buffer.from(text, "base64") : deflateRawSync(text)
      const nonce = randomBytes(nonceBytes)
      const sealed = cryptography.seal(keys[purpose], nonce, Buffer.from(context), body)
      return Buffer.concat([nonce, sealed]).toString("base64url")
    },
    open({ purpose, context }, sealed) {
      const bytes = Buffer.from(sealed, "base64url")
      if (bytes.length < nonceBytes) return undefined
      const nonce = bytes.subarray(0, nonceBytes)
      const body = cryptography.open(keys[purpose], nonce, Buffer.from(context), bytes.subarray(nonceBytes))
      if (body === undefined) return undefined
      return purpose === "document" ? Buffer.from(body).toString("base64") : inflateRawSync(body).toString()
    },
  }
}
