/**
 * The secret files of `quorumbeat witness`. Suspicious content is only a warning, because a witness that
 * refuses to start costs all its clusters a vote.
 */
import { createHash, randomBytes } from "node:crypto"
import { readSecret } from "../../host/files/key.ts"
import { meaningfulLines } from "../../host/files/text.ts"
import { valid, warn } from "../../host/output.ts"

/** SHA-256 of the operator's credential, in hexadecimal. */
export function readCredentialDigest(path: string): string {
  const text = readText(path)
  const [line, ...others] = meaningfulLines(text)
  const advice = "generate a new one with `quorumbeat keygen --credential FILE`"
  if (line === undefined) {
    warn(`${path}: the file is empty, so nobody can sign in as the operator; ${advice}`)
    return randomBytes(32).toString("hex")
  }
  if (others.length > 0)
    warn(`${path}: the credential has ${others.length + 1} lines, which no request can carry; ${advice}`)
  else if (!/^[!-~]+$/.test(line))
    warn(
      `${path}: the credential has a space or a non-ASCII character, which not all clients can send; ${advice}`,
    )
  return createHash("sha256")
    .update(others.length > 0 ? text.trim() : line)
    .digest("hex")
}

/** The keys in one file, in their order. */
export function readReceiverKeys(path: string): readonly string[] {
  const keys = meaningfulLines(readText(path))
  if (keys.length === 0) warn(`${path}: the file is empty and is ignored`)
  if (keys.length > 1)
    warn(`${path}: found ${keys.length} keys, which are used in this order; the newest must be the first`)
  return keys
}

function readText(path: string): string {
  return valid(readSecret(path, warn))
}
