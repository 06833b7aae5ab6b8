/**
 * An invitation to a witness: one word with the witness's URL and public key, and the credential for one
 * cluster (`worker/cluster/invitations.ts`). It is `qbw1.` and then, in base64url:
 *
 *   public key (32 bytes) | credential (36) | cluster name, or nothing | space | URL | checksum (4)
 */

import { createHash } from "node:crypto"
import * as v from "valibot"
import { witnessUrl } from "../../../protocol/configuration/values.ts"
import { pastedWord } from "../../../protocol/pasted.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { nameSchema } from "../../../protocol/witness/schemas.ts"
import { type ApiCall, askWitness, refusalOf, type WitnessAccess, type WitnessAnswer } from "./api.ts"
import { fetchWitnessKeys } from "./keys.ts"

export interface Invitation {
  readonly url: string
  readonly publicKey: string
  readonly credential: string
  /** The only name that it can register. Without it, any name that is not in use. */
  readonly cluster?: string | undefined
}

const prefix = "qbw1."
const keyBytes = 32
const credentialBytes = 36
const checksumBytes = 4
const credentialPattern = /^qb_([0-9a-f]{8})_([0-9a-f]{64})$/

/** The id under which the witness lists a credential. Undefined for the operator's credential. */
export function credentialId(credential: string): string | undefined {
  return credentialPattern.exec(credential)?.[1]
}

export function formatInvitation({ url, publicKey, credential, cluster = "" }: Invitation): string {
  const content = Buffer.concat([
    Buffer.from(publicKey, "base64url"),
    Buffer.from(credential.replace(credentialPattern, "$1$2"), "hex"),
    Buffer.from(`${cluster} ${url}`),
  ])
  return prefix + Buffer.concat([content, checksumOf(content)]).toString("base64url")
}

/** Errors never quote the text. */
export function parseInvitation(text: string): Result<Invitation, string> {
  const word = pastedWord(text)
  if (!word.startsWith(prefix))
    return err(
      /^qbw\d+\./.test(word)
        ? "the invitation was made by a newer version of Quorumbeat; upgrade this machine"
        : `expected an invitation, which begins with "${prefix}"; \`quorumbeat witness invite\` prints one`,
    )
  const bytes = Buffer.from(word.slice(prefix.length), "base64url")
  const content = bytes.subarray(0, -checksumBytes)
  const [, cluster, url] = /^(\S*) (\S+)$/.exec(content.subarray(keyBytes + credentialBytes).toString()) ?? []
  if (!checksumOf(content).equals(bytes.subarray(-checksumBytes)) || url === undefined || !URL.canParse(url))
    return err("the invitation is truncated or mistyped (its checksum is wrong); copy the whole word again")
  // The witness's operator has written both, and they become parts of files and of their names.
  if (cluster && !v.is(nameSchema, cluster))
    return err("the invitation's cluster name is not a valid name; ask for a new invitation")
  if (witnessUrl.read(url, { path: [], errors: [] }) === undefined)
    return err(`the invitation's URL is not ${witnessUrl.expected}`)
  const secret = content.subarray(keyBytes, keyBytes + credentialBytes).toString("hex")
  return ok({
    url,
    publicKey: content.subarray(0, keyBytes).toString("base64url"),
    credential: `qb_${secret.slice(0, 8)}_${secret.slice(8)}`,
    ...(cluster ? { cluster } : {}),
  })
}

const issuedSchema = v.object({ credential: v.pipe(v.string(), v.regex(credentialPattern)) })

/** Has the witness issue an invitation, and returns the word. Needs the operator's credential. */
export async function requestInvitation(
  operator: WitnessAccess,
  cluster?: string,
  days?: number,
): Promise<Result<string, string>> {
  const keys = await fetchWitnessKeys(operator.localUrl ?? operator.url, operator.publicKey)
  const advice = operator.localUrl === undefined ? "" : "; see `systemctl status quorumbeat-witness`"
  if (keys.kind === "error") return err(keys.error + advice)
  const body = { type: "json", value: { cluster, expires_in_days: days } } as const
  const issued = await read(issuedSchema, operator, {
    method: "POST",
    path: "/v1/invitations?once=true",
    body,
  })
  if (issued.kind === "error") return issued
  const url = new URL(operator.url).href.replace(/\/+$/, "")
  return ok(formatInvitation({ url, publicKey: keys.value.newest, ...issued.value, cluster }))
}

/**
 * Exchanges the invitation's secret for a credential (SPEC W22.4). Returns the secret itself if the witness
 * cannot do that: it is older than 0.4.0, or an older client has made the secret a cluster's credential.
 */
export async function redeemInvitation(
  invitation: Invitation,
  nonce: string,
): Promise<Result<string, string>> {
  const body = { type: "json", value: { nonce } } as const
  const answer = await askWitness(invitation, { method: "POST", path: "/v1/invitation/redeem", body })
  if (answer.kind === "error") return answer
  // After a rotation of the witness key, only its cluster recognises such a credential.
  if (answer.value.status === 404 || answer.value.text.includes('"credential-invalid"'))
    return ok(invitation.credential)
  const redeemed = contentOf(issuedSchema, invitation, answer.value)
  return redeemed.kind === "ok" ? ok(redeemed.value.credential) : redeemed
}

const reachSchema = v.object({
  clusters: v.array(nameSchema),
  /** Only for an invitation that has not been used. */
  invitation: v.optional(v.object({ cluster: v.optional(nameSchema), expires_at_ms: v.number() })),
})

/** The clusters that the operator's credential or an invitation opens. */
export function fetchReach(
  access: WitnessAccess,
): Promise<Result<v.InferOutput<typeof reachSchema>, string>> {
  return read(reachSchema, access, { method: "GET", path: "/v1/clusters" })
}

/** Like `fetchReach`, but an invitation for a cluster that exists first becomes its credential. */
export function acceptInvitation(invitation: WitnessAccess): ReturnType<typeof fetchReach> {
  return read(reachSchema, invitation, { method: "POST", path: "/v1/invitation/accept" })
}

async function read<T>(
  schema: v.GenericSchema<unknown, T>,
  access: WitnessAccess,
  call: ApiCall,
): Promise<Result<T, string>> {
  const answer = await askWitness(access, call)
  return answer.kind === "error" ? answer : contentOf(schema, access, answer.value)
}

function contentOf<T>(
  schema: v.GenericSchema<unknown, T>,
  access: WitnessAccess,
  { isOk, status, text }: WitnessAnswer,
): Result<T, string> {
  if (status === 404)
    return err(`${access.url} is no witness, or one before 0.3.0 that must be upgraded first`)
  if (!isOk) return err(refusalOf(status, text))
  const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), schema), text)
  return parsed.success ? ok(parsed.output) : err(`${access.url}: the answer is not that of a witness`)
}

function checksumOf(content: Uint8Array): Buffer {
  return createHash("sha256").update(content).digest().subarray(0, checksumBytes)
}
