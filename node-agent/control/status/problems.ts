/**
 * Keeps the list of this node's open problems for the witness and for direct pages, and says when the witness
 * needs a new one (SPEC A23) or lacks the verdict (SPEC A2.5). It does no I/O, so the simulator runs it too.
 */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { NodeId, WallTime } from "../../../protocol/units.ts"
import { type PageReport, pageFacts } from "../../../protocol/witness/reported-pages.ts"
import {
  ownPart,
  type ProblemReport,
  problemKey,
  problemsMax,
  type ReportedProblem,
} from "../../../protocol/witness/reported-problems.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"
import { followMoves, impactOf, noMoves } from "../../paging/impact.ts"
import { keyOf, noProblems, type WatchedProblem, watchProblems } from "../../paging/lasting.ts"
import type { DirectProblems } from "../../paging/listing.ts"
import { pagedByWitnessMs } from "../../paging/pager.ts"
import type { StatusAnswer } from "../../status/report/answer.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { type OpenProblem, openProblems } from "../../status/verdict/problems/open.ts"
import { cut, wholeOrNone } from "../../status/verdict/shortened.ts"
import { redactedStatus } from "../witness/redaction.ts"
import { withProblemReport } from "../witness/with-verdict.ts"

/** An agent that has just started has not looked at everything yet. */
const completeAfterMs = 15_000
/** A status needs its forecast to be judged, so a node without problems judges it only this often. */
const pausesMs = { troubled: 1_500, calm: 9_500 } as const

const nothingKnown: ProblemReport = { open: [], complete: false, outages: [], impact: "" }

export class ProblemReporter {
  #watch = noProblems
  #moves = noMoves
  #startedAt: number | undefined
  #judged = { at: Number.NEGATIVE_INFINITY, outline: "" }
  #outline = ""
  /** By problem: its sentences without what programs have printed. */
  #redacted = new Map<string, OpenProblem>()
  #forWitness = nothingKnown
  /** The members in the status that was judged last. */
  #members: readonly NodeId[] = []
  /** The report in the last post. The core repeats a post that fails, and each post has the newest report. */
  #posted: ProblemReport | undefined
  /** The last post for the site had no verdict, usually because it was about a change. */
  #isVerdictMissing = false
  /** The outline of the status for which a post was last requested to supply the verdict. */
  #suppliedFor: string | undefined
  /** What the node's own pager needs. Undefined until a status has been judged. */
  direct: DirectProblems | undefined

  /** What the site has paged directly. */
  paged: PageReport | undefined

  /** The members that have no receiver that works. */
  unableSenders: readonly string[] = []

  /** The members that page the lasting problems while the witness is away. */
  get senders(): readonly string[] {
    return this.#watch.problems.flatMap(({ isLasting, pagedBy }) => (isLasting ? pagedBy : []))
  }

  /** Takes every status, and is cheap. `now` is a reading of the monotonic clock. */
  see(status: NodeStatus, now: number): void {
    this.#moves = followMoves(this.#moves, status, now)
    const { ring, rights, services, events } = status
    const owners = services.map(({ state, owner, active_site }) => [state, owner, active_site])
    this.#outline = JSON.stringify([
      ring?.id,
      rights.voice.held,
      owners,
      events.at(-1)?.id,
      pageFacts(this.paged),
    ])
  }

  /** Call about once a second. Returns true if the core should post, because the witness lacks news. */
  tick(answerOf: () => StatusAnswer, config: ClusterConfig, now: number, wall: WallTime): boolean {
    const isCalm =
      this.#outline === this.#judged.outline &&
      this.#forWitness.complete &&
      this.#watch.problems.every(({ isLasting }) => isLasting)
    if (now - this.#judged.at < (isCalm ? pausesMs.calm : pausesMs.troubled)) return false
    this.#judged = { at: now, outline: this.#outline }
    const answer = answerOf()
    this.#judge(answer, config, now, wall)
    const { witness, node } = answer.status
    if (config.witness === undefined) return false
    const current = { ...this.#forWitness, direct: this.paged }
    if (witness.reporter === node.name) return this.#requestsVerdict() || hasNews(this.#posted, current)
    // A member that fails to post tries again by itself.
    if (this.#posted === undefined || witness.uplink === "unreachable") return false
    return hasNews(ownPart(this.#posted), ownPart(current))
  }

  /** Adds the report to a post. Only the coordinator's posts have a view, and speak for the site. */
  attachTo(summary: Summary): Summary {
    const { view } = summary
    // The post about a lost node is ahead of the status, in which the services still run on that node.
    const isStale = this.#members.some((member) => !view?.members.includes(member))
    const ofSite = isStale ? { ...this.#forWitness, impact: "" } : this.#forWitness
    const report = { ...(view === undefined ? ownPart(this.#forWitness) : ofSite), direct: this.paged }
    // The witness stores nothing from a node that does not know it yet.
    this.#posted = summary.challenge === "" ? nothingKnown : report
    this.#isVerdictMissing = view !== undefined && summary.verdict === undefined
    return withProblemReport(summary, report)
  }

  /** True once for each change of the status, so that a verdict that never fits cannot use up the quota. */
  #requestsVerdict(): boolean {
    if (!this.#isVerdictMissing || this.#suppliedFor === this.#outline) return false
    this.#suppliedFor = this.#outline
    return true
  }

  #judge(answer: StatusAnswer, config: ClusterConfig, now: number, wall: WallTime): void {
    const { status } = answer
    this.#startedAt ??= now
    this.#members = config.nodes.filter(({ name }) => status.ring?.members.includes(name)).map(({ id }) => id)
    this.see(status, now)
    const shown = openProblems(answer)
    this.#watch = watchProblems(this.#watch, shown, status, {
      now,
      startedAt: this.#startedAt,
      unable: this.unableSenders,
    })
    const { problems } = this.#watch
    const disclosed = shown.length > 0 && config.witness ? openProblems(redactedStatus(answer, config)) : []
    const kept = [...this.#redacted].filter(([key]) => problems.some((each) => keyOf(each) === key))
    this.#redacted = new Map([...kept, ...disclosed.toReversed().map((each) => [keyOf(each), each] as const)])
    // Without quorum, the status does not judge the services.
    const isJudged = status.membership === "operational" && status.rights.voice.held
    const common = {
      complete: isJudged && now - this.#startedAt >= completeAfterMs && problems.length <= problemsMax,
      outages: this.#moves.outages.slice(-problemsMax).map(({ kind, subject }) => ({ kind, subject })),
      impact: cut(impactOf(status, this.#moves, now)),
    }
    const report = (change: (problem: WatchedProblem) => Partial<WatchedProblem>): ProblemReport => ({
      ...common,
      open: problems.slice(0, problemsMax).map((each) => reported({ ...each, ...change(each) }, wall - now)),
    })
    this.#forWitness = report((problem) => {
      const { text = "details on the node", fix = "" } = this.#redacted.get(keyOf(problem)) ?? {}
      return { text, fix }
    })
    this.direct = {
      toPage: report(({ isLasting, pagedBy }) => ({ isLasting: isLasting && pagedBy === status.node.name })),
      atWitness: report(({ since }) => ({ isLasting: now - since >= pagedByWitnessMs })),
    }
  }
}

function reported(problem: WatchedProblem, wallOffset: number): ReportedProblem {
  const { kind, subject, text, fix, since, isLasting: lasting, isOwn: own, isPlanned: planned } = problem
  const words = { text: cut(text), fix: wholeOrNone({ fix }).fix || undefined }
  return {
    kind,
    subject: cut(subject),
    ...words,
    since_ms: Math.round(since + wallOffset),
    lasting,
    own,
    planned,
    echo: problem.isEcho,
  }
}

/** A problem that has only just appeared is no news, and neither is a change of its sentence. */
function hasNews(posted: ProblemReport | undefined, current: ProblemReport): boolean {
  if (posted === undefined) return false
  type Keys = readonly Pick<ReportedProblem, "kind" | "subject">[]
  const hasMore = (some: Keys, others: Keys): boolean =>
    some.some((each) => !others.some((other) => problemKey(other) === problemKey(each)))
  const lastingIn = ({ open }: ProblemReport): Keys => open.filter(({ lasting }) => lasting)
  return (
    hasMore(lastingIn(current), lastingIn(posted)) ||
    hasMore(posted.open, current.open) ||
    hasMore(current.outages, posted.outages) ||
    (current.complete && !posted.complete) ||
    pageFacts(current.direct).some((fact) => !pageFacts(posted.direct).includes(fact)) ||
    current.impact !== posted.impact
  )
}
