/**
 * Tracks the services that the sites report, and raises events when a service started, moved to another node,
 * or is running at two sites at once (SPEC S22). Pure.
 */

import { interruptions } from "../../../protocol/events/interruptions.ts"
import type { Epoch, NodeId, WallTime } from "../../../protocol/units.ts"
import type { ServiceReport, Summary } from "../../../protocol/witness/summaries.ts"
import type { PlacedEvent } from "../../portable/alerts/incident.ts"
import { newEvent } from "../../portable/alerts/new-event.ts"

export interface ServiceWatch {
  readonly state: string
  readonly owner: NodeId | undefined
  /** The last node that ran the service, and its site. */
  readonly ranOn: { readonly node: NodeId; readonly site: string } | undefined
  /** The ticket's epoch; missing while the service does not run, and in records from older versions. */
  readonly epoch?: Epoch | undefined
  /** Another site that reports the service as running, at a lower epoch, and the number of those reports. */
  readonly rival?: { readonly site: string; readonly reports: number } | undefined
  /** Since when no site has the service in its configuration. */
  readonly removedAt?: WallTime | undefined
}

/** One report is not enough, because the previous site may have sent it while the service was moving. */
const rivalReportsMin = 2

export type ServiceWatches = Readonly<Record<string, ServiceWatch>>

/** `name` returns the configured name of a node. */
export function noteServices(
  known: ServiceWatches,
  summary: Summary,
  name: (node: NodeId) => string,
  now: WallTime,
): { readonly services: ServiceWatches; readonly events: readonly PlacedEvent[] } {
  let services = known
  const events: PlacedEvent[] = []
  for (const report of summary.state.services) {
    const before = known[report.name]
    const context = { summary, name, now }
    if (before !== undefined && isRival(report, before, summary.site)) {
      const noted = noteRival(report, before, context)
      services = { ...services, [report.name]: noted.watch }
      events.push(...noted.events)
      continue
    }
    if (before?.rival !== undefined && endsRivalry(report, before.rival, before, summary.site)) {
      services = { ...services, [report.name]: { ...before, rival: undefined } }
      if (before.rival.reports >= rivalReportsMin)
        events.push(dualEvent("dual-active-ended", report.name, "one of the two stopped", context))
    }
    // Ignore a site that does not own the service or is still stopping it, if it last ran elsewhere.
    const elsewhere = before?.ranOn !== undefined && before.ranOn.site !== summary.site
    if (elsewhere && (report.owner === undefined || report.epoch < (before.epoch ?? 0))) continue
    if (before?.state === report.state && before.owner === report.owner) continue
    const runs = report.state === "running" && report.owner !== undefined
    const ranOn =
      runs && report.owner !== undefined ? { node: report.owner, site: summary.site } : before?.ranOn
    const epoch = runs ? report.epoch : undefined
    const rival = services[report.name]?.rival
    services = {
      ...services,
      [report.name]: { state: report.state, owner: report.owner, ranOn, epoch, rival },
    }
    if (!runs || before === undefined) continue
    events.push(...startEvents(report, before, context))
  }
  return { services, events }
}

/** A service that stops and runs again between two posts raises no `service-started`. */
export function withRecovery(
  event: PlacedEvent,
  { state }: Summary,
  name: (node: NodeId) => string,
  now: WallTime,
): PlacedEvent {
  if (!interruptions.includes(event.kind)) return event
  const report = state.services.find((each) => each.name === event.subject)
  if (report?.state !== "running" || report.owner === undefined) return event
  return { ...event, running: { on: name(report.owner), at_ms: now } }
}

/** `configured` has the services of each site; `undefined` where they are not known. */
export function noteRemovals(
  services: ServiceWatches,
  configured: readonly (readonly string[] | undefined)[],
  now: WallTime,
): ServiceWatches {
  const noted = Object.entries(services).map(([name, { removedAt, ...watch }]) => {
    const isRemoved = configured.length > 0 && configured.every((names) => names?.includes(name) === false)
    return [name, isRemoved ? { ...watch, removedAt: removedAt ?? now } : watch] as const
  })
  return Object.fromEntries(noted)
}

/** Whether this site reports a service as running that another site runs at a higher epoch. */
function isRival({ state, epoch }: ServiceReport, before: ServiceWatch, site: string): boolean {
  const runsElsewhere = before.epoch !== undefined && before.ranOn !== undefined && before.ranOn.site !== site
  return state === "running" && runsElsewhere && epoch < (before.epoch ?? 0)
}

function noteRival(
  { name: service, owner, epoch }: ServiceReport,
  before: ServiceWatch,
  context: Context,
): { readonly watch: ServiceWatch; readonly events: readonly PlacedEvent[] } {
  const { summary, name } = context
  const known = before.rival?.site === summary.site ? before.rival.reports : 0
  const reports = Math.min(known + 1, rivalReportsMin)
  const watch = { ...before, rival: { site: summary.site, reports } }
  if (reports < rivalReportsMin || known === rivalReportsMin) return { watch, events: [] }
  const high = before.ranOn === undefined ? "" : `${name(before.ranOn.node)} (ticket epoch ${before.epoch})`
  const low = owner === undefined ? "a node" : name(owner)
  const detail = `active on ${high} and on ${low} of site ${summary.site} (ticket epoch ${epoch})`
  const event = dualEvent("dual-active", service, detail, context)
  return { watch, events: [{ ...event, cause: `e${before.epoch}` }] }
}

/** Whether one of the two sites reports that the service no longer runs there. */
function endsRivalry(
  { state }: ServiceReport,
  rival: NonNullable<ServiceWatch["rival"]>,
  before: ServiceWatch,
  site: string,
): boolean {
  return (site === rival.site || site === before.ranOn?.site) && state !== "running"
}

function dualEvent(
  kind: "dual-active" | "dual-active-ended",
  service: string,
  detail: string,
  { summary, now }: Context,
): PlacedEvent {
  return newEvent(kind, `${service}:${now}`, {
    subject: service,
    at: now,
    site: summary.site,
    detail,
  })
}

interface Context {
  readonly summary: Summary
  readonly name: (node: NodeId) => string
  readonly now: WallTime
}

function startEvents(
  { name: service, owner, epoch }: ServiceReport,
  before: ServiceWatch,
  { summary, name, now }: Context,
): readonly PlacedEvent[] {
  if (owner === undefined) return []
  // Includes the time, because a service can restart with the same epoch, node and ring.
  const id = `${service}:${epoch}-${owner}-${now}`
  const event = { subject: service, at: now, site: summary.site }
  const started = newEvent("service-started", id, {
    ...event,
    detail: `on ${name(owner)}`,
  })
  const { ranOn } = before
  if (ranOn === undefined || ranOn.node === owner) return [started]
  const takeover = newEvent("takeover", id, {
    ...event,
    detail: `from ${name(ranOn.node)} to ${name(owner)}`,
    // The previous node, because an incident there can explain the takeover.
    site: ranOn.site,
    node: name(ranOn.node),
    ...(ranOn.site !== summary.site && { movedTo: summary.site }),
  })
  return [started, takeover]
}
