/**
 * What an importer makes of another product's files: a draft of `cluster.toml`, and a ledger that accounts
 * for every setting of the input. Importers run nothing, and put no password into either.
 */

import type { CommandFailure } from "../../host/output.ts"
import { usageFailure } from "../../host/output.ts"

export interface Input {
  readonly file: string
  readonly text: string
}

/** Keys and values as `cluster.toml` spells them. Keys whose value is `undefined` are left out. */
export type Table = Readonly<Record<string, unknown>>

export interface DraftNode {
  readonly name: string
  /** As in `cluster.toml`, with a port if it is not the default. Empty if `--link` has to give them. */
  readonly links: readonly string[]
  /** Further keys of `[[node]]`, such as `votes`. The printer adds the watchdog that a service needs. */
  readonly keys?: Table
}

export interface DraftService {
  readonly name: string
  /** Keys of `[[service]]` besides the name. */
  readonly keys: Table
  readonly resources: readonly Table[]
  /** Written as comments above the service. */
  readonly notes?: readonly string[]
}

export interface Draft {
  /** Undefined if the files name none. */
  readonly cluster: string | undefined
  readonly profile?: string | undefined
  /** The keys of `[timings]`. */
  readonly timings?: Readonly<Record<string, number>> | undefined
  readonly nodes: readonly DraftNode[]
  /** For an even number of votes, until the cluster has a witness. Defaults to the first node. */
  readonly tieBreaker?: string | undefined
  readonly checks: readonly Table[]
  readonly services: readonly DraftService[]
  readonly fences: readonly Table[]
  /** What the operator has to decide or do before the cut-over. The command itself asks for the witness. */
  readonly questions: readonly string[]
}

export interface Place {
  readonly file: string
  /** Starts at 1. */
  readonly line: number
}

/**
 * `kept`: has the same effect. `changed`: has a counterpart that differs. `lost`: has none, or needs none.
 * `refused`: cannot be expressed safely, so the service that depends on it is left out, or is in manual mode.
 */
export const verdicts = ["kept", "changed", "lost", "refused"] as const
export type ImportStatus = (typeof verdicts)[number]

export interface LedgerEntry extends Place {
  readonly verdict: ImportStatus
  /** Names the setting, for example `vrrp_instance shop: priority`. */
  readonly setting: string
  /** What it has become, or why it has not. Begins with "not needed" if nothing is missed. */
  readonly reason: string
  /** The operator need not review it: nothing is missed, or another thing to do covers it. */
  readonly isNeedless?: true
}

export type Explanation = string | Pick<LedgerEntry, "reason" | "isNeedless">

export const withoutReview = (reason: string): Exclude<Explanation, string> => ({ reason, isNeedless: true })
export const notNeeded = (why: string): Exclude<Explanation, string> => withoutReview(`not needed: ${why}`)

export function remarkOf(verdict: ImportStatus, why: Explanation): Remark {
  return { verdict, ...(typeof why === "string" ? { reason: why } : why) }
}

export type Remark = Pick<LedgerEntry, "verdict" | "reason" | "isNeedless">

/** One thing to do for each way in which these settings behave differently. */
export function reviewsOf(ledger: readonly LedgerEntry[]): readonly string[] {
  const different = ledger.filter(
    ({ verdict, isNeedless }) => (verdict === "changed" || verdict === "lost") && !isNeedless,
  )
  return [...Map.groupBy(different, ({ reason }) => reason)].map(([reason, same]) => {
    const [first, ...others] = new Set(same.map(({ setting }) => setting))
    return `review ${first}${others.length === 0 ? "" : ` and ${others.length} more`}: ${reason}.`
  })
}

export interface Imported {
  readonly draft: Draft
  readonly ledger: readonly LedgerEntry[]
  /** Commands for what `cluster.toml` cannot hold, such as receivers. They need the running cluster. */
  readonly commands?: readonly string[]
  /** What to do at the cut-over, if a part of the old product keeps running. */
  readonly stop?: string | undefined
}

/** The addresses of `--link`, by node. They replace those that the files give. */
export type GivenLinks = ReadonlyMap<string, readonly string[]>

/** The URL of a webhook or a bot is its password. */
export const secretUrl =
  /:\/\/(hooks?\.|hc-ping\.|api\.telegram\.|[^\s/]{0,253}\/(api\/)?(webhook|hooks\/|push\/))/i

/** For input that cannot be read. The message must not quote the line, which may hold a password. */
export function inputFailure({ file, line }: Place, message: string): CommandFailure {
  return usageFailure(`${file}:${line}: ${message}`)
}

/** Makes valid names that differ from each other, for the services or the checks of one draft. */
export class Names {
  readonly #taken = new Set<string>()

  take(wanted: string): string {
    const base = wanted.replaceAll(/[^\w.-]+/g, "-").replace(/^[_.-]+/, "") || "unnamed"
    let name = base.slice(0, 31)
    for (let count = this.#taken.size + 1; this.#taken.has(name); count += 1)
      name = `${base.slice(0, 30 - String(count).length)}-${count}`
    this.#taken.add(name)
    return name
  }
}
