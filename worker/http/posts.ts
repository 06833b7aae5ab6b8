/**
 * Answers the signed documents of a post with signed replies. The Worker verifies signatures before it calls
 * the cluster's object, so that forged documents cost the object nothing. Each document is answered or
 * refused individually.
 */

import { assert } from "../../protocol/assert.ts"
import { err, ok, type Result } from "../../protocol/result.ts"
import type { WallTime } from "../../protocol/units.ts"
import type { Post, PostedReply } from "../../protocol/witness/summaries.ts"
import type { ClusterWitness, NodeKey, PostAnswer } from "../cluster/cluster.ts"
import type { DocumentAnswer, VerifiedDocument } from "../cluster/documents.ts"
import { readClock } from "../common/clock.ts"
import type { Environment } from "../common/environment.ts"
import { type DocumentReason, errorAnswer, type RequestReason } from "../common/errors.ts"
import { askCluster } from "./clusters.ts"
import {
  readHeader,
  replyKey,
  signReply,
  verifySummary,
  type WitnessKey,
  type WitnessKeys,
} from "./signing.ts"

/** One reply per document. Returns an error if every document was refused. */
export async function answerPost(
  environment: Environment<ClusterWitness>,
  cluster: string,
  { documents, witnessKey }: Post,
  keys: WitnessKeys,
): Promise<Result<readonly PostedReply[], RequestReason>> {
  const key = replyKey(keys, witnessKey)
  const verified = await verifyAll(environment, cluster, documents)
  if (verified.kind === "error") return verified
  const genuine = verified.value.flatMap((each) => (each.kind === "ok" ? [each.value] : []))
  const noted = keys.length > 1 ? key.publicKey : undefined
  const answered = genuine.length === 0 ? [] : await askObject(environment, cluster, genuine, noted)
  if (answered === undefined) return err("unknown-cluster")
  const next = answered.values()
  const answers = verified.value.map((each): DocumentAnswer => {
    if (each.kind === "error") return { kind: "refused", reason: each.error }
    const answer = next.next().value
    assert(answer !== undefined, "the object answers every document")
    return answer
  })
  const [first] = answers
  if (first?.kind === "refused" && answers.every(({ kind }) => kind === "refused")) return err(first.reason)
  return ok(await Promise.all(answers.map((answer) => postedReply(answer, cluster, key))))
}

/** Cached keys of this age are read again if a document does not verify with them. */
const refreshAfterMs = 5_000

interface CachedKeys {
  readonly keys: ReadonlyMap<number, string>
  readonly readAt: WallTime
}

// Keys per cluster, for the life of the isolate. The object checks each key against its configuration again.
const keyCache = new Map<string, CachedKeys>()
// With four nodes per cluster, the cache takes 6 MB. Beyond this limit, most posts need two calls to the
// object.
const clustersCachedMax = 10_000

async function verifyAll(
  environment: Environment<ClusterWitness>,
  cluster: string,
  documents: readonly string[],
): Promise<Result<readonly Result<VerifiedDocument, DocumentReason>[], RequestReason>> {
  const cached = keyCache.get(cluster)
  if (cached !== undefined) {
    const verified = await verifyWith(cached.keys, cluster, documents)
    const fits = verified.every((each) => each.kind === "ok" || !mayBeStale(each.error))
    if (fits || Math.abs(readClock() - cached.readAt) < refreshAfterMs) return ok(verified)
  }
  const keys = await readKeys(environment, cluster)
  return keys === undefined ? err("unknown-cluster") : ok(await verifyWith(keys, cluster, documents))
}

/** Whether a document may have been refused because the cached keys are stale. */
function mayBeStale(reason: DocumentReason): boolean {
  return reason === "unknown-key" || reason === "signature-invalid"
}

async function readKeys(
  environment: Environment<ClusterWitness>,
  cluster: string,
): Promise<ReadonlyMap<number, string> | undefined> {
  const listed = await withRetry(() =>
    askCluster(
      environment,
      cluster,
      async (object): Promise<readonly NodeKey[] | undefined> => await object.nodeKeys(),
    ),
  )
  if (listed === undefined) return undefined
  if (keyCache.size >= clustersCachedMax) keyCache.clear()
  const keys = new Map(listed.map(({ node, key }) => [node, key]))
  keyCache.set(cluster, { keys, readAt: readClock() })
  return keys
}

function verifyWith(
  keys: ReadonlyMap<number, string>,
  cluster: string,
  documents: readonly string[],
): Promise<readonly Result<VerifiedDocument, DocumentReason>[]> {
  return Promise.all(documents.map((document) => verify(keys, cluster, document)))
}

async function verify(
  keys: ReadonlyMap<number, string>,
  cluster: string,
  document: string,
): Promise<Result<VerifiedDocument, DocumentReason>> {
  const header = readHeader(document, cluster)
  if (header.kind === "error") return header
  const { node } = header.value
  const key = keys.get(node)
  if (key === undefined) return err("unknown-key")
  const payload = await verifySummary(document, key)
  return payload.kind === "ok" ? ok({ payload: payload.value, node, key }) : payload
}

async function askObject(
  environment: Environment<ClusterWitness>,
  cluster: string,
  documents: readonly VerifiedDocument[],
  key: string | undefined,
): Promise<readonly DocumentAnswer[] | undefined> {
  return withRetry(() =>
    askCluster(environment, cluster, async (object) => {
      const answer: PostAnswer = await object.post(documents, key)
      return answer.kind === "answered" ? answer.answers : undefined
    }),
  )
}

/** Retries once if the platform marks the error as retryable. Counters make posts idempotent. */
async function withRetry<T>(ask: () => Promise<T>): Promise<T> {
  try {
    return await ask()
  } catch (error) {
    if (!isRetryable(error)) throw error
    return await ask()
  }
}

function isRetryable(error: unknown): boolean {
  if (!(error instanceof Error) || !("retryable" in error) || error.retryable !== true) return false
  return !("overloaded" in error && error.overloaded === true)
}

async function postedReply(answer: DocumentAnswer, cluster: string, key: WitnessKey): Promise<PostedReply> {
  if (answer.kind === "reply")
    return { kind: "signed", document: await signReply(answer.payload, cluster, key) }
  return { ...answer, message: errorAnswer(answer.reason).message }
}
