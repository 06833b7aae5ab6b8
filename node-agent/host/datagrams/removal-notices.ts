/**
 * Tells a node that was removed while it was unreachable (SPEC LC30). It has no session and no configured
 * address any more, so the notice goes back to the source of its hello. It gets no configuration, because
 * later versions may have secrets that it should not learn.
 *
 * A notice is "QR", a random nonce, and a sealed body: the version in four bytes, then the public key that
 * this version has for the node's id, if any. The seal covers the nonce of the hello, so it is for one run.
 */
import { randomBytes } from "node:crypto"
import { parseHeader } from "../../../protocol/frames/datagram.ts"
import { elapsed, type Instant, millis, type NodeId } from "../../../protocol/units.ts"
import type { Cryptography } from "../../core/link/cryptography.ts"
import { helloOfFormerNode } from "../../core/link/session.ts"
import { hasQuorum } from "../../core/quorum/rights.ts"
import type { NodeState } from "../../core/state.ts"
import type { NodeEvent } from "../../core/step/events.ts"

const magic = Buffer.from("QR")
const nonceBytes = 12
const versionBytes = 4
/** A node that was added while this one was away calls too, until this one has the new version. */
const callingMin = millis(5_000)
const callersMax = 256

interface Options {
  readonly node: NodeState
  /** Not that of the core, whose results go into the flight record. */
  readonly cryptography: Cryptography
  readonly now: () => Instant
  readonly deliver: (event: NodeEvent) => void
}

export class RemovalNotices {
  readonly #options: Options
  /** By the nonce of the caller's run. */
  readonly #callers = new Map<string, { readonly since: Instant; isReported: boolean }>()

  constructor(options: Options) {
    this.#options = options
  }

  /** The notice for a datagram from an address that no peer has, if it comes from a removed node. */
  answer(bytes: Uint8Array, address: string): Uint8Array | undefined {
    const { node, cryptography, now, deliver } = this.#options
    const { sessions, config, configuration } = node
    const header = parseHeader(bytes, sessions.clusterTag)
    if (header.kind === "error") return undefined
    const { sender, keyId } = header.value
    const hello = helloOfFormerNode({ ...sessions, cryptography }, header.value, bytes)
    const key = hello && this.#key(keyId, sender)
    if (hello === undefined || key === undefined) return undefined
    // The caller may have been added while this node was away, which rules out a forced quorum (SPEC FQ17).
    if (!node.peers.has(sender)) deliver({ kind: "datagram-received", link: "wan", bytes, address })
    if (hello.isForced) deliver({ kind: "forced-stranger-heard", node: sender })
    // An edited file proves no removal. Only a version that a ring has ordered has a document.
    if (configuration.document === undefined) return undefined
    // A forced caller keeps this node from getting quorum (SPEC FQ18).
    if (!hasQuorum(node, now()) && !hello.isForced) return undefined
    const run = hello.nonce.join()
    const caller = this.#callers.get(run) ?? { since: now(), isReported: false }
    if (this.#callers.size >= callersMax) this.#callers.clear()
    this.#callers.set(run, caller)
    const isUrgent = hello.isForced && !node.peers.has(sender)
    if (!isUrgent && elapsed(caller.since, now()) < callingMin) return undefined
    if (!caller.isReported) deliver({ kind: "removed-node-heard", node: sender, address })
    caller.isReported = true
    const publicKey = config.nodes.find(({ id }) => id === sender)?.publicKey ?? ""
    const body = Buffer.concat([Buffer.alloc(versionBytes), Buffer.from(publicKey)])
    body.writeUInt32BE(config.version)
    const nonce = randomBytes(nonceBytes)
    return Buffer.concat([magic, nonce, cryptography.seal(key, nonce, hello.nonce, body)])
  }

  /** Returns whether the datagram is an authentic notice for this run. */
  read(bytes: Uint8Array): boolean {
    const bodyAt = magic.length + nonceBytes
    if (bytes[1] !== magic[1] || bytes[0] !== magic[0] || bytes.length < bodyAt) return false
    const { node, cryptography, deliver } = this.#options
    const nonce = bytes.subarray(magic.length, bodyAt)
    for (const keyId of node.sessions.keyRing.accepted) {
      const key = this.#key(keyId, node.self.id)
      const opened = key && cryptography.open(key, nonce, node.sessions.nonce, bytes.subarray(bodyAt))
      if (opened === undefined || opened.length < versionBytes) continue
      const body = Buffer.from(opened)
      const publicKey = body.toString("utf8", versionBytes)
      deliver({ kind: "removal-notified", version: body.readUInt32BE(), publicKey })
      return true
    }
    return false
  }

  #key(keyId: number, to: NodeId) {
    const { node, cryptography } = this.#options
    return cryptography.deriveKey(keyId, `quorumbeat 1|removal|${to}|${node.config.name}`)
  }
}
