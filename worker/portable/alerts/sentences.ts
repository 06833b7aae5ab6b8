/**
 * What a page says about one incident: what is wrong or well again, and what to do. Pure. The sentences
 * contain untrusted names, and `text.ts` escapes them.
 */
import { type EventKind, endsOf, knownEntry, knownKind } from "../../../protocol/events/catalogue.ts"
import type { Closure, NotifiedIncident } from "./notification.ts"

/**
 * Follows the subject in a resolution. Other kinds use the title of the event that ends them. Each phrase
 * must be true for all ways in which the condition can end: a cleanup ends a failure, and starts nothing.
 */
const recoveries: Readonly<Partial<Record<EventKind, string>>> = {
  "node-down": "is back",
  "node-flapping": "is stable again",
  "link-suspect": "is reliable again",
  "mandate-lost": "is held by a site again",
  "dual-active": "is no longer active on two nodes",
  "service-down": "is no longer down",
  "service-failed": "is no longer failing",
  "service-stop-failed": "is no longer stuck in a failed stop",
  "service-lapsed": "has recovered from the loss of its lease",
  "service-blocked": "is no longer blocked",
  "service-unable": "can run on its nodes again",
  "service-waits": "has enough in-sync replicas for writes again",
  "service-stalled": "no longer waits for another site",
  "pointer-wrong": "no longer has a wrong pointer",
  "service-unreachable": "is no longer closed to its clients",
  "standby-unreachable": "no longer has a standby that is closed to its clients",
  "pointer-unverified": "has secondary name servers that answer again",
  "pointer-unable": "has pointers that its nodes can set again",
  "replica-fault": "no longer has an instance with a fault",
  "fence-needed": "no longer needs fencing",
  "fence-failed": "no longer needs fencing",
  "file-unusable": "can use its files again",
  "node-late": "meets its deadlines again",
  "credential-expiring": "has expired or was revoked",
  "witness-quarantined": "is trusted again",
  "receiver-failing": "accepts notifications again, or was replaced",
  "site-degraded": "has recovered from the reported problem",
  "receivers-differ": "has the same alert receivers on its nodes again",
  "node-outdated": "is no longer outdated",
  "restart-blocked": "can restart its agent again",
  "health-port-unbound": "listens on its health ports again",
  "profile-unsuited": "suits its timing profile again",
  "service-incomplete": "no longer lacks a preferred resource",
  "service-impaired": "no longer has a fault on one of its nodes",
  "wan-drops-frames": "carries large frames between its sites again",
  "sites-disagree": "has the same configuration at its sites again",
  "change-unfinished": "no longer has an unfinished configuration change",
  "standby-forgotten": "is no longer in standby",
  "maintenance-forgotten": "is no longer in maintenance",
  "service-maintenance-forgotten": "is no longer in maintenance",
}

const closures: Readonly<Record<Exclude<Closure, "rerouted">, string>> = {
  manual: "closed by an operator, repair not confirmed",
  removed: "closed after a removal from the configuration",
  idle: "closed, but the service is not known to run",
  expired: "closed because it was not reported again",
  returned: "closed, but the problem has returned and will page again if it lasts",
}

/** The advice for these still applies afterwards. Other advice, such as to power a node off, does harm. */
const advisedAfterwards: readonly string[] = [
  "node-down",
  "service-lapsed",
  "dual-active",
  "clock-adjusted-too-far",
] satisfies readonly EventKind[]

/** The state of the incident in one line: `node a1 is down`, or `node a1 is back after 64 s`. */
export function sentenceOf(incident: NotifiedIncident): string {
  const { phase, title, closure, lasted, kind } = incident
  const isBlackout = knownKind(kind) === "site-restarted"
  if (phase !== "resolved")
    return incident.isClearing || isBlackout ? `already over: ${inPast(incident)}` : title
  // The event itself reported the recovery.
  if (isBlackout && closure === "expired") return `${incident.subject} came back after its blackout`
  // These titles are written for the occasion.
  if (kind === "test" || closure === "rerouted") return title
  if (closure !== undefined) return `${closures[closure]}: ${title}`
  const recovery = recoveryOf(incident)
  const length = lasted === undefined ? "" : ` after ${lengthText(Math.max(0, lasted.until - lasted.from))}`
  const after = lasted?.isIntermittent ? `${length} of recurring trouble` : length
  return recovery === undefined ? `ended${after}: ${inPast(incident)}` : `${recovery}${after}`
}

/** What to do; `undefined` for a resolved incident, and for a kind without advice. */
export function remedyOf(incident: NotifiedIncident): string | undefined {
  const { phase, kind, remedy, subject, isClearing } = incident
  if (phase === "resolved") return undefined
  if (remedy) return remedy
  if (isClearing && !advisedAfterwards.includes(kind))
    return subject.startsWith("service ")
      ? withName("Find the cause in the service's log, and with `quorumbeat explain SERVICE`.", subject)
      : "Find the cause with `quorumbeat history`."
  const advice = knownEntry(kind)?.advice
  return advice && withName(advice, subject)
}

/** The detail describes the fault, so it is stale once the incident is resolved. */
export function currentDetailOf({ phase, closure, detail }: NotifiedIncident): string {
  return phase === "resolved" && closure !== "rerouted" ? "" : detail
}

export function lengthText(milliseconds: number): string {
  const seconds = Math.round(milliseconds / 1_000)
  if (seconds < 120) return `${seconds} s`
  const minutes = Math.floor(seconds / 60)
  if (minutes < 120) return `${minutes} min`
  const hours = Math.floor(minutes / 60)
  return hours < 48 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} d ${hours % 24} h`
}

function recoveryOf({ kind, subject }: NotifiedIncident): string | undefined {
  const known = knownKind(kind)
  // The subjects of these two name a pair of sites.
  if (known === "wan-cut") return "the two sites reach each other again"
  if (known === "site-unreachable") return subject.replace(/(?= from )|$/, " is reachable again")
  const [end = "", ...otherEnds] = endsOf(kind)
  const phrase = (known && recoveries[known]) ?? (otherEnds.length === 0 ? knownEntry(end)?.title : undefined)
  return phrase && `${subject} ${phrase}`
}

const pastTenses = [
  ["is", "was"],
  ["has failed", "failed"],
  ["has", "had"],
  ["cannot", "could not"],
  ["must", "had to"],
  ["accepts", "accepted"],
] as const

function inPast({ subject, title }: NotifiedIncident): string {
  for (const [present, past] of pastTenses) {
    const start = `${subject} ${present}`
    if (`${title} `.startsWith(`${start} `)) return `${subject} ${past}${title.slice(start.length)}`
  }
  return title
}

/** Fills the subject into the advice's commands, if its name is safe to paste into a shell. */
function withName(advice: string, subject: string): string {
  const [, noun, name] = /^(node|service|receiver) (\w[\w.-]*)$/.exec(subject) ?? []
  if (noun === undefined || name === undefined) return advice
  return advice.replaceAll(noun === "receiver" ? "NAME" : noun.toUpperCase(), name)
}
