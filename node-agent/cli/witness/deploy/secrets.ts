/**
 * Decides which secrets a deployment sets. Cloudflare never returns a secret, nodes pin the witness key, and
 * that key may encrypt the secrets of receivers. So an existing key is only ever replaced by the next key
 * of a rotation (SPEC W20).
 */
import { createHash } from "node:crypto"
import { readNodeKey, witnessSecretOf } from "../../../host/files/key.ts"
import { failure, usageFailure, valid, warn } from "../../../host/output.ts"
import { fetchKeyUse, fetchWitnessKeys } from "../../../host/witness/keys.ts"
import { readSecretInput } from "../../input.ts"
import { readReceiverKeys } from "../secrets.ts"
import { bindingOf, type Worker } from "./account.ts"
import type { Deployment } from "./deployment.ts"
import type { DeployValues } from "./settings.ts"

export interface Key {
  /** The private key as JWK. */
  readonly text: string
  readonly publicKey: string
}

/** The contents of the files that the options name. */
export interface Given {
  readonly key: Key | undefined
  readonly nextKey: Key | undefined
  readonly receiverKeys: readonly string[]
  readonly credential: string | undefined
}

export function readGiven(values: DeployValues): Given {
  const { key, "next-key": nextKey, "credential-file": file } = values
  if (key !== undefined && nextKey !== undefined)
    throw usageFailure("--key and --next-key cannot be combined")
  const credential = file === undefined ? undefined : readSecretInput(file)
  if (credential !== undefined && /\s/.test(credential))
    throw usageFailure(`${file}: found a space, expected a credential (quorumbeat keygen --credential FILE)`)
  const receiverKeys = values["receiver-key"].flatMap((path) => {
    const keys = readReceiverKeys(path)
    if (keys.length > 0 && keys.every((each) => /^k\d+:[\w+/]{43}=$/.test(each))) return keys
    throw usageFailure(`${path}: expected a receiver key (quorumbeat keygen --receivers FILE)`)
  })
  if (new Set(receiverKeys.map((each) => each.split(":")[0])).size < receiverKeys.length)
    throw usageFailure("two receiver keys have the same id; generate the new one with another --id")
  return {
    key: key === undefined ? undefined : readKey(key),
    nextKey: nextKey === undefined ? undefined : readKey(nextKey),
    receiverKeys,
    credential,
  }
}

function readKey(path: string): Key {
  const key = valid(readNodeKey(path))
  return { text: witnessSecretOf(key), publicKey: key.publicKey }
}

interface DeployContext {
  readonly values: DeployValues
  readonly given: Given
  readonly deployment: Deployment
  readonly worker: Worker | undefined
  /** Where the witness answers before the deployment. */
  readonly url: string
  /** The operator credential that this computer had before. */
  readonly credential: string | undefined
}

export interface SecretsPlan {
  readonly set: Readonly<Record<string, string>>
  readonly removesNextKey: boolean
  /** The public keys that the witness must list afterwards, as far as they are known. */
  readonly expected: { readonly current?: string | undefined; readonly next?: string | undefined }
  readonly credential: string | undefined
}

/** Stores each generated secret on this computer before it returns. */
export async function planSecrets(situation: DeployContext): Promise<SecretsPlan> {
  const { values, given, deployment, worker } = situation
  const keys = bindingOf(worker, "WITNESS_KEY") ? await keptKeys(situation) : firstKeys(situation)
  const set = { ...keys.set }
  let credential = given.credential ?? situation.credential
  if (values["replace-credential"] || !bindingOf(worker, "OPERATOR_CREDENTIAL_SHA256")) {
    credential ??= deployment.createCredential()
    deployment.keepCredential(credential)
    set.OPERATOR_CREDENTIAL_SHA256 = createHash("sha256").update(credential).digest("hex")
  }
  if (given.receiverKeys.length > 0) set.RECEIVER_KEY = given.receiverKeys.join(" ")
  if (given.receiverKeys.length === 1 && bindingOf(worker, "RECEIVER_KEY"))
    warn(
      "this receiver key replaces the earlier ones. If stored secrets still need one of them, run this " +
        "command again with both keys, or apply the alert rules again",
    )
  return { ...keys, set, credential }
}

type KeysPlan = Omit<SecretsPlan, "credential">

function firstKeys({ given: { key, nextKey }, deployment }: DeployContext): KeysPlan {
  if (key !== undefined) deployment.keepKey(key.text)
  const current = key ?? readKey(deployment.ensureKey())
  return {
    set: { WITNESS_KEY: current.text, ...(nextKey && { WITNESS_KEY_NEXT: nextKey.text }) },
    removesNextKey: false,
    expected: { current: current.publicKey, next: nextKey?.publicKey },
  }
}

async function keptKeys(situation: DeployContext): Promise<KeysPlan> {
  const { values, given, deployment, worker, url } = situation
  const { key, nextKey } = given
  const listed = await fetchWitnessKeys(url)
  const [current, next] = listed.kind === "ok" ? listed.value.all : []
  const hasNext = bindingOf(worker, "WITNESS_KEY_NEXT") !== undefined
  const isAborted = values.unset.includes("WITNESS_KEY_NEXT")
  const known = deployment.isPending ? deployment.publicKey() : current
  const expected = { current: key?.publicKey ?? known, next: nextKey?.publicKey }
  const unchanged = { set: {}, removesNextKey: hasNext && isAborted, expected }
  if (key === undefined && nextKey === undefined) return unchanged
  if (listed.kind === "error") {
    // The first deployment with these options was interrupted before the witness had its address.
    if (deployment.isPending) return unchanged
    throw failure(`keys can only be changed while the witness answers: ${listed.error}`)
  }
  if (nextKey !== undefined) {
    if (nextKey.publicKey === current) throw failure("--next-key is the witness's current key")
    if (next !== undefined && next !== nextKey.publicKey)
      throw failure(`a rotation to ${next} is in progress; complete it, or use --unset WITNESS_KEY_NEXT`)
    return { set: { WITNESS_KEY_NEXT: nextKey.text }, removesNextKey: false, expected }
  }
  if (key === undefined || ![current, next].includes(key.publicKey))
    throw failure(
      `the witness has the key ${current}, which its clusters pin; to replace it, start a rotation with --next-key`,
    )
  if (key.publicKey === next && !values.force) await requireUnused(situation)
  deployment.keepKey(key.text)
  // The witness lists no next key if the secret only repeats the current key.
  const removesNextKey = hasNext && (isAborted || next === undefined || next === key.publicKey)
  // Other keys are derived from the secret's text, so the current key is not written again in another form.
  return { set: key.publicKey === next ? { WITNESS_KEY: key.text } : {}, removesNextKey, expected }
}

async function requireUnused({ url, given, credential: known }: DeployContext): Promise<void> {
  const credential = given.credential ?? known
  const unknown = "cannot check whether clusters still need the old key"
  if (credential === undefined) throw failure(`${unknown}; use --credential-file, or --force`)
  const use = await fetchKeyUse(url, credential)
  if (use.kind === "error") throw failure(`${unknown}: ${use.error}`)
  const clusters = use.value.clusters.map(({ cluster }) => cluster).join(", ")
  if (clusters !== "")
    throw failure(
      `the old key is still needed by ${clusters}; see \`quorumbeat witness key-status\`, or use --force`,
    )
}
