/** Gives every statement of the input at least one entry. Entries quote only keywords and names. */
import type { ImportStatus, LedgerEntry, Remark } from "../draft.ts"
import { isKeyword, needless, remarkOn } from "./remarks.ts"
import type { Statement } from "./syntax.ts"

export interface Note {
  readonly statement: Statement
  readonly verdict: ImportStatus
  readonly reason: string
}

/** Collects the notes about one service, which are true only if no part of it is refused. */
export class Notes {
  readonly all: Note[] = []
  readonly questions: string[] = []

  /** Does nothing for a setting that the file does not have. */
  add(statement: Statement | undefined, verdict: ImportStatus, reason: string): void {
    if (statement !== undefined) this.all.push({ statement, verdict, reason })
  }

  /** Returns nothing, so that a caller can return it in place of what was refused. */
  refuse(statement: Statement, reason: string): undefined {
    this.add(statement, "refused", reason)
  }
}

export function entriesOf(
  statements: readonly Statement[],
  notes: readonly Note[],
): readonly (LedgerEntry & Remark)[] {
  const noted = Map.groupBy(notes, ({ statement }) => statement)
  const entries: (LedgerEntry & Remark)[] = []
  const visit = (statement: Statement, path: string): void => {
    const { file, line, keyword, values, parent, children } = statement
    const own = noted.get(statement) ?? []
    const isReplaced = own.length === 0 && repeated(parent).has(keyword)
    const setting = `${path}${labelOf(statement)}`
    const remark = isReplaced ? needless("another line sets it") : remarkOn(statement)
    if (own.length === 0) entries.push({ ...remark, file, line, setting })
    for (const { verdict, reason } of own) entries.push({ verdict, file, line, setting, reason })
    if (isKeyword(keyword))
      for (const word of values.slice(1).filter(isKeyword))
        entries.push({ verdict: "lost", file, line, setting: `${path}${word}`, reason: secondKeyword })
    for (const child of children) visit(child, `${setting}: `)
  }
  const known = new Map<Statement | undefined, ReadonlySet<string>>()
  const repeated = (block: Statement | undefined): ReadonlySet<string> => {
    const keywords =
      known.get(block) ?? new Set(block?.children.flatMap((each) => (noted.has(each) ? each.keyword : [])))
    known.set(block, keywords)
    return keywords
  }
  for (const statement of statements) visit(statement, "")
  return entries
}

const secondKeyword = "keepalived ignores a second keyword on a line; give it a line of its own"
const namedBlocks =
  /^(vrrp_(instance|sync_group|script|track_\w+)|track_file|bfd_instance|(virtual|real)_server)$/

function labelOf({ keyword, values: [name], parent }: Statement): string {
  // A password may have slipped to a line of its own.
  if (parent?.keyword === "authentication" && !isKeyword(keyword)) return "(hidden)"
  const label = namedBlocks.test(keyword) && name !== undefined ? `${keyword} ${name}` : keyword
  return /[@=]/.test(label) ? "(hidden)" : label.slice(0, 80)
}
