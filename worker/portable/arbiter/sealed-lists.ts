/**
 * The sealed high-water marks and standing orders that the witness keeps for a cluster (SPEC W29). It cannot
 * compare them, so a post replaces only the envelopes that its sender has read. Pure.
 */
import { listCharactersMax, listEnvelopesMax, type SealedList } from "../../../protocol/witness/envelope.ts"
import type { Memo } from "../../../protocol/witness/lease.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"
import { isNoted } from "./admission.ts"
import type { Arbitration } from "./arbiter.ts"

export interface StoredList {
  /** Oldest first. */
  readonly envelopes: readonly Memo[]
  /** By site: the minute of its last write. */
  readonly minutes: Readonly<Record<string, number>>
}

/**
 * Returns `stored` itself if nothing is to be written. The marks of a site may cause one write in each
 * minute. No list causes one if `now` is undefined. A list that comes with a granted claim costs no write.
 */
export function withList(
  stored: StoredList | undefined,
  summaries: readonly Summary[],
  { answers, inadmissible }: Pick<Arbitration, "answers" | "inadmissible">,
  now: number | undefined,
  name: SealedList,
): StoredList | undefined {
  const isFree = answers.flat().some(({ kind }) => kind !== "refused")
  const minute = Math.floor((now ?? 0) / 60_000)
  return summaries.reduce((before, { site, [name]: list }, index) => {
    if (list === undefined || !isNoted(inadmissible[index])) return before
    if (!isFree && (now === undefined || (name === "marks" && before?.minutes[site] === minute)))
      return before
    const latest = before?.envelopes.at(-1)?.version ?? 0
    const unread = before?.envelopes.filter(({ version }) => version > list.base) ?? []
    const texts = "parts" in list ? list.parts : [list.text]
    const envelopes = [...unread, ...texts.map((text, part) => ({ version: latest + 1 + part, text }))]
    const characters = envelopes.reduce((sum, { text }) => sum + text.length, 0)
    const fits = envelopes.length <= listEnvelopesMax && characters <= listCharactersMax
    // A base above the latest version was read from other storage.
    if (!fits || list.base > latest) return before
    return { envelopes, minutes: { ...before?.minutes, ...(!isFree && { [site]: minute }) } }
  }, stored)
}
