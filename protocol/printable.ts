/**
 * Texts from users, nodes and other programs, made safe to show: they cannot move the cursor of a terminal,
 * start a new line or change the direction of what follows.
 */

const unsafe = /[\p{Cc}\u2028\u2029\u202a-\u202e\u2066-\u2069]/gu

/** Has no control characters except newlines, no lone surrogates, and no text direction overrides. */
export function printable(text: string): string {
  return text
    .replace(/\p{Cs}/gu, "\uFFFD")
    .replace(/\r\n?/g, "\n")
    .replace(unsafe, (character) => (character === "\n" ? "\n" : " "))
}

export function oneLine(text: string): string {
  return printable(text).replace(/\s+/g, " ").trim()
}

/** A copy of plain data in which every text is one line. */
export function withOneLineTexts<T>(value: T): T {
  return JSON.parse(JSON.stringify(value), (_key, member: unknown) =>
    typeof member === "string" ? printable(member).replaceAll("\n", " ") : member,
  )
}

/** JSON in which unsafe characters are escaped, so its values stay complete. */
export function printableJson(value: unknown, indent?: number): string {
  return JSON.stringify(value, null, indent).replace(unsafe, (character) =>
    character === "\n" ? "\n" : `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  )
}

/** One word of a command that an operator may paste into a shell. */
export function shellWord(text: string): string {
  return /^[\w./:@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}
