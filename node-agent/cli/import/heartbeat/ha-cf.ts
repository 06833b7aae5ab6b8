/**
 * The directives of ha.cf, and their ledger. Each node may have a file of its own. An entry quotes only a
 * known keyword, because `stonith_host` has passwords, which may have slipped to a line of their own.
 */
import {
  type Explanation,
  type ImportStatus,
  type Input,
  inputFailure,
  type LedgerEntry,
  notNeeded,
  type Place,
  type Remark,
  remarkOf,
} from "../draft.ts"
import { durationOf, wordsOf } from "../values.ts"

export interface Directive extends Place {
  readonly keyword: string
  readonly values: readonly string[]
  /** The index of its file. */
  readonly source: number
}

/** Far more than a cluster can have. It bounds the time of an import. */
const wordsMax = 2_000

/** Without comments. */
export function linesOf({ file, text }: Input): readonly string[] {
  const lines = text.split(/\r\n?|\n/).map((line) => line.replace(/#.*/s, "").trimEnd())
  if (wordsOf(lines.join(" ")).length > wordsMax)
    throw inputFailure({ file, line: 1 }, `expected at most ${wordsMax} words besides the comments`)
  return lines
}

export class HaCf {
  readonly questions: string[] = []
  readonly #directives: readonly Directive[]
  readonly #remarks = new Map<Directive, Remark[]>()

  constructor(inputs: readonly Input[]) {
    this.#directives = inputs.flatMap((input, source) =>
      linesOf(input).flatMap((text, index) => {
        const [keyword, ...values] = wordsOf(text, /[\s,]+/)
        if (keyword === undefined) return []
        return { file: input.file, line: index + 1, source, keyword: keyword.toLowerCase(), values }
      }),
    )
  }

  all(...keywords: readonly string[]): readonly Directive[] {
    return this.#directives.filter(({ keyword }) => keywords.includes(keyword))
  }

  /** The last one of the first file that has any. */
  setting(...keywords: readonly string[]): Directive | undefined {
    const all = this.all(...keywords)
    return all.findLast(({ source }) => source === all[0]?.source)
  }

  /** In ms. Of several values the longest counts, so that the draft is not stricter than any node. */
  duration(keyword: string): number | undefined {
    const times = this.all(keyword).map((directive) => {
      const time = durationOf(directive.values.join(" "))
      if (time) return time
      throw inputFailure(directive, `expected a time after ${keyword}, for example 10, 1.5 or 500ms`)
    })
    return times.length === 0 ? undefined : Math.max(...times)
  }

  note(directives: Directive | readonly Directive[], verdict: ImportStatus, why: Explanation): void {
    for (const directive of [directives].flat())
      this.#remarks.set(directive, [...(this.#remarks.get(directive) ?? []), remarkOf(verdict, why)])
  }

  entries(): readonly LedgerEntry[] {
    return this.#directives.flatMap((directive) => {
      const { file, line, keyword } = directive
      const general = generalRemarks.filter(([pattern]) => pattern.test(keyword))
      const remarks =
        this.#remarks.get(directive) ?? general.map(([, verdict, why]) => remarkOf(verdict, why))
      if (remarks.length > 0) return remarks.map((remark) => ({ ...remark, file, line, setting: keyword }))
      return {
        verdict: "lost",
        file,
        line,
        setting: `line ${line}`,
        reason: "the import does not know this directive",
      }
    })
  }
}

const generalRemarks: readonly (readonly [RegExp, ImportStatus, Explanation])[] = [
  [
    /^(debug(file)?|log(file|facility|_badpack)|use_logd|conn_logd_time|syslogmsgfmt|coredumps|coreroot(dir)?)$/,
    "lost",
    notNeeded("the agent logs to the journal"),
  ],
  [
    /^((traditional_)?compression(_threshold)?|msgfmt|hopfudge|hbgenmethod|uuidfrom|max_rexmit_delay|normalpoll)$/,
    "lost",
    notNeeded("it tunes Heartbeat's protocol"),
  ],
  [
    /^(realtime|rtprio|memreserve)$/,
    "lost",
    notNeeded("the agent sets its own priority and locks its memory"),
  ],
  [/^(crm|pacemaker|crm_daemon_dir|crmd_spawns_pengine)$/, "lost", notNeeded("Pacemaker is off")],
  [/^apiauth$/, "lost", notNeeded("there are no clients of Heartbeat")],
  [/^autojoin$/, "lost", notNeeded("nodes join by invitation")],
  [/^warntime$/, "lost", notNeeded("a slow link raises the alert link-suspect")],
  [/^initdead$/, "lost", notNeeded("a node that starts alone runs nothing until it has quorum")],
  [/^baud$/, "lost", notNeeded("no imported serial line follows it")],
  [/^deadping$/, "lost", notNeeded("the draft has no ping check")],
  [/^udpport$/, "changed", "the links use UDP 5405, 5406 and so on; open these ports"],
  [/^hbaping$/, "lost", "write a [[check]] for the adapter"],
  [/^env$/, "lost", "put the variable into the `environment` of the commands that need it"],
  [/^respawn$/, "lost", "the cluster does not run this program; give it a unit with Restart=always"],
  [/^include$/, "refused", "the import follows no include; put its lines into a copy of ha.cf"],
]
