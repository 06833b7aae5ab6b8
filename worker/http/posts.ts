/**
 * Answers the signed documents of a post with signed replies. The Worker verifies signatures before it calls
 * the cluster's object or counts the post, so that forged documents cost the cluster nothing. Each document
 * is answered or refused individually.
 */

import { assert } from "../../protocol/assert.ts"
import { err, ok, type Result } from "../../protocol/result.ts"
import type { Post, PostedReply } from "../../protocol/witness/summaries.ts"
import type { NodeKey } from "../cluster/access.ts"
import type { ClusterWitness, PostAnswer } from "../cluster/cluster.ts"
import type { DocumentAnswer, VerifiedDocument } from "../cluster/documents.ts"
import { readClock } from "../common/clock.ts"
import type { Environment } from "../common/environment.ts"
import { type DocumentReason, errorAnswer, type RequestReason } from "../common/errors.ts"
import { askCluster, checkAccess, lookUp } from "./clusters.ts"
import { limitOf, postLimit, RateLimiter } from "./rate-limit.ts"
import {
  readHeader,
  replyKey,
  signReply,
  verifySummary,
  type WitnessKey,
  type WitnessKeys,
} from "./signing.ts"

const posts = new RateLimiter()

/** One reply per document. Returns an error if every document was refused. */
export async function answerPost(
  environment: Environment<ClusterWitness>,
  cluster: string,
  { documents, witnessKey }: Post,
  keys: WitnessKeys,
): Promise<Result<readonly PostedReply[], RequestReason>> {
  const key = replyKey(keys, witnessKey)
  const verified = await withRetry(() => verifyAll(environment, cluster, documents))
  if (verified === undefined) return err("unknown-cluster")
  const genuine = verified.flatMap((each) => (each.kind === "ok" ? [each.value] : []))
  const limit = limitOf(environment.POSTS_PER_SECOND, postLimit)
  if (genuine.length > 0 && !posts.allows(cluster, limit, readClock())) return err("rate-limited")
  const noted = keys.length > 1 ? key.publicKey : undefined
  const answered = genuine.length === 0 ? [] : await askObject(environment, cluster, genuine, noted)
  if (answered === undefined) return err("unknown-cluster")
  // The key was revoked or replaced since this isolate read it.
  if (answered.some((each) => each.kind === "refused" && each.reason === "unknown-key"))
    await lookUp(environment, cluster)
  const next = answered.values()
  const answers = verified.map((each): DocumentAnswer => {
    if (each.kind === "error") return { kind: "refused", reason: each.error }
    const answer = next.next().value
    assert(answer !== undefined, "the object answers every document")
    return answer
  })
  const [first] = answers
  if (first?.kind === "refused" && answers.every(({ kind }) => kind === "refused")) return err(first.reason)
  return ok(await Promise.all(answers.map((answer) => postedReply(answer, cluster, key))))
}

/** `undefined` if there is no such cluster. */
function verifyAll(
  environment: Environment<ClusterWitness>,
  cluster: string,
  documents: readonly string[],
): Promise<readonly Result<VerifiedDocument, DocumentReason>[] | undefined> {
  return checkAccess(
    environment,
    cluster,
    async (listed) => {
      const keys = listed.access?.keys ?? (await askForKeys(environment, cluster))
      return Promise.all(documents.map((document) => verify(keys, cluster, document)))
    },
    (verified) => verified.every((each) => each.kind === "ok" || !mayBeStale(each.error)),
  )
}

/** Whether a document may have been refused because the cached keys are stale. */
function mayBeStale(reason: DocumentReason): boolean {
  return reason === "unknown-key" || reason === "signature-invalid"
}

/** For a cluster whose object has not been called since the witness was upgraded. */
async function askForKeys(
  environment: Environment<ClusterWitness>,
  cluster: string,
): Promise<readonly NodeKey[]> {
  const keys = await askCluster(
    environment,
    cluster,
    async (object): Promise<readonly NodeKey[] | undefined> => await object.nodeKeys(),
  )
  await lookUp(environment, cluster)
  return keys ?? []
}

async function verify(
  keys: readonly NodeKey[],
  cluster: string,
  document: string,
): Promise<Result<VerifiedDocument, DocumentReason>> {
  const header = readHeader(document, cluster)
  if (header.kind === "error") return header
  const { node } = header.value
  const key = keys.find((each) => each.node === node)?.key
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
