/**
 * Decodes text files as editors save them: UTF-8 or UTF-16, with or without a byte order mark, with Windows
 * or Unix line endings. Every hand-written file is read through this module.
 */
import { err, ok, type Result, tryOr } from "../../../protocol/result.ts"

/** The text without its byte order mark. The error says how to save the file, and never shows its content. */
export function decodeText(bytes: Uint8Array): Result<string, string> {
  const text = decoded(bytes, encodingOf(bytes))
  if (text === undefined) return err(`not UTF-8 (line ${invalidLine(bytes)}), save it as UTF-8`)
  if (text.includes("\0")) return err("not UTF-8 but probably UTF-16, save it as UTF-8")
  return ok(text)
}

/** Receives a warning about something in a file that is accepted but should be corrected. */
export type Warn = (warning: string) => void

/** Decodes invalid UTF-8 as U+FFFD, with a warning, so that a comment in Latin-1 does no harm. */
export function decodeLeniently(bytes: Uint8Array, warn: Warn): string {
  const text = decodeText(bytes)
  if (text.kind === "ok") return text.value
  warn(text.error)
  return new TextDecoder().decode(bytes)
}

/**
 * Returns the non-blank lines, trimmed. Lines that start with # are skipped as comments, unless the file has
 * no other lines.
 */
export function meaningfulLines(text: string): readonly string[] {
  const lines = text
    .split(/\r\n|\r|\n/)
    .map((line) => line.trim())
    .filter((line) => line !== "")
  const stated = lines.filter((line) => !line.startsWith("#"))
  return stated.length === 0 ? lines : stated
}

function encodingOf([first, second]: Uint8Array): string {
  if (first === 0xff && second === 0xfe) return "utf-16le"
  if (first === 0xfe && second === 0xff) return "utf-16be"
  return "utf-8"
}

function decoded(bytes: Uint8Array, encoding: string): string | undefined {
  // Throws only for bytes that are not in this encoding.
  return tryOr(() => new TextDecoder(encoding, { fatal: true }).decode(bytes), undefined)
}

function invalidLine(bytes: Uint8Array): number {
  const before = new TextDecoder("utf-8").decode(bytes).split("\uFFFD")[0] ?? ""
  return before.split("\n").length
}
