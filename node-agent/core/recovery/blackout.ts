/**
 * Reports a blackout: all nodes of the site were down at once, and the last ones did not stop cleanly (SPEC
 * A26). No right depends on this.
 *
 * Each agent starts with `siteStart`, which says how its previous run ended. Members compare these in their
 * recovery reports. A member without one has kept running, which rules a blackout out. The decision waits for
 * quorum, because until then the site may be running on nodes that this one cannot hear.
 */
import { after, elapsed, type Millis, millis, type NodeId } from "../../../protocol/units.ts"
import { listensUntil } from "../configuration/added-node.ts"
import type { View } from "../quorum/state.ts"
import type { ServiceState, ServiceStep } from "../service/state.ts"
import { type LastRun, noteSiteStart, type SiteStart } from "../step/blackout-state.ts"
import { report } from "../step/notices.ts"

/** A membership that lacks a node waits this long, because that node may have kept running without quorum. */
const meetingTime = millis(3_000)
/** A lost reporter is replaced during this time. The incident lasts longer, so it does not open twice. */
const handoverTime = millis(90_000)

export interface ReportedStart extends Pick<SiteStart, "last" | "reporter"> {
  /** The sender. The report of an older agent inherits this field from the representative's report. */
  readonly node: NodeId
  readonly remaining: Millis | undefined
}

export function reportedStart({ node, now }: ServiceStep): ReportedStart | undefined {
  if (node.siteStart === undefined) return undefined
  const { last, reporter, until } = node.siteStart
  if (reporter === undefined && until !== undefined && hasOutlivedMember(node)) return undefined
  const remaining = until === undefined ? undefined : millis(Math.max(0, Math.floor(until - now)))
  return { node: node.self.id, last, reporter, remaining }
}

function hasOutlivedMember({ view, ring }: ServiceState): boolean {
  return view?.members.some((id) => ring?.incarnations.get(id) !== view.incarnations.get(id)) === true
}

/** Called for each new view, with the reports of its members. */
export function compareStarts(
  step: ServiceStep,
  reports: ReadonlyMap<NodeId, { readonly start?: ReportedStart | null | undefined }>,
): void {
  const { node, now } = step
  const own = node.siteStart
  if (own === undefined) return
  const starts = [...reports].flatMap(([member, { start }]) => (start?.node === member ? [start] : []))
  if (starts.length < reports.size) return noteSiteStart(node, undefined)
  const decided = starts.find(({ reporter }) => reporter !== undefined)
  if (decided === undefined) noteSiteStart(node, { last: starts.map(({ last }) => last).reduce(later) })
  else {
    const { last, reporter, remaining = millis(0) } = decided
    noteSiteStart(node, { ...own, last, reporter, until: own.until ?? after(now, remaining) })
  }
  checkBlackout(step)
}

function later(a: LastRun, b: LastRun): LastRun {
  return a.ring > b.ring || (a.ring === b.ring && a.hasCrashed) ? a : b
}

/** Called about once a second. */
export function checkBlackout(step: ServiceStep): void {
  const { node, now } = step
  const { siteStart, view, config, self } = node
  if (siteStart === undefined || !view?.wasQuorate || node.membership.kind !== "operational") return
  // A site's only node may have been restored, and may yet hear nodes that have kept running (SPEC LC32.3).
  if (now < listensUntil(node)) return
  const { last, until = after(now, handoverTime) } = siteStart
  if (until <= now) return noteSiteStart(node, undefined)
  const absent = config.nodes.filter(({ id, site }) => site === self.site && !view.members.includes(id))
  if (!last.hasCrashed) {
    // An absent node may have run later and crashed. If it stays away, its absence is paged instead.
    if (absent.length === 0) noteSiteStart(node, undefined)
    else if (siteStart.until === undefined) noteSiteStart(node, { last, until })
    return
  }
  if (absent.length > 0 && elapsed(view.installedAt, now) < meetingTime) return
  const runs = view.members.map((member) => runOf(view, member))
  const reporter = runs.find((run) => run === siteStart.reporter) ?? runs[0]
  const isDue = reporter === runOf(view, self.id) && !siteStart.hasReported
  if (isDue || reporter !== siteStart.reporter)
    noteSiteStart(node, { ...siteStart, reporter, until, ...(isDue && { hasReported: true }) })
  if (!isDue) return
  const missing = absent.map(({ name }) => name).join(", ")
  // Only an absent node knows whether it ran on after the crash, and how it stopped.
  const detail =
    absent.length === 0
      ? "no node of the site was running, and there was no clean shutdown"
      : `a node has crashed, and the site restarted without ${missing}, which may have kept running after that crash`
  report(step, "site-restarted", self.site, detail, { cause: `r${last.ring}` })
}

function runOf({ incarnations }: View, member: NodeId): string {
  return `${member}-${incarnations.get(member)}`
}

/** What the next start has to know if this run ends now. An undecided question is passed on unchanged. */
export function runSoFar({ siteStart, view, leaving }: ServiceState, { isExiting = false } = {}): LastRun {
  if (siteStart !== undefined && siteStart.until === undefined) return siteStart.last
  return { ring: view?.ring.sequence ?? 0, hasCrashed: leaving === "no" && !isExiting }
}
