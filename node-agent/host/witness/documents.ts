/**
 * Signs this node's summaries for the witness and verifies the replies (SPEC W5). A reply is valid only if
 * the configured witness signed it for this cluster as the answer to one of this node's own summaries.
 */

import { CompactSign, compactVerify, errors, importJWK } from "jose"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"
import type { ClaimId } from "../../../protocol/witness/lease.ts"
import {
  encodeSummary,
  nodeKeyId,
  parseReply,
  type Reply,
  replyType,
  type Summary,
  signatureAlgorithm,
  summaryType,
  witnessKeyId,
} from "../../../protocol/witness/summaries.ts"
import type { ReplyFault } from "../../status/report/witness-faults.ts"
import type { NodeKey } from "../files/key.ts"

export class Documents {
  /** Public key with which replies are verified. */
  readonly witnessKey: string
  readonly #cluster: string
  readonly #key: NodeKey
  readonly #importedKey: ReturnType<typeof importJWK>

  constructor(config: Pick<ClusterConfig, "name">, witnessKey: string, key: NodeKey) {
    this.witnessKey = witnessKey
    this.#cluster = config.name
    this.#key = key
    this.#importedKey = importJWK({ kty: "OKP", crv: "Ed25519", x: witnessKey }, signatureAlgorithm)
  }

  sign(summary: Summary): Promise<string> {
    return new CompactSign(Buffer.from(encodeSummary(summary)))
      .setProtectedHeader({
        alg: signatureAlgorithm,
        typ: summaryType,
        kid: nodeKeyId(this.#cluster, summary.node),
      })
      .sign(this.#key.privateKey)
  }

  /** `asked` identifies the summary that the reply must answer. */
  async verify(document: string, asked: ClaimId): Promise<Result<Reply, ReplyFault>> {
    const payload = await this.#open(document)
    if (payload.kind === "error") return payload
    const parsed = parseReply(payload.value)
    if (parsed.kind === "error") return err("malformed")
    const reply = parsed.value
    if (reply.cluster !== this.#cluster) return err("other-cluster")
    if (reply.node !== asked.node) return err("other-addressee")
    const isAnswer = reply.incarnation === asked.incarnation && reply.counter === asked.counter
    return isAnswer ? ok(reply) : err("other-echo")
  }

  async #open(document: string): Promise<Result<string, ReplyFault>> {
    try {
      const { payload, protectedHeader } = await compactVerify(document, await this.#importedKey, {
        algorithms: [signatureAlgorithm],
      })
      const isReply = protectedHeader.typ === replyType && protectedHeader.kid === witnessKeyId(this.#cluster)
      return isReply ? ok(Buffer.from(payload).toString("utf8")) : err("wrong-type")
    } catch (cause) {
      return err(cause instanceof errors.JWSSignatureVerificationFailed ? "wrong-signature" : "not-signed")
    }
  }
}
