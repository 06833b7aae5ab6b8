/**
 * Encrypts the receivers' secrets for storage: AES-256-GCM with a key from a Worker secret. A copy of the
 * storage or a log of it then reveals nothing. Pure except for WebCrypto.
 *
 * The keys are `id:base64` of 32 bytes each, newest first, separated by spaces. The first key encrypts, all
 * keys decrypt. To rotate, put a new key in front and remove the old one later. Stored secrets are encrypted
 * again with the new key when the receivers change and when the object has restarted and needs them.
 *
 * Without such a key, one is derived from the witness's own key (HKDF), which must then not be lost. The
 * derived key always stays valid for decryption, so secrets that it encrypted can still be read after a key
 * was set.
 *
 * Format: `sealed.1.<key id>.<nonce>.<ciphertext>`, with base64url. `context` names the owner of the secrets
 * and is authenticated, so that the secrets of one cluster cannot be decrypted as those of another.
 */

import * as jose from "jose"
import { parseJson } from "../../../protocol/json.ts"
import { err, ok, type Result, tryOr } from "../../../protocol/result.ts"

/** The type's name differs between runtimes. */
type CryptoKey = Awaited<ReturnType<typeof crypto.subtle.importKey>>

export interface SealingKey {
  readonly id: string
  readonly key: CryptoKey
}

/** The first key encrypts, all keys decrypt. */
export type KeyRing = readonly [SealingKey, ...SealingKey[]]

export type SealingFault = "key-malformed" | "key-twice" | "no-key"
export type OpeningFault = "not-sealed" | "unknown-key" | "damaged"

const keyBytes = 32
/** Random nonces of 96 bits are safe for 2^32 uses of a key: 136 years at one per second. */
const nonceBytes = 12
const keyIdPattern = /^[A-Za-z0-9_-]{1,32}$/
const derivedId = "witness"

/** Reads the keys from the Worker's secret. The last keys of the ring are derived from `witnessKey`. */
export async function readKeyRing(
  secret: string | undefined,
  witnessKey: string | undefined,
): Promise<Result<KeyRing, SealingFault>> {
  const keys: SealingKey[] = []
  for (const text of (secret ?? "").split(/\s+/).filter((each) => each !== "")) {
    const [id = "", encoded = "", ...rest] = text.split(":")
    const bytes = decoded(encoded)
    if (rest.length > 0 || !keyIdPattern.test(id) || id === derivedId || bytes?.length !== keyBytes)
      return err("key-malformed")
    if (keys.some((key) => key.id === id)) return err("key-twice")
    keys.push({
      id,
      key: await crypto.subtle.importKey("raw", bytes, "AES-GCM", false, ["encrypt", "decrypt"]),
    })
  }
  const texts = witnessKey === undefined || witnessKey === "" ? [] : spellingsOf(witnessKey.trim())
  const derived = await Promise.all(texts.map(derivedKey))
  const [first, ...others] = [...keys, ...derived]
  return first === undefined ? err("no-key") : ok([first, ...others])
}

export async function sealText([{ id, key }]: KeyRing, text: string, context: string): Promise<string> {
  const nonce = crypto.getRandomValues(new Uint8Array(nonceBytes))
  const plain = new TextEncoder().encode(text)
  const sealed = await crypto.subtle.encrypt(parameters(nonce, id, context), key, plain)
  const encoded = [nonce, new Uint8Array(sealed)].map((bytes) => jose.base64url.encode(bytes))
  return ["sealed", "1", id, ...encoded].join(".")
}

/** Decrypts a text. The error reveals nothing about the text. */
export async function openText(
  ring: KeyRing,
  sealed: string,
  context: string,
): Promise<Result<string, OpeningFault>> {
  const parts = partsOf(sealed)
  if (parts === undefined) return err("not-sealed")
  const candidates = ring.filter(({ id }) => id === parts.id)
  const algorithm = parameters(parts.nonce, parts.id, context)
  for (const { key } of candidates) {
    try {
      const plain = await crypto.subtle.decrypt(algorithm, key, parts.ciphertext)
      return ok(new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(plain))
    } catch {
      // A wrong key with the same id, a wrong context and changed bytes cannot be distinguished.
    }
  }
  return err(candidates.length === 0 ? "unknown-key" : "damaged")
}

/** Whether the text was encrypted with the newest key. If not, it should be re-encrypted. */
export function isSealedByNewest([newest]: KeyRing, sealed: string): boolean {
  return partsOf(sealed)?.id === newest.id
}

/** Whether a text is encrypted with the key that is derived from the witness's own. */
export function isSealedByWitnessKey(sealed: string): boolean {
  return partsOf(sealed)?.id === derivedId
}

function partsOf(sealed: string) {
  const [word, version, id, nonce, ciphertext, ...rest] = sealed.split(".")
  if (word !== "sealed" || version !== "1" || id === undefined || rest.length > 0) return undefined
  const nonceRead = decoded(nonce ?? "")
  const ciphertextRead = decoded(ciphertext ?? "")
  if (nonceRead?.length !== nonceBytes || ciphertextRead === undefined) return undefined
  return { id, nonce: nonceRead, ciphertext: ciphertextRead }
}

function parameters(iv: Uint8Array<ArrayBuffer>, id: string, context: string) {
  return {
    name: "AES-GCM",
    iv,
    additionalData: new TextEncoder().encode(`quorumbeat receivers\n${id}\n${context}`),
  }
}

/**
 * Releases before 0.5.0 passed the witness key with its fields in Node's own order. If such a release ran on
 * Node 26, it has encrypted with the second of these texts.
 */
function spellingsOf(witnessKey: string): readonly string[] {
  const { kty, crv, x, d } = parseJson<Readonly<Record<string, unknown>>>(witnessKey) ?? {}
  return typeof d === "string" ? [witnessKey, JSON.stringify({ kty, crv, x, d })] : [witnessKey]
}

async function derivedKey(witnessKey: string): Promise<SealingKey> {
  const encoder = new TextEncoder()
  const material = await crypto.subtle.importKey("raw", encoder.encode(witnessKey), "HKDF", false, [
    "deriveKey",
  ])
  const algorithm = {
    name: "HKDF",
    hash: "SHA-256",
    salt: new Uint8Array(),
    info: encoder.encode("quorumbeat receivers"),
  }
  const key = await crypto.subtle.deriveKey(
    algorithm,
    material,
    { name: "AES-GCM", length: keyBytes * 8 },
    false,
    ["encrypt", "decrypt"],
  )
  return { id: derivedId, key }
}

/** Decodes base64 with either alphabet. */
function decoded(text: string): Uint8Array<ArrayBuffer> | undefined {
  if (!/^[A-Za-z0-9+/_-]+={0,2}$/.test(text)) return undefined
  const urlSafe = text.replaceAll("+", "-").replaceAll("/", "_")
  // The length may be invalid for base64.
  return tryOr(() => Uint8Array.from(jose.base64url.decode(urlSafe)), undefined)
}
