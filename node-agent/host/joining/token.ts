/**
 * The invitation token, which an operator copies from one node to the next. It contains the inviting node's
 * address and the secret with which both sides authenticate each other.
 */
import { createHash } from "node:crypto"
import * as v from "valibot"
import { pastedWord } from "../../../protocol/pasted.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"

export interface Invitation {
  readonly cluster: string
  /** The TCP address of the inviting node. */
  readonly host: string
  readonly port: number
  /** Wall time in seconds. */
  readonly expires: number
  readonly secret: Uint8Array
}

const prefix = "qb1"
const secretBytes = 32
const sumBytes = 3

const content = v.tuple([v.string(), v.string(), v.number(), v.number()])

export function writeToken({ cluster, host, port, expires, secret }: Invitation): string {
  const body = Buffer.concat([secret, Buffer.from(JSON.stringify([cluster, host, port, expires]))])
  return prefix + withChecksum(body)
}

/** The error never contains the token. */
export function readToken(text: string): Result<Invitation, string> {
  const token = pastedWord(text)
  if (!token.startsWith(prefix))
    return err(`a token starts with ${prefix}; copy the whole command that the other node printed`)
  const body = checkedBody(token.slice(prefix.length))
  if (body === undefined) return err("the token is incomplete or corrupted; copy it again")
  const [cluster, host, port, expires] = v.parse(
    content,
    JSON.parse(body.subarray(secretBytes).toString("utf8")),
  )
  return ok({ cluster, host, port, expires, secret: new Uint8Array(body.subarray(0, secretBytes)) })
}

export function withChecksum(body: Buffer): string {
  return Buffer.concat([sumOf(body), body]).toString("base64url")
}

/** `undefined` if the text of `withChecksum` was not copied exactly. */
export function checkedBody(text: string): Buffer | undefined {
  const bytes = Buffer.from(text, "base64url")
  const body = bytes.subarray(sumBytes)
  return bytes.subarray(0, sumBytes).equals(sumOf(body)) ? body : undefined
}

function sumOf(body: Uint8Array): Buffer {
  return createHash("sha256").update(body).digest().subarray(0, sumBytes)
}
