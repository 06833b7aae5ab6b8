/**
 * Keeps the nodes' copies of the receivers equal (SPEC A30).
 *
 * A node that has entries asks a peer after each change and whenever the peer returns. If their copies
 * differ, each fetches the other's. Questions are in traces and flight records, so a copy is encrypted like
 * a new ring key, for a key that exists only in the memory of the asking control process.
 */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { parseJson } from "../../../protocol/json.ts"
import { codeOfAnswer } from "../../../protocol/released-texts.ts"
import { type Result, reasonOf } from "../../../protocol/result.ts"
import { type NodeId, nodeId } from "../../../protocol/units.ts"
import type { CommandResult } from "../../core/step/effects.ts"
import { type NodeKey, readNodeKey } from "../../host/files/key.ts"
import { fileWithKey } from "../../host/files/node-key-files.ts"
import { openText, sealText, type Transfer, writeRequest } from "../../host/files/ring-key-letters.ts"
import type { UnequalReceivers } from "../../status/report/answer.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import type { CopyAnswer, ReceiverQuestion } from "./requests.ts"
import type { ReceiverStore } from "./store.ts"

export interface ExchangeOptions {
  readonly store: ReceiverStore
  readonly config: () => ClusterConfig
  readonly self: NodeId
  readonly nodeKeyFile: string
  readonly ask: (node: NodeId, text: string) => Promise<CommandResult | undefined>
}

/** In ms. Equal copies are compared again, because a peer can lose its disk between two statuses. */
const compareInterval = 300_000
/** In ms. The pause after a failure grows by a second each time, up to this. */
const retryMax = 10_000
/** So many failures in a row take about 20 s. */
const failuresShown = 6

interface Peer {
  readonly name: string
  /** This node's digest when the peer was last asked. Undefined if the peer has something to fetch. */
  compared: string | undefined
  /** A `performance.now()`. */
  dueAt: number
  isAsking: boolean
  failures: number
  fault: string | undefined
  /** The fault that the peer has reported. */
  theirFault: string | undefined
}

export class ReceiverExchange {
  readonly #options: ExchangeOptions
  /** Only those that are alive. */
  #peers = new Map<NodeId, Peer>()
  #key: NodeKey | undefined

  constructor(options: ExchangeOptions) {
    this.#options = options
  }

  get unequal(): readonly UnequalReceivers[] {
    return [...this.#peers.values()]
      .filter(({ failures }) => failures >= failuresShown)
      .map(({ name, fault, theirFault }) => ({
        node: name,
        reason: fault ?? (theirFault ? `on ${name}: ${theirFault}` : `${name} has not fetched them`),
      }))
  }

  /** To be called about once a second. */
  see(peers: readonly Pick<NodeStatus["peers"][number], "id" | "name" | "state">[]): void {
    const alive = peers.filter(({ state }) => state === "alive")
    this.#peers = new Map(
      alive.map(({ id, name }) => [nodeId(id), this.#peers.get(nodeId(id)) ?? newPeer(name)]),
    )
    const { digest } = this.#options.store
    for (const [id, peer] of this.#peers) {
      const isDue = performance.now() >= peer.dueAt && (digest !== "" || peer.failures > 0)
      if (!peer.isAsking && (isDue || peer.compared !== digest)) void this.#compare(id, peer)
    }
  }

  /** Throws if the request is not signed by that node. */
  answer(from: NodeId, { digest, request }: ReceiverQuestion & { kind: "receivers-copy" }): CopyAnswer {
    const { store, self } = this.#options
    if (digest === store.digest) return { digest }
    const peer = this.#peers.get(from)
    // After a failure the next attempt is planned already.
    if (peer?.failures === 0) peer.compared = undefined
    const keys = { publicKey: this.#publicKeyOf(from), signing: this.#ownKey().privateKey }
    const copy = required(sealText(this.#transfer(self, from), store.text, request, keys))
    return { digest: store.digest, copy, fault: peer?.fault }
  }

  async #compare(id: NodeId, peer: Peer): Promise<void> {
    peer.isAsking = true
    peer.compared = this.#options.store.digest
    try {
      const answer = await this.#fetch(id)
      const isSettled = answer === "older-agent" || answer.digest === this.#options.store.digest
      peer.failures = isSettled ? 0 : peer.failures + 1
      peer.fault = undefined
      peer.theirFault = isSettled ? undefined : answer.fault
    } catch (cause) {
      peer.failures += 1
      peer.fault = reasonOf(cause)
    }
    const pause = peer.failures === 0 ? compareInterval : Math.min(peer.failures * 1_000, retryMax)
    peer.dueAt = performance.now() + pause
    peer.isAsking = false
  }

  async #fetch(id: NodeId): Promise<CopyAnswer | "older-agent"> {
    const { store, self, ask } = this.#options
    const request = writeRequest(this.#transfer(id, self), this.#ownKey().privateKey)
    const question: ReceiverQuestion = { kind: "receivers-copy", digest: store.digest, request: request.text }
    const result = await ask(id, JSON.stringify(question))
    if (result?.kind === "refused" && result.reason === "older-agent") return "older-agent"
    if (result?.kind !== "done") throw new Error(result?.message ?? "the agent did not answer")
    const answer = parseJson<CopyAnswer | { error: string }>(result.message) ?? { error: "invalid answer" }
    if ("error" in answer) {
      if (codeOfAnswer(answer.error) === "older-agent") return "older-agent"
      throw new Error(answer.error)
    }
    if (answer.copy !== undefined)
      await store.merge(required(openText(request, answer.copy, this.#publicKeyOf(id))))
    return answer
  }

  #transfer(sender: NodeId, receiver: NodeId): Transfer {
    return { cluster: this.#options.config().name, sender, receiver, key: "alert receivers" }
  }

  #publicKeyOf(node: NodeId): string {
    return this.#options.config().nodes.find(({ id }) => id === node)?.publicKey ?? ""
  }

  #ownKey(): NodeKey {
    const { nodeKeyFile, self } = this.#options
    const publicKey = this.#publicKeyOf(self)
    if (this.#key?.publicKey !== publicKey)
      this.#key = required(readNodeKey(fileWithKey(nodeKeyFile, publicKey) ?? nodeKeyFile))
    return this.#key
  }
}

function newPeer(name: string): Peer {
  return {
    name,
    compared: "",
    dueAt: 0,
    isAsking: false,
    failures: 0,
    fault: undefined,
    theirFault: undefined,
  }
}

function required<Value>(result: Result<Value, string>): Value {
  if (result.kind === "error") throw new Error(result.error)
  return result.value
}
