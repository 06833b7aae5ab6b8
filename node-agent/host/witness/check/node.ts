/** A node that exists only in this process. It claims the site's quorum lease alone, as after a split. */
import { generateKeyPairSync } from "node:crypto"
import { err, ok, type Result } from "../../../../protocol/result.ts"
import { incarnation, millis, type NodeId, nodeId, siteId } from "../../../../protocol/units.ts"
import { type LeaseClaim, quorumLease } from "../../../../protocol/witness/lease.ts"
import {
  encodePost,
  parsePostReplies,
  type Reply,
  type Summary,
} from "../../../../protocol/witness/summaries.ts"
import type { NodeKey } from "../../files/key.ts"
import { callWitness, type WitnessApi } from "../api.ts"
import { Documents } from "../documents.ts"

export const leaseTtl = millis(2_000)
/** The shortest that a witness accepts. Its alarm fires after twice this time. */
export const deadMan = millis(5_000)

const site = siteId("check")
const configuration = { version: 1, checksum: "check" }

type QuorumClaim = Extract<LeaseClaim, { kind: "voice" }>
export type ClaimParts = Partial<Pick<QuorumClaim, "seen" | "waited" | "memo">>

export class CheckNode {
  readonly #id: NodeId
  readonly #api: WitnessApi
  readonly #key: NodeKey
  #counter = 0
  /** From the first reply. A witness that has lost its data refuses it (SPEC W6). */
  #challenge = ""

  constructor(api: WitnessApi, id: number) {
    const { privateKey, publicKey } = generateKeyPairSync("ed25519")
    this.#id = nodeId(id)
    this.#api = api
    this.#key = { privateKey, publicKey: String(publicKey.export({ format: "jwk" }).x) }
  }

  static registration(pair: readonly CheckNode[]): object {
    const nodes = pair.map((node) => ({ node: node.#id, site, public_key: node.#key.publicKey }))
    return { ...configuration, sites: [site], nodes, voice_ttl_ms: leaseTtl, dead_man_ms: deadMan }
  }

  /** Returns the verified reply. Like an agent's post, this carries no credential. */
  async post(witnessKey: string, claim?: ClaimParts): Promise<Result<Reply, string>> {
    const summary = this.#nextSummary(claim)
    const documents = new Documents({ name: this.#api.cluster }, witnessKey, this.#key)
    const value = JSON.parse(encodePost([await documents.sign(summary)], witnessKey))
    const call = { method: "POST", path: "/summaries", body: { type: "json", value } } as const
    const answer = await callWitness({ ...this.#api, credential: "" }, call)
    if (answer.kind === "error") return answer
    const replies = parsePostReplies(JSON.stringify(answer.value))
    const posted = replies.kind === "ok" ? replies.value[0] : undefined
    if (posted?.kind !== "signed") return err(posted?.message ?? "the answer contains no reply")
    const reply = await documents.verify(posted.document, summary)
    if (reply.kind === "error") return err(`an agent would reject the reply: ${reply.error}`)
    this.#challenge ||= reply.value.witness
    return ok(reply.value)
  }

  #nextSummary(parts: ClaimParts | undefined): Summary {
    const node = this.#id
    const view = { ring: { sequence: 1, representative: node, incarnation: incarnation(1) }, members: [node] }
    const { seen, waited, memo } = parts ?? {}
    const lease = { kind: "voice", name: quorumLease(site), ttl: leaseTtl } as const
    this.#counter += 1
    return {
      cluster: this.#api.cluster,
      node,
      incarnation: view.ring.incarnation,
      counter: this.#counter,
      challenge: this.#challenge,
      site,
      configuration,
      view,
      state: { voice: "not-held", tickets: [], nodes: [], services: [] },
      events: [],
      highest: [],
      claims: parts ? [{ ...lease, ...view, votes: 1, ownsService: false, seen, waited, memo }] : [],
    }
  }
}
