/**
 * A cheap stand-in for encryption. A sealed message opens only if it is unchanged and key, nonce and header
 * match. It offers no secrecy, because nothing in the simulated world attacks it. Only corruption, mix-ups
 * and replays have to be detected, and a 64-bit checksum does that at a fraction of the cost of AES.
 */

import { room } from "../../../protocol/bytes.ts"
import { sealTagBytes } from "../../../protocol/frames/datagram.ts"
import { parseEnvelope } from "../../../protocol/witness/envelope.ts"
import type { Cryptography, SealingKey } from "../../core/link/cryptography.ts"
import type { EnvelopeKey, EnvelopeKeys } from "../../core/quorum/envelopes.ts"
import { type RingKeys, ringKeyId } from "../../core/step/ring-keys.ts"

/** A new cluster has one ring key. */
export const firstRingKeys: RingKeys = { kind: "settled", key: "1.0" }

/** `ringKeys`: the ring keys that the node has now. */
export function simulatedCryptography(ringKeys: () => RingKeys = () => firstRingKeys): Cryptography {
  return {
    deriveKey(id, info) {
      const keys = ringKeys()
      const names = keys.kind === "settled" ? [keys.key] : [keys.key, keys.former]
      const name = names.find((each) => ringKeyId(each) === id)
      return name === undefined ? undefined : new SimulatedKey(`${name}|${info}`)
    },
    seal(key, nonce, header, body) {
      const sealed = room(body.length + sealTagBytes)
      sealed.set(body)
      const { left, right } = tagOf(key, nonce, header, sealed)
      writeWord(sealed, body.length, left)
      writeWord(sealed, body.length + 4, right)
      return sealed
    },
    open(key, nonce, header, sealed) {
      if (sealed.length < sealTagBytes) return undefined
      const isGenuine = hasTag(sealed, tagOf(key, nonce, header, sealed))
      return isGenuine ? sealed.subarray(0, -sealTagBytes) : undefined
    },
  }
}

/** The sealed form of a text is a checksum, a colon and the text. */
export function simulatedEnvelopeKeys(keys: RingKeys): EnvelopeKeys {
  if (keys.kind === "settled") return [envelopeKey(keys.key)]
  const next = envelopeKey(keys.key)
  const previous = envelopeKey(keys.former)
  return keys.kind === "accepting" ? [previous, next] : [next, previous]
}

function envelopeKey(name: string): EnvelopeKey {
  const seal: EnvelopeKey["seal"] = ({ purpose, context }, text) => {
    const { left, right } = new SimulatedKey(`${name}|${purpose}|${context}|${text}`).basis
    return `${left >>> 0}_${right >>> 0}:${text}`
  }
  return {
    name,
    seal,
    open: (binding, sealed) => (seal(binding, textOf(sealed)) === sealed ? textOf(sealed) : undefined),
  }
}

const textOf = (sealed: string): string => sealed.slice(sealed.indexOf(":") + 1)

/** The content of a memo or document at the simulated witness, for an observer. */
export function unsealed(stored: string): string {
  return parseEnvelope(stored) === undefined ? stored : textOf(stored)
}

class SimulatedKey implements SealingKey {
  readonly kind = "sealing-key"
  readonly basis: Checksum

  constructor(text: string) {
    const bytes = new TextEncoder().encode(text)
    this.basis = new Checksum(0x811c9dc5, 0x9e3779b9).add(bytes, bytes.length)
  }
}

/** Checksum of the nonce, the header and the body, which comes before the space for the tag. */
function tagOf(key: SealingKey, nonce: Uint8Array, header: Uint8Array, sealed: Uint8Array): Checksum {
  if (!(key instanceof SimulatedKey)) throw new Error("a key of another cryptography")
  const { left, right } = key.basis
  return new Checksum(left, right)
    .add(nonce, nonce.length)
    .add(header, header.length)
    .add(sealed, sealed.length - sealTagBytes)
}

class Checksum {
  left: number
  right: number

  constructor(left: number, right: number) {
    this.left = left
    this.right = right
  }

  /**
   * FNV-1a combined with a multiply-add, four bytes at a time, with the length at the end. High bits are
   * mixed into the low ones, because a multiplication moves bits only upwards.
   */
  add(bytes: Uint8Array, length: number): this {
    let { left, right } = this
    for (let i = 0; i < length; i += 4) {
      const word = wordAt(bytes, i, Math.min(i + 4, length))
      left = Math.imul(left ^ word, 0x01000193)
      left ^= left >>> 15
      right = (Math.imul(right, 0x2c1b3c6d) + word + 0x1f) | 0
    }
    this.left = Math.imul(left ^ length, 0x01000193)
    this.right = right ^ (right >>> 15)
    return this
  }
}

/** The checksum's two words and eight zeros. */
function hasTag(sealed: Uint8Array, { left, right }: Checksum): boolean {
  const at = sealed.length - sealTagBytes
  if (wordAt(sealed, at) !== left || wordAt(sealed, at + 4) !== right) return false
  return wordAt(sealed, at + 8) === 0 && wordAt(sealed, at + 12) === 0
}

function wordAt(bytes: Uint8Array, at: number, end = at + 4): number {
  let word = 0
  for (let i = at; i < end; i += 1) word = (word << 8) | (bytes[i] ?? 0)
  return word
}

function writeWord(bytes: Uint8Array, at: number, word: number): void {
  for (let i = 0; i < 4; i += 1) bytes[at + i] = word >>> (24 - 8 * i)
}
