/**
 * The sealed high-water marks that the witness keeps for a cluster (SPEC W29). It cannot compare them, so a
 * post replaces only the envelopes that its sender has read. Pure.
 */
import { markEnvelopesMax, marksCharactersMax } from "../../protocol/witness/envelope.ts"
import type { Memo } from "../../protocol/witness/lease.ts"
import type { Summary } from "../../protocol/witness/summaries.ts"
import { isNoted } from "./admission.ts"
import type { Arbitration } from "./arbiter.ts"

export interface StoredMarks {
  /** Oldest first. */
  readonly envelopes: readonly Memo[]
  /** By site: the minute of its last write. */
  readonly minutes: Readonly<Record<string, number>>
}

/**
 * Returns `stored` itself if nothing is to be written. A site may cause one write in each minute, and none if
 * `now` is undefined. Marks that come with a granted claim cost no write of their own.
 */
export function withMarks(
  stored: StoredMarks | undefined,
  summaries: readonly Summary[],
  { answers, inadmissible }: Pick<Arbitration, "answers" | "inadmissible">,
  now: number | undefined,
): StoredMarks | undefined {
  const isFree = answers.flat().some(({ kind }) => kind !== "refused")
  const minute = Math.floor((now ?? 0) / 60_000)
  return summaries.reduce((before, { site, marks }, index) => {
    if (marks === undefined || !isNoted(inadmissible[index])) return before
    if (!isFree && (now === undefined || before?.minutes[site] === minute)) return before
    const latest = before?.envelopes.at(-1)?.version ?? 0
    const unread = before?.envelopes.filter(({ version }) => version > marks.base) ?? []
    const envelopes = [...unread, { version: latest + 1, text: marks.text }]
    const characters = envelopes.reduce((sum, { text }) => sum + text.length, 0)
    const fits = envelopes.length <= markEnvelopesMax && characters <= marksCharactersMax
    // A base above the latest version was read from other storage.
    if (!fits || marks.base > latest) return before
    return { envelopes, minutes: { ...before?.minutes, ...(!isFree && { [site]: minute }) } }
  }, stored)
}
