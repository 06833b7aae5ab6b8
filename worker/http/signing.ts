/**
 * Signatures of documents (SPEC W5): compact JWS with Ed25519 only. `typ` names the kind of document, `kid`
 * names the cluster and the signer. A node's key verifies only summaries of that node.
 */

import type { CryptoKey } from "jose"
import * as jose from "jose"
import { err, ok, type Result, tryOr } from "../../protocol/result.ts"
import {
  keysType,
  replyType,
  signatureAlgorithm,
  summaryType,
  witnessKeyId,
} from "../../protocol/witness/summaries.ts"
import type { Environment } from "../common/environment.ts"
import type { DocumentReason, RequestReason } from "../common/errors.ts"

/** A key that signs replies. Nodes pin `publicKey`, 32 bytes in base64url. */
export interface WitnessKey {
  readonly privateKey: CryptoKey
  readonly publicKey: string
}

/** The current key, followed by the next one during a key rotation (SPEC W20). */
export type WitnessKeys = readonly [WitnessKey, ...WitnessKey[]]

/** The claimed signer of a document. It is not trusted before the signature is verified. */
export interface DocumentHeader {
  readonly node: number
}

/** Reads the header of a summary, which must name a node of this cluster. */
export function readHeader(document: string, cluster: string): Result<DocumentHeader, DocumentReason> {
  const header = tryOr(() => jose.decodeProtectedHeader(document), undefined)
  if (header === undefined) return err("document-not-signed")
  if (typeof header.alg !== "string" || typeof header.kid !== "string") return err("document-not-signed")
  if (header.alg !== signatureAlgorithm) return err("algorithm-not-allowed")
  if (header.typ !== summaryType) return err("type-not-allowed")
  const [signedFor, node, ...rest] = header.kid.split("/")
  if (signedFor !== cluster) return err("wrong-cluster")
  if (node === undefined || rest.length > 0 || !/^[1-9][0-9]{0,4}$/.test(node)) return err("unknown-key")
  return ok({ node: Number(node) })
}

/** Verifies a summary with its node's key (32 bytes, base64url) and returns the payload as text. */
export async function verifySummary(
  document: string,
  publicKey: string,
): Promise<Result<string, DocumentReason>> {
  try {
    const key = await importPublicKey(publicKey)
    const { payload } = await jose.compactVerify(document, key, { algorithms: [signatureAlgorithm] })
    return ok(new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(payload))
  } catch (error) {
    // One reason for forged, damaged and wrongly encoded documents: none says anything about its node.
    if (error instanceof jose.errors.JOSEError || error instanceof TypeError || isCryptoError(error)) {
      return err("signature-invalid")
    }
    throw error
  }
}

/** Signs a reply's payload as this cluster's witness. */
export function signReply(payload: string, cluster: string, key: WitnessKey): Promise<string> {
  return sign(payload, { typ: replyType, kid: witnessKeyId(cluster) }, key.privateKey)
}

function sign(
  payload: string,
  header: { readonly typ: string; readonly kid?: string },
  key: CryptoKey,
): Promise<string> {
  return new jose.CompactSign(new TextEncoder().encode(payload))
    .setProtectedHeader({ alg: signatureAlgorithm, ...header })
    .sign(key)
}

/** An unusable next key is ignored, because the witness must keep working with the current one. */
export async function readWitnessKeys(environment: Environment): Promise<Result<WitnessKeys, RequestReason>> {
  const current = await importWitnessKey(environment.WITNESS_KEY)
  if (current.kind === "error") return current
  const next = await importWitnessKey(environment.WITNESS_KEY_NEXT)
  const isOther = next.kind === "ok" && next.value.publicKey !== current.value.publicKey
  return ok(isOther ? [current.value, next.value] : [current.value])
}

/** The key for replies to a sender that trusts `publicKey`. Older agents do not send this field. */
export function replyKey(keys: WitnessKeys, publicKey: string | undefined): WitnessKey {
  return keys.find((key) => key.publicKey === publicKey) ?? keys[0]
}

/** The list of all public keys, signed with each of them. */
export function signKeys(keys: WitnessKeys): Promise<readonly string[]> {
  const list = JSON.stringify({ public_keys: keys.map(({ publicKey }) => publicKey) })
  return Promise.all(keys.map(({ privateKey }) => sign(list, { typ: keysType }, privateKey)))
}

/** Imports a witness key: an Ed25519 private key as JWK (JSON) or PKCS 8 (PEM, or its base64 alone). */
async function importWitnessKey(secret: string | undefined): Promise<Result<WitnessKey, RequestReason>> {
  if (secret === undefined || secret === "") return err("witness-key-not-set")
  const known = importedWitnessKeys.get(secret)
  if (known !== undefined) return ok(known)
  try {
    const privateKey = await importPrivateKey(secret.trim())
    const { x } = await jose.exportJWK(privateKey)
    if (x === undefined) return err("witness-key-invalid")
    const key = { privateKey, publicKey: x }
    importedWitnessKeys.set(secret, key)
    return ok(key)
  } catch {
    // One reason for text that is not JSON, not base64 or another kind of key: the secret is invalid.
    return err("witness-key-invalid")
  }
}

// A deployment has one key. After a rotation an isolate may know two.
const importedWitnessKeys = new Map<string, WitnessKey>()

async function importPrivateKey(secret: string): Promise<CryptoKey> {
  if (!secret.startsWith("{")) {
    const body = secret.replace(/-----[A-Z ]+-----|\s/g, "")
    const pem = `-----BEGIN PRIVATE KEY-----\n${body}\n-----END PRIVATE KEY-----`
    return jose.importPKCS8(pem, signatureAlgorithm, { extractable: true })
  }
  const { crv, x, d }: jose.JWK = JSON.parse(secret)
  if (crv !== "Ed25519" || x === undefined || d === undefined)
    throw new TypeError("not an Ed25519 private key")
  const key = await jose.importJWK({ kty: "OKP", crv, x, d }, signatureAlgorithm, { extractable: true })
  if (key instanceof Uint8Array) throw new TypeError("not a key pair")
  return key
}

async function importPublicKey(publicKey: string): Promise<CryptoKey> {
  const known = importedPublicKeys.get(publicKey)
  if (known !== undefined) return known
  const key = await jose.importJWK({ kty: "OKP", crv: "Ed25519", x: publicKey }, signatureAlgorithm)
  if (key instanceof Uint8Array) throw new TypeError("not a public key")
  if (importedPublicKeys.size >= publicKeysMax) importedPublicKeys.clear()
  importedPublicKeys.set(publicKey, key)
  return key
}

// Keys of nodes that posted, for the life of the isolate.
const importedPublicKeys = new Map<string, CryptoKey>()
const publicKeysMax = 5_000

/** WebCrypto reports invalid keys with this error class. */
function isCryptoError(error: unknown): boolean {
  return error instanceof DOMException
}
