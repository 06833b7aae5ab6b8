/** Reads a command's input files. Every failure is a `CommandFailure` with the usage exit status. */
import { tryOr } from "../../protocol/result.ts"
import { readBounded } from "../host/files/bounded.ts"
import { readSecretLine } from "../host/files/key.ts"
import { decodeLeniently, decodeText } from "../host/files/text.ts"
import { orFail, usageFailure, valid, warn } from "../host/output.ts"

export function readInput(path: string): string {
  return valid(decodeText(readBytes(path)), path)
}

/** Also accepts a file that is not UTF-8, with a warning. */
export function readInputLeniently(path: string): string {
  return decodeLeniently(readBytes(path), (warning) => warn(`${path}: ${warning}`))
}

/** False if the file cannot be read. */
export function hasText(path: string, text: string): boolean {
  return tryOr(() => Buffer.from(text).equals(readBounded(path)), false)
}

function readBytes(path: string): Uint8Array {
  return orFail(path, () => readBounded(path), usageFailure)
}

/** Reads a one-line credential or key from a file that only its owner can read. */
export function readSecretInput(path: string): string {
  const secret = valid(readSecretLine(path))
  if (/[^ -~]/.test(secret)) warn(`${path}: contains a non-ASCII character, which is sent as UTF-8`)
  return secret
}
