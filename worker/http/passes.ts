/**
 * Passes let a node's post reach its cluster's object without the registry (SPEC W28). A pass is the part of
 * the registry's entry that one node needs, with a MAC. It grants nothing: the post must be signed with the
 * key in it, and the object checks that key again.
 */
import { base64url } from "jose"
import type { NodeKey } from "../cluster/access.ts"
import { isSameHash } from "../cluster/credentials.ts"
import type { Place } from "../common/place.ts"
import { tagOf } from "./credential.ts"
import type { WitnessKey, WitnessKeys } from "./signing.ts"

export interface Pass extends NodeKey {
  readonly place: Place
}

/** Passes that an object has turned away. Their holders are strangers to this isolate (SPEC W21). */
const withdrawn = new Set<string>()
const withdrawnMax = 10_000

/** The same input gives the same text, so a node rarely has to store a new one. */
export async function issuePass(cluster: string, pass: Pass, witnessKey: WitnessKey): Promise<string> {
  const { object, jurisdiction, location, near } = pass.place
  const content: Pass = { node: pass.node, key: pass.key, place: { object, jurisdiction, location, near } }
  const body = base64url.encode(JSON.stringify(content))
  const text = `${body}.${await macOf(cluster, body, witnessKey)}`
  withdrawn.delete(text)
  return text
}

/** `undefined` unless this witness issued the pass for this cluster. */
export async function readPass(cluster: string, text: string, keys: WitnessKeys): Promise<Pass | undefined> {
  const [, body, mac] = /^([\w-]{1,480})\.([0-9a-f]{32})$/.exec(text) ?? []
  if (body === undefined || mac === undefined || withdrawn.has(text)) return undefined
  const expected = await Promise.all(keys.map((key) => macOf(cluster, body, key)))
  if (!expected.some((each) => isSameHash(each, mac))) return undefined
  return JSON.parse(new TextDecoder().decode(base64url.decode(body)))
}

export function withdrawPass(text: string): void {
  if (withdrawn.size >= withdrawnMax) withdrawn.clear()
  withdrawn.add(text)
}

function macOf(cluster: string, body: string, key: WitnessKey): Promise<string> {
  return tagOf(`pass-1 ${cluster} ${body}`, key)
}
