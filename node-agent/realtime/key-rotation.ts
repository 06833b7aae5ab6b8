/**
 * Executes the core's ring key decisions (SPEC KR): generates keys, seals copies for other nodes and updates
 * the key files. A key is installed for datagrams before it is reported to the core. Posts to the witness
 * and its replies pass through here, so that they use the same keys (SPEC KR10).
 */

import { randomBytes } from "node:crypto"
import { assert } from "../../protocol/assert.ts"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../protocol/result.ts"
import type { NodeId } from "../../protocol/units.ts"
import { type EnvelopeKeys, openReply, sealSummary } from "../core/quorum/envelopes.ts"
import type { NodeState } from "../core/state.ts"
import type { LogFields, LogLevel, NodeEffect } from "../core/step/effects.ts"
import type { NodeEvent } from "../core/step/events.ts"
import { type RingKeyChange, type RingKeyLetter, type RingKeys, ringKeyId } from "../core/step/ring-keys.ts"
import { fastestCipher } from "../host/files/cipher.ts"
import {
  createCryptography,
  type HostCryptography,
  type RingKey,
  replicationPassword,
  ringKeyIdMax,
  ringKeyName,
} from "../host/files/cryptography.ts"
import { loadNodeKey, type NodeKey } from "../host/files/key.ts"
import { nodeKeyFiles } from "../host/files/node-key-files.ts"
import {
  type OpenRequest,
  openCopy,
  sealCopy,
  type Transfer,
  writeRequest,
} from "../host/files/ring-key-letters.ts"
import {
  readRingKeys,
  removePreviousKey,
  type StoredRingKeys,
  useNextKey,
  writeNextKey,
} from "../host/files/ring-keys.ts"
import type { Native } from "../host/kernel/native.ts"
import { envelopeKeys } from "./envelope-keys.ts"

export interface KeyRotationOptions {
  readonly stored: StoredRingKeys
  readonly native?: Native | undefined
  readonly self: NodeId
  readonly nodeKeyFile: string
  /** The configuration in use, which has the public keys of the other nodes. */
  readonly config: () => ClusterConfig
  readonly deliver: (event: NodeEvent) => void
  /** Replication passwords are derived from the ring keys (SPEC PG5). */
  readonly replicationPasswords: (passwords: readonly string[]) => void
  readonly log: (level: LogLevel, event: string, fields: LogFields) => void
}

type RingKeyEffect = Extract<NodeEffect, { kind: "change-ring-keys" | "seal-ring-key" }>

export class KeyRotation {
  readonly cryptography: HostCryptography
  readonly #options: KeyRotationOptions
  #stored: StoredRingKeys
  #envelopeKeys: EnvelopeKeys
  /** This node's requests for the newest key that it knows of, indexed by the node that was asked. */
  readonly #requests = new Map<NodeId, OpenRequest>()

  constructor(options: KeyRotationOptions) {
    this.#options = options
    this.#stored = options.stored
    this.#envelopeKeys = envelopeKeys(options.stored.keys)
    this.cryptography = createCryptography(options.stored.keys, fastestCipher(options.native))
  }

  sealed(node: NodeState, effect: NodeEffect): NodeEffect {
    if (effect.kind !== "post-summary") return effect
    return { ...effect, summary: sealSummary(node, this.#envelopeKeys, effect.summary) }
  }

  opened(node: NodeState, event: NodeEvent): NodeEvent {
    if (event.kind !== "witness-replied") return event
    return { ...event, reply: openReply(node, this.#envelopeKeys, event.reply) }
  }

  async carryOut(effect: RingKeyEffect): Promise<void> {
    const { deliver, log } = this.#options
    if (effect.kind === "seal-ring-key") {
      const { kind, to, key } = effect.letter
      await this.#write(effect.letter).then(
        (text) => deliver({ kind: "ring-key-sealed", letter: { kind, to, key }, text }),
        (cause) => log("warn", "ring-key-not-sent", { letter: kind, to, reason: reasonOf(cause) }),
      )
      return
    }
    const outcome = await this.#change(effect.change).then(
      (keys) => ({ kind: "ring-keys-changed", keys }) as const,
      (cause) => ({ kind: "ring-keys-failed", reason: reasonOf(cause) }) as const,
    )
    deliver(outcome)
  }

  async #change(change: RingKeyChange): Promise<RingKeys> {
    const { rotating } = this.#stored
    assert(rotating !== undefined, "the core never rotates manually managed keys")
    const { file } = rotating
    switch (change.kind) {
      case "create":
        await writeNextKey(file, this.#newKey())
        break
      case "take":
        await writeNextKey(file, this.#opened(change))
        break
      case "send":
        await useNextKey(file)
        break
      case "drop":
        await removePreviousKey(file)
        break
    }
    return this.#reload(file)
  }

  /** Rereads the files, so that the agent uses the same keys as it would after a restart. */
  #reload(file: string): RingKeys {
    const stored = readRingKeys([file])
    if (stored.kind === "error") throw new Error(stored.error)
    const { keys, rotating } = stored.value
    assert(rotating !== undefined, "a single key file can be rotated")
    this.#stored = stored.value
    this.#envelopeKeys = envelopeKeys(keys)
    this.cryptography.replaceRingKeys(keys)
    this.#options.replicationPasswords(keys.map(replicationPassword))
    return rotating.keys
  }

  #newKey(): RingKey {
    const { id = 0 } = this.#stored.keys[0] ?? {}
    return { id: (id % ringKeyIdMax) + 1, bytes: randomBytes(32) }
  }

  #opened({ from, key, copy }: RingKeyChange & { readonly kind: "take" }): RingKey {
    const request = this.#requests.get(from)
    if (request?.key !== key) throw new Error("this key was not requested")
    const opened = openCopy(request, copy, this.#publicKeyOf(from))
    if (opened.kind === "error") throw new Error(opened.error)
    return opened.value
  }

  async #write({ to, key, ...letter }: RingKeyLetter): Promise<string> {
    const { self, config, nodeKeyFile } = this.#options
    const { privateKey: signing } = await ownKey(nodeKeyFile, this.#publicKeyOf(self))
    const cluster = config().name
    if (letter.kind === "request") {
      // Reuse a repeated request, because the reply to the first one may still be in flight.
      const known = this.#requests.get(to)
      const request =
        known?.key === key ? known : writeRequest({ cluster, key, sender: to, receiver: self }, signing)
      this.#requests.set(to, request)
      return request.text
    }
    const own = this.#stored.keys.find((each) => ringKeyName(each) === key)
    if (own === undefined) throw new Error(`this node no longer has ring key ${ringKeyId(key)}`)
    const transfer: Transfer = { cluster, key, sender: self, receiver: to }
    const sealed = sealCopy(transfer, own, letter.request, { publicKey: this.#publicKeyOf(to), signing })
    if (sealed.kind === "error") throw new Error(sealed.error)
    return sealed.value
  }

  #publicKeyOf(id: NodeId): string {
    const node = this.#options.config().nodes.find((each) => each.id === id)
    if (node === undefined) throw new Error(`node ${id} is no longer in the configuration`)
    return node.publicKey
  }
}

async function ownKey(file: string, publicKey: string): Promise<NodeKey> {
  for (const each of nodeKeyFiles(file)) {
    const key = await loadNodeKey(each)
    if (key.kind === "ok" && key.value.publicKey === publicKey) return key.value
  }
  const key = await loadNodeKey(file)
  if (key.kind === "error") throw new Error(key.error)
  return key.value
}
