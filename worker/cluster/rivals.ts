/** Posts that claim a quorum lease wait for rival claims, and are decided together (SPEC W10). */
import { assert } from "../../protocol/assert.ts"
import type { Summary } from "../../protocol/witness/summaries.ts"
import { mayMeetRivals, type Outcome } from "./record.ts"
import type { KnownCluster } from "./store.ts"

interface PendingPost {
  readonly summaries: readonly Summary[]
  outcomes: readonly Outcome[] | undefined
}

/** Decides and stores the summaries of that many posts. */
type Commit = (summaries: readonly Summary[], posts: number) => readonly Outcome[]

export class Rivals {
  readonly #commit: Commit
  #waiting: readonly PendingPost[] = []

  constructor(commit: Commit) {
    this.#commit = commit
  }

  async outcomes(known: KnownCluster, summaries: readonly Summary[]): Promise<readonly Outcome[]> {
    const post: PendingPost = { summaries, outcomes: undefined }
    const window = known.configuration.arbitration_window_ms
    if (window > 0 && mayMeetRivals(known.configuration, known.record, summaries)) {
      this.#waiting = [...this.#waiting, post]
      await scheduler.wait(window)
      // The first post to wake up decides for all, so that none depends on a request that may be cancelled.
      if (post.outcomes === undefined) this.#decide([...this.#waiting.filter((each) => each !== post), post])
    } else {
      this.#decide([post])
    }
    assert(post.outcomes !== undefined, "a decision gives every post its outcomes")
    return post.outcomes
  }

  #decide(posts: readonly PendingPost[]): void {
    const summaries = posts.flatMap((post) => post.summaries)
    const outcomes = this.#commit(summaries, posts.length)
    this.#waiting = this.#waiting.filter((each) => !posts.includes(each))
    let start = 0
    for (const post of posts) {
      post.outcomes = outcomes.slice(start, start + post.summaries.length)
      start += post.summaries.length
    }
  }
}
