/**
 * Fetches the witness's public keys. During a key rotation (SPEC W20) the witness has two, and signs the key
 * list with each of them. A cluster that knows one key can therefore trust the other.
 */

import { compactVerify, importJWK } from "jose"
import * as v from "valibot"
import { parseJsonAs } from "../../../protocol/json.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { nameSchema } from "../../../protocol/witness/schemas.ts"
import { keysType, signatureAlgorithm } from "../../../protocol/witness/summaries.ts"
import { bearer, fetchWitness, refusalOf } from "./api.ts"

/** A witness has two during a rotation. Each costs a signature check. */
const keysMax = 8
export const keySchema = v.pipe(v.string(), v.regex(/^[\w-]{43}$/))
/** `keys` is missing from older versions. */
const answerSchema = v.object({
  public_key: keySchema,
  keys: v.optional(v.pipe(v.array(v.string()), v.maxLength(keysMax))),
})
const listSchema = v.object({ public_keys: v.pipe(v.array(keySchema), v.minLength(1)) })

export interface KeysOfWitness {
  readonly all: readonly string[]
  /** The key for new clusters and for clusters that switch keys. */
  readonly newest: string
}

/**
 * Fetches the keys of the witness at this URL. `known` is the key that the cluster has. Without it, the first
 * key that the witness lists is trusted.
 */
export async function fetchWitnessKeys(url: string, known?: string): Promise<Result<KeysOfWitness, string>> {
  const answer = await fetchWitness(`${url.replace(/\/+$/, "")}/v1/witness`, {
    method: "GET",
    publicKey: known,
  })
  if (answer.kind === "error") return answer
  const { isOk, status, text } = answer.value
  const read = isOk ? parseJsonAs(answerSchema, text) : undefined
  if (read === undefined) return err(`${url}: no witness found (status ${status}), or the witness is too old`)
  const { public_key: first, keys = [] } = read
  const trusted = known ?? first
  for (const list of keys) {
    const all = await keysIn(list, trusted)
    if (all !== undefined) return ok({ all, newest: all.at(-1) ?? trusted })
  }
  return trusted === first
    ? ok({ all: [first], newest: first })
    : err(`${url}: the witness does not have the key ${trusted}`)
}

/**
 * The key of a witness that does not have `wanted`. Undefined if it has, or if no witness answers. `known`
 * vouches for its certificate.
 */
export async function otherKeyAt(url: string, wanted: string, known: string): Promise<string | undefined> {
  const path = `${url.replace(/\/+$/, "")}/v1/witness`
  const answer = await fetchWitness(path, { method: "GET", publicKey: known })
  const read = answer.kind === "ok" ? parseJsonAs(answerSchema, answer.value.text) : undefined
  if (read === undefined || read.public_key === wanted) return undefined
  for (const list of read.keys ?? []) if ((await keysIn(list, wanted)) !== undefined) return undefined
  return read.public_key
}

const useSchema = v.object({
  public_keys: v.array(keySchema),
  clusters: v.array(v.object({ cluster: nameSchema, nodes: v.array(v.string()), receivers: v.boolean() })),
  next: v.optional(v.string()),
})

/** The witness's keys, and the clusters that still need the older of the two. */
export interface KeyUse {
  readonly keys: readonly string[]
  readonly clusters: v.InferOutput<typeof useSchema>["clusters"]
}

/** Enough for thousands of clusters. */
const pagesMax = 1000

/** Queries all clusters of the witness. Requires the witness operator's credential. */
export async function fetchKeyUse(
  url: string,
  credential: string,
  publicKey?: string,
  after = "",
  pagesLeft = pagesMax,
): Promise<Result<KeyUse, string>> {
  const path = `${url.replace(/\/+$/, "")}/v1/witness/clusters?${new URLSearchParams({ after })}`
  const headers = { authorization: bearer(credential) }
  const answer = await fetchWitness(path, { method: "GET", headers, publicKey })
  if (answer.kind === "error") return answer
  const { isOk, status, text } = answer.value
  const page = isOk ? parseJsonAs(useSchema, text) : undefined
  if (page === undefined) return err(`${url}: refused: ${refusalOf(status, text)}`)
  const { public_keys: keys, clusters, next } = page
  if (next === undefined) return ok({ keys, clusters })
  if (pagesLeft === 0 || next === after) return err(`${url}: the witness's list of clusters does not end`)
  const rest = await fetchKeyUse(url, credential, publicKey, next, pagesLeft - 1)
  return rest.kind === "ok" ? ok({ keys, clusters: [...clusters, ...rest.value.clusters] }) : rest
}

/** Returns `undefined` if the list was signed with another key. */
async function keysIn(list: string, trusted: string): Promise<readonly string[] | undefined> {
  try {
    const key = await importJWK({ kty: "OKP", crv: "Ed25519", x: trusted }, signatureAlgorithm)
    const { payload, protectedHeader } = await compactVerify(list, key, { algorithms: [signatureAlgorithm] })
    if (protectedHeader.typ !== keysType) return undefined
    return parseJsonAs(listSchema, Buffer.from(payload).toString("utf8"))?.public_keys
  } catch {
    // Not signed, or not with this key.
    return undefined
  }
}
