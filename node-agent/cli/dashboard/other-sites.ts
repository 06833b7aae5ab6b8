/**
 * Asks one node of each other site for its overview (SPEC LN13). It asks only when a page is drawn, and keeps
 * no timer, so a dashboard that is not open causes no traffic.
 */
import { setTimeout as sleep } from "node:timers/promises"
import * as v from "valibot"
import type { Result } from "../../../protocol/result.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { type SiteReport, siteReportSchema } from "../../status/verdict/overview/site-report.ts"

type Peer = NodeStatus["peers"][number]

/** In ms, between two questions to a site. */
const interval = 1_000
/** In ms. After this long without an answer, the site's next node is asked. */
const answerTimeout = 2_000
/** In ms. A node that could not answer is left alone for this long. */
const retryAfter = 5_000
/** In ms. The first page waits this long for the answers. */
const firstTimeout = 1_000
/** The agent takes 16 commands at a time, and operators need theirs. */
const pendingMax = 6

export class OtherSites {
  readonly #ask: (peer: Peer) => Promise<Result<object, string>>
  readonly #now: () => number
  /** By site. The age of a report counts from the question, so a slow answer is an old one. */
  readonly #reports = new Map<string, { readonly report: SiteReport; readonly askedAt: number }>()
  /** By site and by node: when it may be asked again. */
  readonly #siteDue = new Map<string, number>()
  readonly #nodeDue = new Map<number, number>()
  readonly #pending = new Set<number>()
  #lastCall = -Infinity

  /** `now` is a monotonic clock in ms. */
  constructor(ask: (peer: Peer) => Promise<Result<object, string>>, now = () => performance.now()) {
    this.#ask = ask
    this.#now = now
  }

  /** The latest report of each site, with its present age. Also asks for new ones. */
  async reports({ sites, peers }: NodeStatus): Promise<ReadonlyMap<string, SiteReport>> {
    const now = this.#now()
    const wasIdle = now - this.#lastCall > answerTimeout
    this.#lastCall = now
    const isFree = ({ id, state }: Peer): boolean =>
      state === "alive" && !this.#pending.has(id) && (this.#nodeDue.get(id) ?? now) <= now
    const questions = sites.flatMap(({ name, state }) => {
      const isDue = state === "alive" && (this.#siteDue.get(name) ?? now) <= now
      const peer = peers.find((each) => each.site === name && isFree(each))
      return isDue && peer !== undefined && this.#pending.size < pendingMax ? this.#refresh(peer, now) : []
    })
    if (wasIdle) await Promise.race([Promise.all(questions), sleep(firstTimeout, undefined, { ref: false })])
    return new Map(
      [...this.#reports].map(([site, { report, askedAt }]) => [
        site,
        { ...report, age_ms: report.age_ms + this.#now() - askedAt },
      ]),
    )
  }

  async #refresh(peer: Peer, askedAt: number): Promise<void> {
    const { id, site } = peer
    this.#pending.add(id)
    this.#siteDue.set(site, askedAt + answerTimeout)
    const answer = await this.#ask(peer).catch(() => undefined)
    this.#pending.delete(id)
    const read = v.safeParse(siteReportSchema, answer?.kind === "ok" ? answer.value : undefined)
    if (!read.success) this.#nodeDue.set(id, this.#now() + retryAfter)
    if (askedAt < (this.#reports.get(site)?.askedAt ?? askedAt)) return
    if (read.success) this.#reports.set(site, { report: read.output, askedAt })
    // After a slow answer, the node is still free half of the time for the questions of commands.
    const pause = read.success ? Math.max(askedAt + interval - this.#now(), this.#now() - askedAt) : 0
    this.#siteDue.set(site, this.#now() + pause)
  }
}
