/** This node's recent events in `quorumbeat status`. */
import { type EventKind, endsOf, entryOfKind } from "../../../protocol/events/catalogue.ts"
import { lastsMs } from "../../../protocol/events/entry.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import type { ProblemLine } from "../../status/verdict/verdict.ts"
import { secondText } from "../../status/verdict/words.ts"

type Event = NodeStatus["events"][number]

/** Number of events that `--all` lists. The log has the others. */
const eventsShown = 6
/** Number of further services that a warning names. */
const othersNamed = 4

export function eventLines({ events }: NodeStatus): readonly string[] {
  const lines = events
    .filter((event, index) => !isNonEvent(event, events.slice(0, index)))
    .slice(-eventsShown)
    .map(({ at_ms, kind, subject, detail }) =>
      `${secondText(at_ms)} UTC  ${kind}  ${subject}  ${detail}`.trimEnd(),
    )
  return lines.length === 0 ? [] : ["", ...lines]
}

/** After its start, a node reports the end of conditions that it never had (SPEC A15). */
function isNonEvent({ kind, subject, severity }: Event, earlier: readonly Event[]): boolean {
  if (entryOfKind(kind, severity).history !== "omit-after-start") return false
  const last = earlier.findLast(
    (each) => each.subject === subject && (each.kind === kind || endsOf(each.kind).includes(kind)),
  )
  return last === undefined || last.kind === kind
}

/** Other lines of the status show whether these conditions hold now, so their events add nothing. */
const shownAsState: readonly string[] = [
  ...(["node-down", "node-flapping", "node-copied", "link-suspect", "link-down"] as const),
  ...(["site-silent", "site-unreachable", "site-configuration-differs", "wan-mtu-too-small"] as const),
  ...(["voice-lost", "mandate-lost", "mandate-moved", "witness-unreachable", "witness-quarantined"] as const),
  ...([
    "service-failed",
    "service-stop-failed",
    "service-down",
    "service-unable",
    "service-blocked",
    "check-failing",
  ] as const),
  ...(["service-alone", "service-waits", "service-exposed", "service-stalled", "replica-fault"] as const),
  ...(["pointer-wrong", "pointer-unable", "fence-needed", "gate-missing", "configuration-mismatch"] as const),
  "saved-firewall-has-gate",
  "witness-certificate-expiring",
  ...(["lease-file-failed", "state-file-failed", "clock-rate-off", "clock-adjusted-too-far"] as const),
] satisfies readonly EventKind[]

/**
 * Problems that only an event tells of. A condition of this node is listed until it ends. Others are listed
 * for as long as a one-off alert lasts, because another node may report their end. One cause often affects
 * many services, so they share a line.
 */
export function warningsIn({ events, node, services }: NodeStatus, now: number): readonly ProblemLine[] {
  const current = events.filter(({ kind, subject, severity, at_ms }, index) => {
    if (severity === "info" || shownAsState.includes(kind)) return false
    // It is over when it is reported.
    if (kind === "site-restarted") return false
    if (kind === "service-lapsed" && !services.some(({ name }) => name === subject)) return false
    const successors = [kind, ...endsOf(kind)]
    if (events.slice(index + 1).some((each) => each.subject === subject && successors.includes(each.kind)))
      return false
    return now - at_ms <= lastsMs || (entryOfKind(kind, severity).effect === "opens" && subject === node.name)
  })
  const alike = Map.groupBy(current, (event) =>
    entryOfKind(event.kind, event.severity).noun === "service" ? `${event.kind} ${event.detail}` : event,
  )
  return [...alike.values()].flatMap((group) => {
    const [latest, ...others] = group.toReversed()
    if (latest === undefined) return []
    const { kind, subject, severity, detail, at_ms } = latest
    const { noun, title, advice } = entryOfKind(kind, severity)
    const text = `${secondText(at_ms)} UTC  ${noun} ${subject} ${title}${detail === "" ? "" : ` (${detail})`}`
    return [{ text: `${text}${likewise(others)}`, fix: advice }]
  })
}

function likewise(others: readonly Event[]): string {
  if (others.length === 0) return ""
  const names = others.slice(0, othersNamed).map(({ subject }) => subject)
  const rest = others.length - names.length
  return `; also ${names.join(", ")}${rest === 0 ? "" : ` and ${rest} more`}`
}
