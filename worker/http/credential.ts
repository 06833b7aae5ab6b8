/**
 * The checks of credentials that need no object. The deployment's own credential is compared by its hash, in
 * constant time, and is not stored.
 */

import { exportJWK } from "jose"
import { assert } from "../../protocol/assert.ts"
import { toHex } from "../../protocol/bytes.ts"
import { err, ok, type Result } from "../../protocol/result.ts"
import { isSameHash } from "../cluster/credentials.ts"
import type { Environment } from "../common/environment.ts"
import type { RequestReason } from "../common/errors.ts"
import { readWitnessKeys, type WitnessKey, type WitnessKeys } from "./signing.ts"

/** The credential after `Bearer`; `undefined` if there is none. */
export function bearerOf(authorization: string | undefined): string | undefined {
  return /^Bearer +([^\s]+)$/i.exec(authorization ?? "")?.[1]
}

/** Whether a string has the format of a cluster credential (`cluster/credentials.ts`). */
export function isClusterCredential(text: string): boolean {
  return /^qb_[0-9a-f]{8}_[0-9a-f]{64}$/.test(text)
}

/** `expected` is the SHA-256 of the deployment's credential, in hexadecimal. */
export async function isOperator(
  credential: string,
  expected: string | undefined,
): Promise<Result<boolean, RequestReason>> {
  if (expected === undefined || !/^[0-9a-fA-F]{64}$/.test(expected.trim()))
    return err("operator-credential-not-set")
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(credential))
  const wanted = Uint8Array.from(expected.trim().match(/../g) ?? [], (byte) => Number.parseInt(byte, 16))
  return ok(crypto.subtle.timingSafeEqual(digest, wanted))
}

const nonceBytes = 20
const tagBytes = 16

/** A new cluster credential whose last bytes are a MAC of the others, under the newest witness key. */
export async function mintCredential(
  keys: WitnessKeys,
  nonce = toHex(crypto.getRandomValues(new Uint8Array(nonceBytes))),
): Promise<string> {
  const start = `qb_${nonce.slice(0, 8)}_${nonce.slice(8, 2 * nonceBytes)}`
  return start + (await tagOf(start, keys.at(-1) ?? keys[0]))
}

/**
 * Whether this witness minted the credential. Calls no object, and grants nothing: a revoked credential is
 * still genuine. Valid credentials that a cluster created, or that predate a key rotation, are not.
 */
export async function isGenuine(environment: Environment, credential: string): Promise<boolean> {
  const keys = await readWitnessKeys(environment)
  if (keys.kind === "error" || !isClusterCredential(credential)) return false
  const start = credential.slice(0, -2 * tagBytes)
  const tag = credential.slice(-2 * tagBytes)
  const expected = await Promise.all(keys.value.map((key) => tagOf(start, key)))
  return expected.some((each) => isSameHash(each, tag))
}

/** A MAC under a key derived from the witness key. Each use begins its texts with a prefix of its own. */
export async function tagOf(text: string, { privateKey }: WitnessKey): Promise<string> {
  const encode = (value: string): Uint8Array => new TextEncoder().encode(value)
  const { d } = await exportJWK(privateKey)
  assert(d !== undefined, "a witness key is a private key")
  const material = await crypto.subtle.importKey("raw", encode(d), "HKDF", false, ["deriveBits"])
  const salt = encode("quorumbeat-credential-1")
  const info = encode(text)
  const tag = await crypto.subtle.deriveBits(
    { name: "HKDF", hash: "SHA-256", salt, info },
    material,
    8 * tagBytes,
  )
  return toHex(new Uint8Array(tag))
}
