/**
 * Secret keys on disk: the Ed25519 keys of a node and of the witness (JWK files), and the shared ring keys. A
 * file that other users can read is refused.
 */

import {
  createHash,
  createPrivateKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  type webcrypto,
} from "node:crypto"
import { closeSync, fstatSync, openSync, readFileSync } from "node:fs"
import { type FileHandle, open } from "node:fs/promises"
import { parseJson } from "../../../protocol/json.ts"
import { codeOf, err, ok, type Result, reasonOf } from "../../../protocol/result.ts"
import { formatRingKey, parseRingKey, type RingKey } from "./cryptography.ts"
import { createFileNow } from "./replace.ts"
import { decodeLeniently, decodeText, meaningfulLines, type Warn } from "./text.ts"

export interface NodeKey {
  readonly privateKey: KeyObject
  /** Ed25519 public key as in the cluster configuration: 32 bytes in base64url. */
  readonly publicKey: string
}

/** An error is one line for the operator: the file, what is wrong and what to do. */
export function readNodeKey(path: string): Result<NodeKey, string> {
  const text = readSecret(path)
  return text.kind === "error" ? text : nodeKeyIn(path, text.value)
}

/** Like `readNodeKey`, for the real-time process, which must not block on a disk. */
export async function loadNodeKey(path: string): Promise<Result<NodeKey, string>> {
  let file: FileHandle | undefined
  try {
    file = await open(path, "r")
    const refusal = refusalOf(path, (await file.stat()).mode)
    if (refusal !== undefined) return err(refusal)
    const text = decodeText(await file.readFile())
    return text.kind === "ok" ? nodeKeyIn(path, text.value) : err(`${path}: ${text.error}`)
  } catch (cause) {
    return err(`${path}: cannot be read: ${reasonOf(cause)}`)
  } finally {
    await file?.close()
  }
}

function nodeKeyIn(path: string, text: string): Result<NodeKey, string> {
  const jwk = parseJson<webcrypto.JsonWebKey>(meaningfulLines(text).join("\n"))
  if (!jwk)
    return err(`${path}: expected a key in JWK format (JSON); create one with \`quorumbeat keygen FILE\``)
  if (jwk.kty !== "OKP" || jwk.crv !== "Ed25519" || typeof jwk.d !== "string" || typeof jwk.x !== "string") {
    return err(`${path}: expected an Ed25519 private key; create one with \`quorumbeat keygen FILE\``)
  }
  try {
    return ok({ privateKey: createPrivateKey({ key: jwk, format: "jwk" }), publicKey: jwk.x })
  } catch (cause) {
    return err(`${path}: not a usable Ed25519 key: ${reasonOf(cause)}`)
  }
}

export function readRingKey(path: string): Result<RingKey, string> {
  const line = readSecretLine(path)
  if (line.kind === "error") return line
  const key = parseRingKey(line.value)
  return key.kind === "ok"
    ? key
    : err(
        `${path}: not a ring key: ${key.error}; copy it from another node, or for a new cluster run \`quorumbeat keygen --ring FILE\``,
      )
}

/**
 * The key as the witness's secret. The witness encrypts its receivers' secrets with a key that it derives
 * from this very text, so the order of the fields must never change. Node's own order depends on its release.
 */
export function witnessSecretOf({ privateKey }: NodeKey): string {
  const { crv, d, x, kty } = privateKey.export({ format: "jwk" })
  return JSON.stringify({ crv, d, x, kty })
}

/** Writes a new key pair and returns the public key. Never overwrites a file. */
export function createNodeKey(path: string): Result<string, string> {
  const { privateKey } = generateKeyPairSync("ed25519")
  const jwk = privateKey.export({ format: "jwk" })
  const written = writeSecret(path, `${JSON.stringify({ ...jwk, alg: "Ed25519", use: "sig" })}\n`)
  return written.kind === "ok" ? ok(String(jwk.x)) : written
}

export function createRingKey(path: string, id: number): Result<undefined, string> {
  return writeSecret(path, formatRingKey({ id, bytes: randomBytes(32) }))
}

/**
 * Writes a random credential for an operator and returns its SHA-256 in hexadecimal, which is all that the
 * witness stores.
 */
export function createCredential(path: string): Result<string, string> {
  const credential = randomBytes(32).toString("base64url")
  const written = writeSecret(path, `${credential}\n`)
  return written.kind === "ok" ? ok(createHash("sha256").update(credential).digest("hex")) : written
}

/**
 * Writes a key that encrypts the receivers' secrets at the witness. For rotation, the witness's secret can
 * hold several keys, newest first.
 */
export function createReceiverKey(path: string, id: number): Result<undefined, string> {
  return writeSecret(path, `k${id}:${randomBytes(32).toString("base64")}\n`)
}

/**
 * Reads a file that only its owner can read. The mode is checked on the open descriptor, so the file cannot
 * be swapped in between. With `warn`, a file that is not UTF-8 is accepted.
 */
export function readSecret(path: string, warn?: Warn): Result<string, string> {
  let descriptor: number
  try {
    descriptor = openSync(path, "r")
  } catch (cause) {
    return err(`${path}: cannot be read: ${reasonOf(cause)}`)
  }
  try {
    const refusal = refusalOf(path, fstatSync(descriptor).mode)
    if (refusal !== undefined) return err(refusal)
    const bytes = readFileSync(descriptor)
    if (warn !== undefined) return ok(decodeLeniently(bytes, (warning) => warn(`${path}: ${warning}`)))
    const text = decodeText(bytes)
    return text.kind === "ok" ? text : err(`${path}: ${text.error}`)
  } catch (cause) {
    return err(`${path}: cannot be read: ${reasonOf(cause)}`)
  } finally {
    closeSync(descriptor)
  }
}

function refusalOf(path: string, mode: number): string | undefined {
  if ((mode & 0o077) === 0) return undefined
  const shown = (mode & 0o777).toString(8).padStart(4, "0")
  return `${path}: accessible by group or others (mode ${shown}); run \`chmod 0400 ${path}\``
}

/**
 * Returns the only line of a secret file that is neither empty nor a comment. Errors never quote the file's
 * content.
 */
export function readSecretLine(path: string): Result<string, string> {
  const text = readSecret(path)
  if (text.kind === "error") return text
  const [line, ...others] = meaningfulLines(text.value)
  if (line === undefined) return err(`${path}: the file is empty, expected one line`)
  if (others.length > 0)
    return err(`${path}: found ${others.length + 1} lines, expected one; start comments with #`)
  if (/[\p{C}\p{Pi}\p{Pf}\u201e\u201a]/u.test(line))
    return err(
      `${path}: found a character that is invalid in a key or credential, such as a typographic quote`,
    )
  return ok(line)
}

function writeSecret(path: string, content: string): Result<undefined, string> {
  try {
    createFileNow(path, content, 0o400)
    return ok(undefined)
  } catch (cause) {
    switch (codeOf(cause)) {
      case "EEXIST":
        return err(`${path}: already exists, and keys are never overwritten; move the file away first`)
      case "ENOENT":
        return err(`${path}: its directory does not exist; create it first`)
      default:
        return err(`${path}: ${reasonOf(cause)}`)
    }
  }
}
