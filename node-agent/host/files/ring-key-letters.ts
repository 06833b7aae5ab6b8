/**
 * Transfers a new ring key (SPEC KR5): a node that is missing the key writes a request, and a node that has
 * it encrypts a copy for that request only. Both messages are signed with node keys.
 *
 * The frames that carry them are sealed with the old ring key. An attacker who has that key learns nothing
 * from these frames, and can neither request nor forge a copy.
 *
 * The secrets of alert receivers travel in the same way (SPEC A30).
 */
import {
  createCipheriv,
  createDecipheriv,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  hkdfSync,
  type KeyObject,
  sign,
  verify,
} from "node:crypto"
import { err, ok, type Result } from "../../../protocol/result.ts"
import type { NodeId } from "../../../protocol/units.ts"
import type { RingKeyName } from "../../core/step/ring-keys.ts"
import { formatRingKey, parseRingKey, type RingKey, ringKeyName } from "./cryptography.ts"

/** Who sends which key to whom. Included in all signatures and in the key that encrypts the copy. */
export interface Transfer {
  readonly cluster: string
  /** The node that is missing the key. */
  readonly receiver: NodeId
  /** The node that has it. */
  readonly sender: NodeId
  /** The name of the ring key, or of another secret. */
  readonly key: RingKeyName
}

export interface OpenRequest extends Transfer {
  readonly text: string
  readonly secret: KeyObject
}

export function writeRequest(transfer: Transfer, signing: KeyObject): OpenRequest {
  const { publicKey, privateKey } = generateKeyPairSync("x25519")
  const own = rawOf(publicKey)
  return { ...transfer, text: signed([own], "request", transfer, signing), secret: privateKey }
}

/** `publicKey` is the requesting node's key from the configuration. */
interface SealingKeys {
  readonly publicKey: string
  readonly signing: KeyObject
}

/** Encrypts `key` for the requesting node. */
export function sealCopy(
  transfer: Transfer,
  key: RingKey,
  request: string,
  keys: SealingKeys,
): Result<string, string> {
  return sealText(transfer, formatRingKey(key), request, keys)
}

export function sealText(
  transfer: Transfer,
  text: string,
  request: string,
  { publicKey, signing }: SealingKeys,
): Result<string, string> {
  const [theirs] = partsOf(request, "request", transfer, publicKey) ?? []
  if (theirs === undefined) return err("the request is not signed with that node's key")
  const pair = generateKeyPairSync("x25519")
  const own = rawOf(pair.publicKey)
  const sealing = sealingKey(pair.privateKey, theirs, transfer)
  const cipher = createCipheriv(algorithm, sealing, onlyNonce)
  const sealed = Buffer.concat([cipher.update(text), cipher.final(), cipher.getAuthTag()])
  return ok(signed([own, sealed.toString("base64url"), theirs], "copy", transfer, signing))
}

/** `publicKey` is the key of the node that sent the copy. */
export function openCopy(request: OpenRequest, copy: string, publicKey: string): Result<RingKey, string> {
  const text = openText(request, copy, publicKey)
  const key = text.kind === "ok" ? parseRingKey(text.value.trim()) : text
  if (key.kind === "error") return key
  return ringKeyName(key.value) === request.key ? key : err("the copy is not the requested key")
}

export function openText(request: OpenRequest, copy: string, publicKey: string): Result<string, string> {
  const [theirs = "", sealed = "", asked] = partsOf(copy, "copy", request, publicKey) ?? []
  const [own] = request.text.split(" ")
  if (asked === undefined || asked !== own)
    return err("the copy is not signed with that node's key, or answers another request")
  const bytes = Buffer.from(sealed, "base64url")
  const decipher = createDecipheriv(algorithm, sealingKey(request.secret, theirs, request), onlyNonce)
  decipher.setAuthTag(bytes.subarray(-tagBytes))
  return ok(`${decipher.update(bytes.subarray(0, -tagBytes))}${decipher.final()}`)
}

const algorithm = "aes-256-gcm"
const tagBytes = 16
/** A fixed nonce is safe, because each copy has its own key, which is used once. */
const onlyNonce = Buffer.alloc(12)

function sealingKey(secret: KeyObject, other: string, transfer: Transfer): Buffer {
  const publicKey = createPublicKey({ key: { kty: "OKP", crv: "X25519", x: other }, format: "jwk" })
  const shared = diffieHellman({ privateKey: secret, publicKey })
  return Buffer.from(hkdfSync("sha256", shared, "quorumbeat ring key copy", subjectOf("copy", transfer), 32))
}

/** The parts and the signature, separated by spaces. */
function signed(
  parts: readonly string[],
  kind: "request" | "copy",
  transfer: Transfer,
  signing: KeyObject,
): string {
  const text = parts.join(" ")
  return `${text} ${sign(null, statement(text, kind, transfer), signing).toString("base64url")}`
}

/** Returns the parts without their signature, or undefined if the signature is invalid. */
function partsOf(
  text: string,
  kind: "request" | "copy",
  transfer: Transfer,
  publicKey: string,
): readonly string[] | undefined {
  const parts = text.split(" ")
  const signature = Buffer.from(parts.pop() ?? "", "base64url")
  const key = createPublicKey({ key: { kty: "OKP", crv: "Ed25519", x: publicKey }, format: "jwk" })
  return verify(null, statement(parts.join(" "), kind, transfer), key, signature) ? parts : undefined
}

function statement(text: string, kind: "request" | "copy", transfer: Transfer): Buffer {
  return Buffer.from(`${subjectOf(kind, transfer)}\n${text}`)
}

function subjectOf(kind: "request" | "copy", { cluster, sender, receiver, key }: Transfer): string {
  return `quorumbeat ring key ${kind}|${receiver}|${sender}|${key}|${cluster}`
}

function rawOf(publicKey: KeyObject): string {
  return String(publicKey.export({ format: "jwk" }).x)
}
