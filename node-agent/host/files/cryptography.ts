/**
 * Implements the core's `Cryptography`, and defines the text format of ring key files.
 *
 * Keys are key objects, because OpenSSL sets up a raw key for each call. That costs four times as much as the
 * sealing itself (63 instead of 15 microseconds per packet, measured). Webcrypto is asynchronous and even
 * slower.
 */
import { createSecretKey, hkdfSync, type KeyObject } from "node:crypto"
import { assert } from "../../../protocol/assert.ts"
import { assertInteger } from "../../../protocol/bytes.ts"
import { sealTagBytes } from "../../../protocol/frames/datagram.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"
import type { Cryptography, SealingKey } from "../../core/link/cryptography.ts"
import type { RingKeyName } from "../../core/step/ring-keys.ts"
import { type Cipher, nodeCipher } from "./cipher.ts"

/**
 * A key that all nodes of the cluster share. The keys that seal traffic between nodes are derived from it.
 */
export interface RingKey {
  /** 1 to 255, sent in the cleartext header. Two keys are valid during a rotation. */
  readonly id: number
  /** 32 random bytes. */
  readonly bytes: Uint8Array
}

export interface HostCryptography extends Cryptography {
  /** Replaces all ring keys. Notify the core in the same turn. Previously derived keys remain usable. */
  replaceRingKeys(ringKeys: readonly RingKey[]): void
}

export function createCryptography(
  initial: readonly RingKey[],
  cipher: Cipher = nodeCipher,
): HostCryptography {
  let roots = rootsOf(initial)
  return {
    replaceRingKeys(ringKeys) {
      roots = rootsOf(ringKeys)
    },
    deriveKey(keyId, info) {
      const root = roots.get(keyId)
      return root === undefined ? undefined : new HostSealingKey(derive(root, info))
    },
    seal(key, nonce, header, body) {
      assert(nonce.length === gcmNonceBytes, "a nonce has 12 bytes")
      return cipher.seal(secretOf(key), nonce, header, body)
    },
    open(key, nonce, header, sealed) {
      assert(nonce.length === gcmNonceBytes, "a nonce has 12 bytes")
      return sealed.length < sealTagBytes ? undefined : cipher.open(secretOf(key), nonce, header, sealed)
    },
  }
}

/**
 * The replication password for databases, known only to the cluster's nodes. It does not reveal the ring key.
 */
export function replicationPassword({ bytes }: RingKey): string {
  return Buffer.from(hkdfSync("sha256", bytes, "quorumbeat replication", "", keyBytes)).toString("base64url")
}

/** Identifies the key uniquely without revealing it. */
export function ringKeyName({ id, bytes }: RingKey): RingKeyName {
  const mark = Buffer.from(hkdfSync("sha256", bytes, "quorumbeat ring key name", "", ringKeyMarkBytes))
  return `${id}.${mark.toString("hex")}`
}

class HostSealingKey implements SealingKey {
  readonly kind = "sealing-key"
  readonly secret: KeyObject

  constructor(secret: KeyObject) {
    this.secret = secret
  }
}

const keyBytes = 32
export const ringKeyIdMax = 255
const gcmNonceBytes = 12
const ringKeyMarkBytes = 6

function rootsOf(ringKeys: readonly RingKey[]): ReadonlyMap<number, KeyObject> {
  const roots = new Map<number, KeyObject>()
  for (const { id, bytes } of ringKeys) {
    assertInteger(id, 1, ringKeyIdMax)
    assert(bytes.length === keyBytes, "a ring key has 32 bytes")
    assert(!roots.has(id), "ring key ids are unique")
    roots.set(id, createSecretKey(bytes))
  }
  return roots
}

function derive(root: KeyObject, info: string): KeyObject {
  return createSecretKey(new Uint8Array(hkdfSync("sha256", root, "quorumbeat ring key", info, keyBytes)))
}

function secretOf(key: SealingKey): KeyObject {
  assert(key instanceof HostSealingKey, "sealing keys come from this module")
  return key.secret
}

/** The single line of a ring key file: id, a space, 32 bytes as 43 characters of base64url. */
export function formatRingKey(ringKey: RingKey): string {
  assertInteger(ringKey.id, 1, ringKeyIdMax)
  assert(ringKey.bytes.length === keyBytes, "a ring key has 32 bytes")
  return `${ringKey.id} ${Buffer.from(ringKey.bytes).toString("base64url")}\n`
}

/** Returns an error, which never contains the key, if the text is not a line written by `formatRingKey`. */
export function parseRingKey(text: string): Result<RingKey, string> {
  const [, id = "", key = ""] = /^([1-9]\d{0,2}) ([A-Za-z0-9_-]{42}[AEIMQUYcgkosw048])\n?$/.exec(text) ?? []
  if (key === "") return err("expected one line: key id, a space, 32 bytes as 43 characters of base64url")
  if (Number(id) > ringKeyIdMax) return err(`expected a key id from 1 to ${ringKeyIdMax}`)
  return ok({ id: Number(id), bytes: new Uint8Array(Buffer.from(key, "base64url")) })
}
