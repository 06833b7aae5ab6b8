/** Gives every statement of the input at least one entry. Entries quote only keywords and names. */
import { type Explanation, type ImportStatus, type LedgerEntry, type Remark, remarkOf } from "../draft.ts"
import { isKeyword, needless, remarkOn } from "./remarks.ts"
import type { Statement } from "./syntax.ts"

export interface Note extends Remark {
  readonly statement: Statement
}

/** Collects the notes about one service. */
export class Notes {
  readonly all: Note[] = []
  readonly questions: string[] = []

  /** Does nothing for a setting that the file does not have. */
  add(statement: Statement | undefined, verdict: ImportStatus, why: Explanation): void {
    if (statement !== undefined) this.all.push({ statement, ...remarkOf(verdict, why) })
  }

  /** For a line that had no effect. Returns nothing, like `refuse`. */
  ignore(statement: Statement, why: string): undefined {
    this.add(statement, "lost", `${why}, so keepalived ignores it too`)
  }

  /** The value of a setting. Undefined if it is missing or invalid, so that the default applies. */
  number(
    statement: Statement | undefined,
    min: number,
    max: number,
    text = statement?.values[0],
  ): number | undefined {
    const number = /^[-+]?\d{0,10}\.?\d{1,10}$/.test(text ?? "") ? Number(text) : Number.NaN
    if (number >= min && number <= max) return number
    this.add(statement, "changed", `expected a number from ${min} to ${max}, so the default applies`)
    return undefined
  }

  /** Returns nothing, so that a caller can return it in place of what was refused. */
  refuse(statement: Statement, reason: string): undefined {
    this.add(statement, "refused", reason)
  }
}

/**
 * The kinds of settings that tests compare with the real keepalived. Nothing else is called kept. A line in a
 * list, such as an address, is of the kind of its list.
 */
export const comparedKinds: ReadonlySet<string> = new Set(
  `vrrp_instance vrrp_sync_group group interface priority preempt nopreempt preempt_delay virtual_ipaddress
  virtual_ipaddress_excluded unicast_src_ip mcast_src_ip unicast_peer track_script track_interface
  track_file vrrp_script vrrp_track_file script interval timeout fall rise
  weight user script_user`.split(/\s+/),
)

function promised({ statement: { keyword, parent }, ...remark }: Note): Remark {
  const isListed = /^(track_|virtual_|unicast_peer$|group$)/.test(parent?.keyword ?? "")
  if (remark.verdict !== "kept" || comparedKinds.has((isListed && parent?.keyword) || keyword)) return remark
  return { verdict: "changed", reason: `${remark.reason}; the effect may differ`, isNeedless: true }
}

export function entriesOf(
  statements: readonly Statement[],
  notes: readonly Note[],
): readonly (LedgerEntry & Remark)[] {
  const noted = Map.groupBy(notes, ({ statement }) => statement)
  const entries: (LedgerEntry & Remark)[] = []
  const visit = (statement: Statement, path: string): void => {
    const { file, line, keyword, values, parent, children } = statement
    const all = noted.get(statement) ?? []
    const differs = all.some(({ verdict }) => verdict === "changed" || verdict === "refused")
    const own = all.filter(({ verdict }) => !(differs && verdict === "kept"))
    const isReplaced = own.length === 0 && repeated(parent).has(keyword)
    const setting = `${path}${labelOf(statement)}`
    const remark = isReplaced ? needless("another line sets it") : remarkOn(statement)
    if (own.length === 0) entries.push({ ...remark, file, line, setting })
    for (const note of own) entries.push({ ...promised(note), file, line, setting })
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
