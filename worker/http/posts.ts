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
import type { Place } from "../common/place.ts"
import { askCluster, type ClusterStub, checkAccess, lookUp, objectAt } from "./clusters.ts"
import { issuePass, type Pass, readPass, withdrawPass } from "./passes.ts"
import { limitOf, postLimit, RateLimiter } from "./rate-limit.ts"
import { reportRemovedNodes } from "./removed-nodes.ts"
import {
  readHeader,
  replyKey,
  signReply,
  verifySummary,
  type WitnessKey,
  type WitnessKeys,
} from "./signing.ts"

const posts = new RateLimiter()

export interface AnsweredPost {
  /** One reply per document. */
  readonly replies: readonly PostedReply[]
  readonly place: Place
  /** For the sender's next post. */
  readonly pass: string
}

type Verified = readonly Result<VerifiedDocument, DocumentReason>[]

/** The answers of the object at `place`. */
interface Answers {
  readonly answers: readonly DocumentAnswer[]
  readonly place: Place
}

type Ask = (object: ClusterStub) => Promise<PostAnswer>

/** Returns an error if every document was refused. A valid pass bypasses the registry (SPEC W28). */
export async function answerPost(
  environment: Environment<ClusterWitness>,
  cluster: string,
  { documents, witnessKey, pass }: Post & { readonly pass: string },
  keys: WitnessKeys,
): Promise<Result<AnsweredPost, RequestReason>> {
  const key = replyKey(keys, witnessKey)
  const passed = await verifyByPass(await readPass(cluster, pass, keys), cluster, documents)
  const verified = passed?.verified ?? (await withRetry(() => verifyAll(environment, cluster, documents)))
  if (verified === undefined) return err("unknown-cluster")
  const genuine = verified.flatMap((each) => (each.kind === "ok" ? [each.value] : []))
  if (genuine.length === 0 && verified[0]?.kind === "error") {
    await reportRemovedNodes(environment, cluster, documents)
    return verified[0]
  }
  const limit = limitOf(environment.POSTS_PER_SECOND, postLimit)
  if (!posts.allows(cluster, limit, readClock())) return err("rate-limited")
  const ask: Ask = async (object) => await object.post(genuine, keys.length > 1 ? key.publicKey : undefined)
  const direct = passed && (await withRetry(() => askAt(environment, passed.place, ask)))
  if (passed !== undefined && !direct?.answers.some(provesKey)) withdrawPass(pass)
  const answered = direct ?? (await withRetry(() => askListed(environment, cluster, ask)))
  if (answered === undefined) return err("unknown-cluster")
  const next = answered.answers.values()
  const answers = verified.map((each): DocumentAnswer => {
    if (each.kind === "error") return { kind: "refused", reason: each.error }
    const answer = next.next().value
    assert(answer !== undefined, "the object answers every document")
    return answer
  })
  const [first] = answers
  if (first?.kind === "refused" && answers.every(({ kind }) => kind === "refused")) return err(first.reason)
  const sender = genuine.find((_, index) => answered.answers[index]?.kind === "reply")
  assert(sender !== undefined, "a reply answers a genuine document")
  const { place } = answered
  const replies = await Promise.all(answers.map((answer) => postedReply(answer, cluster, key)))
  return ok({ replies, place, pass: await issuePass(cluster, { ...sender, place }, key) })
}

/** `undefined` unless the holder of the pass has signed all documents. */
async function verifyByPass(
  pass: Pass | undefined,
  cluster: string,
  documents: readonly string[],
): Promise<{ readonly verified: Verified; readonly place: Place } | undefined> {
  if (pass === undefined) return undefined
  const verified = await Promise.all(documents.map((document) => verify([pass], cluster, document)))
  return verified.every(({ kind }) => kind === "ok") ? { verified, place: pass.place } : undefined
}

/** Whether the object has accepted the document's key. Anybody can replay a document with an old counter. */
function provesKey(answer: DocumentAnswer): boolean {
  return answer.kind === "reply" || answer.reason === "counter-not-rising"
}

/** `undefined` if there is no such cluster. */
function verifyAll(
  environment: Environment<ClusterWitness>,
  cluster: string,
  documents: readonly string[],
): Promise<Verified | undefined> {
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

/** Follows the cluster's moves. They form no cycle, because each move creates a new object. */
async function askAt(
  environment: Environment<ClusterWitness>,
  place: Place,
  ask: Ask,
): Promise<Answers | undefined> {
  const answer = await ask(objectAt(environment, place))
  if (answer.kind === "answered") return { answers: answer.answers, place }
  return answer.successor && (await askAt(environment, answer.successor, ask))
}

async function askListed(
  environment: Environment<ClusterWitness>,
  cluster: string,
  ask: Ask,
): Promise<Answers | undefined> {
  const answered = await askCluster(environment, cluster, async (object, place) => {
    const answer = await ask(object)
    return answer.kind === "answered" ? { answers: answer.answers, place } : undefined
  })
  // The key was revoked or replaced since this isolate read it.
  if (answered?.answers.some((each) => each.kind === "refused" && each.reason === "unknown-key"))
    await lookUp(environment, cluster)
  return answered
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
