/** Writes any text as short lines of ASCII, which every mail server passes on unchanged. Pure. */
import { byteLength } from "../text.ts"

/** The limit of RFC 2045 and RFC 2047. */
const lineMax = 76
/** With its frame and a header's name, an encoded word of this many bytes fits into a line. */
const wordBytesMax = 39

export function base64Of(text: string): string {
  return btoa(String.fromCharCode(...new TextEncoder().encode(text)))
}

/** A header with free text. Text that a mail program would decode is encoded itself (RFC 2047). */
export function textHeader(name: string, text: string): string {
  const words = text.split(" ")
  const isPlain = !text.includes("=?") && words.every((word) => /^[!-~]{1,64}$/.test(word))
  return header(name, isPlain ? words : encodedWords(text))
}

/** A header that is folded between its words. They must be printable ASCII. */
export function header(name: string, [first, ...others]: readonly string[]): string {
  const parts = [`${name}: ${first ?? ""}`, ...others.map((word) => ` ${word}`)]
  return packed(parts, lineMax).join("\r\n")
}

/** RFC 2045, section 6.7. */
export function quotedPrintable(text: string): string {
  const encodeLine = (line: string): string => {
    const bytes = new TextEncoder().encode(line)
    const parts = Array.from(bytes, (byte, index) => {
      const character = String.fromCharCode(byte)
      const isPlain = character === " " ? index < bytes.length - 1 : /[!-<>-~]/.test(character)
      return isPlain ? character : `=${byte.toString(16).toUpperCase().padStart(2, "0")}`
    })
    return packed(parts, lineMax - 1).join("=\r\n")
  }
  return text.split("\n").map(encodeLine).join("\r\n")
}

/** No character is split between two words. */
function encodedWords(text: string): readonly string[] {
  return packed([...text], wordBytesMax, byteLength).map((part) => `=?UTF-8?B?${base64Of(part)}?=`)
}

/** Joins consecutive parts for as long as they stay within `max`. */
function packed(parts: readonly string[], max: number, sizeOf = (text: string) => text.length): string[] {
  const full: string[] = []
  let current = ""
  for (const part of parts) {
    if (current !== "" && sizeOf(current + part) > max) {
      full.push(current)
      current = ""
    }
    current += part
  }
  return [...full, current]
}
