/**
 * Decides what to do when the archiver fails on a file (SPEC PG13.3). Pure.
 *
 * A file of an earlier timeline may already be in the archive, and many archive commands then fail. The
 * archiver would retry it for ever and archive nothing else. The command does not say why it failed, so the
 * file is set aside and retried. It is taken as archived only if the command keeps accepting other files.
 */

/** A sample of `pg_stat_archiver`, with the queue. */
export interface Sample {
  /** In ms. */
  readonly now: number
  readonly archived: number
  readonly failed: number
  readonly lastFailed: string
  readonly ready: readonly string[]
  readonly isInherited: (file: string) => boolean
}

export interface ArchiveDecision {
  /** The new status of some files. `undefined` sets a file aside. */
  readonly changes: ReadonlyMap<string, "ready" | "done" | undefined>
  readonly trouble: "failing" | "stalled" | undefined
}

/** Time in ms for the archiver's three attempts, which are a second apart. */
const attemptsTime = 3_000
/** Time in ms after which a file is retried although nothing else was archived. */
const retryAfter = 60_000
/** Time in ms without progress. It reveals a command that hangs, is empty or is not found. */
const stallTime = 60_000
/** How often a file must have been refused, each time with another file accepted afterwards. */
const refusalsNeeded = 2

export class Refusals {
  readonly #aside = new Map<string, { readonly at: number; readonly archived: number }>()
  readonly #refusals = new Map<string, number>()
  /** The number of failures when each file was queued again. Earlier ones do not count. */
  readonly #failedBefore = new Map<string, number>()
  #failing: { readonly file: string; readonly since: number } | undefined
  #progress: { readonly archived: number; readonly at: number } | undefined

  get aside(): readonly string[] {
    return [...this.#aside.keys()]
  }

  /** Also while it is queued again. */
  wasRefused(file: string): boolean {
    return this.#aside.has(file) || this.#refusals.has(file)
  }

  judge(sample: Sample): ArchiveDecision {
    const { now, archived, failed, lastFailed, ready } = sample
    const changes = new Map<string, "ready" | "done" | undefined>()
    // The archiver takes the oldest file first, so retries of many files would keep it from all later ones.
    const hasTriedAll = ready.length === 0 || (ready.includes(lastFailed) && !sample.isInherited(lastFailed))
    for (const [file, aside] of this.#aside) {
      const isOtherAccepted = archived > aside.archived
      const isDue = hasTriedAll && now - aside.at >= retryAfter
      if (!isOtherAccepted && !isDue) continue
      const refusals = (this.#refusals.get(file) ?? 0) + (isOtherAccepted ? 1 : 0)
      this.#aside.delete(file)
      this.#refusals.set(file, refusals)
      this.#failedBefore.set(file, failed)
      changes.set(file, refusals >= refusalsNeeded ? "done" : "ready")
    }
    const isFailing = ready.includes(lastFailed) && failed !== this.#failedBefore.get(lastFailed)
    if (!isFailing) this.#failing = undefined
    else if (this.#failing?.file !== lastFailed) this.#failing = { file: lastFailed, since: now }
    if (ready.length === 0) this.#progress = undefined
    else if (archived !== this.#progress?.archived) this.#progress = { archived, at: now }
    const isStalled = now - (this.#progress?.at ?? now) >= stallTime
    if (now - (this.#failing?.since ?? now) >= attemptsTime) {
      if (!sample.isInherited(lastFailed)) return { changes, trouble: "failing" }
      this.#aside.set(lastFailed, { at: now, archived })
      this.#failing = undefined
      changes.set(lastFailed, undefined)
    }
    return { changes, trouble: isStalled ? "stalled" : undefined }
  }
}
