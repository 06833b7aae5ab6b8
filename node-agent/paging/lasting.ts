/**
 * Decides when a problem of the status has lasted long enough to page (SPEC A23). Pure. Every start, failover
 * and switchover shows problems for a moment, and a problem's own event usually pages much sooner.
 */
import type { EventKind } from "../../protocol/events/catalogue.ts"
import { problemKey } from "../../protocol/witness/reported-problems.ts"
import type { NodeStatus } from "../status/report/status.ts"
import type { OpenProblem } from "../status/verdict/problems/open.ts"

export interface WatchedProblem extends OpenProblem {
  /** When it was first seen, on the monotonic clock. */
  readonly since: number
  readonly isLasting: boolean
  /** The member that sends its page while the witness is away. */
  readonly pagedBy: string
}

export interface ProblemWatch {
  readonly problems: readonly WatchedProblem[]
  /** Since when the status has shown some unplanned problem without a pause. */
  readonly troubledSince: number | undefined
}

export const noProblems: ProblemWatch = { problems: [], troubledSince: undefined }

const usualWaitMs = 20_000
const shortWaitMs = 4_000
/** No problem waits longer, even if problems keep replacing each other. */
export const longestWaitMs = 40_000
const sentWithinMs = 60_000
const waitsMs: Readonly<Partial<Record<EventKind, number>>> = {
  // Less than `group_wait`, so that the page for the lost node says that quorum went with it.
  "voice-lost": shortWaitMs,
  "node-outdated": shortWaitMs,
  // A service may be slow to start, and a check may not have run yet.
  "service-down": longestWaitMs,
  "check-failing": longestWaitMs,
}

export function watchProblems(
  before: ProblemWatch,
  shown: readonly OpenProblem[],
  status: NodeStatus,
  {
    now,
    startedAt,
    unable,
  }: { readonly now: number; readonly startedAt: number; readonly unable: readonly string[] },
): ProblemWatch {
  const { node: self, ring, peers, witness } = status
  const members = ring?.members ?? [self.name]
  const known = new Map(before.problems.map((problem) => [keyOf(problem), problem]))
  const troubledSince = shown.some(({ isPlanned }) => !isPlanned) ? (before.troubledSince ?? now) : undefined
  const isOverdue =
    now - (troubledSince ?? now) >= longestWaitMs &&
    !before.problems.some((each) => each.isLasting && !each.isPlanned)
  // The nodes of a cluster do not all start at the same moment.
  const isStarting = now - startedAt < longestWaitMs
  const next = new Map<string, WatchedProblem>()
  for (const problem of shown) {
    if (next.has(keyOf(problem))) continue
    const { since = now, isLasting: wasLasting = false, pagedBy: previous } = known.get(keyOf(problem)) ?? {}
    const isLasting = wasLasting || isOverdue || hasLasted(problem, now - since, isStarting)
    // The node that raises the problem's event comes first, so that both give one page.
    // A link is the one own problem that two nodes have.
    const ofOwn = problem.kind === "link-down" ? [problem.node] : []
    const senders = problem.isOwn ? ofOwn : [previous, problem.node, witness.reporter]
    const sender = senders.find((name) => name !== undefined && members.includes(name)) ?? self.name
    // By then the page is shared, and the other members finish it if its sender is lost (SPEC A31).
    const first = previous !== undefined && now - since >= sentWithinMs ? previous : sender
    const pagedBy = unable.includes(first)
      ? (members[(members.indexOf(first) + 1) % members.length] ?? first)
      : first
    next.set(keyOf(problem), { ...problem, since, isLasting, pagedBy })
  }
  // A node's problem is not repaired by the loss of that node, although the status no longer shows it.
  const absent = peers.filter(({ site, name }) => site === self.site && !members.includes(name))
  for (const [key, problem] of known)
    if (
      !next.has(key) &&
      problem.isLasting &&
      !problem.isPlanned &&
      absent.some(({ name }) => name === problem.node)
    )
      next.set(key, problem)
  // A node forgets its failed uplink now and then, to try again as coordinator. That is no repair.
  if (witness.uplink === "unknown" && witness.state !== "ok" && witness.state !== "none")
    for (const [key, problem] of known)
      if (!next.has(key) && problem.isOwn && problem.kind === "witness-unreachable") next.set(key, problem)
  // The same holds for another member, whose problem would otherwise begin again every 30 s.
  const untried = peers.filter(({ uplink }) => uplink === "unknown" && witness.state !== "none")
  for (const [key, problem] of known)
    if (
      !next.has(key) &&
      problem.kind === "witness-unreachable" &&
      untried.some(({ name }) => name === problem.node)
    )
      next.set(key, problem)
  return { problems: [...next.values()], troubledSince }
}

function hasLasted({ code, kind, isEcho }: OpenProblem, shownMs: number, isStarting: boolean): boolean {
  // Refused data is no part of a normal start, and a reverted machine has always just started.
  if (code === "data-refused") return shownMs >= shortWaitMs
  // An echo must not count as lasting before the problem that it repeats does.
  const wait = isEcho ? longestWaitMs : ((kind && waitsMs[kind]) ?? usualWaitMs)
  return !isStarting && shownMs >= wait
}

export function keyOf(problem: OpenProblem): string {
  return `${problemKey(problem)} ${problem.isOwn} ${problem.isPlanned}`
}
