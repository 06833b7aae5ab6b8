/**
 * What the catalogue says about one kind of event. Each kind has one of four effects on incidents:
 *
 *   opens     a condition; its incident lasts until an event that `ends` it
 *   happens   a single occurrence; its incident is resolved automatically after `lastsMs`
 *   ends      the end of a condition
 *   noted     recorded only; opens no incident
 *
 * `Kind` is the union of all kinds, so that an entry cannot refer to a misspelt one.
 */
import { type Millis, millis } from "../units.ts"
import type { Severity } from "../witness/summaries.ts"

/** What the subject of an event names. Texts have this word before the name. */
export type Noun =
  | "node"
  | "site"
  | "service"
  | "ticket"
  | "lease"
  | "check"
  | "link"
  | "receiver"
  | "witness"
  | "credential"
  | "cluster"

interface Display {
  /** Replaces `NOUN SUBJECT TITLE (DETAIL)` in the history and the timeline. */
  readonly sentence?: (subject: string, detail: string) => string
  /**
   * `omit`: the history has a better entry for the same thing. `omit-after-start`: a healthy node also
   * reports this a minute after its start (SPEC A15), and the history leaves that report out.
   */
  readonly history?: "omit" | "omit-after-start"
}

interface Alert<Kind> extends Display {
  /** What the operator should do. */
  readonly advice: string
  /** The section of the manual that has more, for example `how-to/recover/database.md#writes-wait`. */
  readonly manual?: string
  /** While one of these fires for the same node, link or sites, this incident is inhibited. */
  readonly explainedBy?: readonly Kind[]
  /** A silent site inhibits its other incidents, except these, because they may mean split brain. */
  readonly despiteSilentSite?: true
  /** A node reports a planned start with severity `info`. It is then sent only if it lasts this long. */
  readonly plannedMs?: Millis
  /** Normal operation causes it for a moment. It counts towards flapping only if it lasts for `forMs`. */
  readonly isOftenBrief?: true
}

interface Delays {
  /** The condition must last this long before its incident opens. */
  readonly forMs: Millis
  /** The condition must be gone this long before its incident is resolved. */
  readonly clearMs: Millis
}

export type Entry<Kind> = Partial<Alert<Kind>> & {
  readonly noun: Noun
  /** Follows the subject: `is down` in `node a2 is down`. */
  readonly title: string
  readonly severity: Severity
} & (
    | (Delays & { readonly effect: "opens" })
    | { readonly effect: "happens"; readonly lastsMs: Millis }
    | { readonly effect: "ends"; readonly ends: readonly Kind[] }
    | { readonly effect: "noted" }
  )

/** Long enough that a node which restarts twice is one incident, and short enough to resolve it promptly. */
export const clearMs = millis(30_000)
/** How long an occurrence without an end is shown as an open incident. */
export const lastsMs = millis(900_000)

/** The `cause` of an event that ends a condition because its subject has left the configuration. */
export const removal = "removed"

export function opens<const Kind = never>(
  severity: Severity,
  noun: Noun,
  title: string,
  more: Alert<Kind> & Partial<Delays>,
): Entry<NoInfer<Kind>> {
  return { effect: "opens", severity, noun, title, forMs: millis(0), clearMs, ...more }
}

export function happens<const Kind = never>(
  severity: Severity,
  noun: Noun,
  title: string,
  more: Alert<Kind> & { readonly lastsMs?: Millis },
): Entry<NoInfer<Kind>> {
  return { effect: "happens", severity, noun, title, lastsMs, ...more }
}

export function ends<const Kind>(
  kinds: readonly Kind[],
  noun: Noun,
  title: string,
  more?: Display,
): Entry<NoInfer<Kind>> {
  return { effect: "ends", severity: "info", noun, title, ends: kinds, ...more }
}

export function noted(
  noun: Noun,
  title: string,
  more?: Display & { readonly severity?: Severity },
): Entry<never> {
  return { effect: "noted", severity: "info", noun, title, ...more }
}

/** Takes the kinds from the keys of `entries`. */
export function catalogueOf<Kind extends string>(
  entries: Record<Kind, Entry<NoInfer<Kind>>>,
): Readonly<Record<Kind, Entry<Kind>>> {
  return entries
}
