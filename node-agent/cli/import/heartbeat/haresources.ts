/** Splits haresources into its resource groups: `NODE SCRIPT::ARGUMENT::ARGUMENT SCRIPT ...`. */
import type { Input, Place } from "../draft.ts"
import { wordsOf } from "../values.ts"
import { linesOf } from "./ha-cf.ts"

export interface Group extends Place {
  /** The preferred node. */
  readonly node: string
  /** In start order. */
  readonly members: readonly Member[]
}

export interface Member extends Place {
  readonly script: string
  readonly values: readonly string[]
}

interface Word extends Place {
  readonly text: string
}

export function groupsOf(input: Input): readonly Group[] {
  const rows: Word[][] = []
  let previous = ""
  for (const [index, text] of linesOf(input).entries()) {
    const row = (previous.endsWith("\\") && rows.pop()) || []
    // A backslash joins two lines without a space, so it may be inside a word.
    const begun = /\S\\$/.test(previous) && /^[^\s\\]/.test(text) ? row.pop() : undefined
    for (const word of wordsOf((begun?.text ?? "") + text.replace(/\\$/, "")))
      row.push({ file: input.file, line: index + 1, text: word })
    rows.push(row)
    previous = text
  }
  return rows.flatMap(([first, ...others]) =>
    first ? { file: first.file, line: first.line, node: first.text, members: others.map(memberOf) } : [],
  )
}

function memberOf({ text, ...place }: Word): Member {
  if (/^\d+\.\d+\./.test(text)) return { ...place, script: "IPaddr", values: [text] }
  const [script = "", ...values] = text.split("::")
  // An IPv6 address may contain the separator.
  return { ...place, script, values: isAddress(script) ? [values.join("::")] : values.filter(Boolean) }
}

export function isAddress(script: string): boolean {
  return /^IP(addr2?|v6addr)$/i.test(script)
}
