/** Each time that a service did not run: for how long, how well that is known, and why. */

import type { StartSteps } from "../../../../protocol/events/start-steps.ts"
import { recordedCommand } from "../../../../protocol/released-texts.ts"
import { type Lane, membersOf, type Past, type PastCommand, type PastEvent, type Span } from "./model.ts"

export type Cause =
  | ({ readonly kind: "node" | "site" | "shutdown" | "lease" } & Pick<Lane, "name" | "members">)
  | { readonly kind: "failure" | "split-brain"; readonly name: string; readonly detail: string }
  /** The service failed on the way to the node that an operator had named. */
  | { readonly kind: "failed-move"; readonly command: PastCommand; readonly detail: string }
  | { readonly kind: "command"; readonly command: PastCommand }
  /** `placement`: the cluster itself moved it in order. `earlier`: it began before the range. */
  | { readonly kind: "placement" | "earlier" | "unknown" }

/**
 * `exact` has both ends from one clock, and `about` from two. `at least` begins when the fault was noticed.
 * `at most` includes a time in which the old owner was silent but may have served its clients.
 */
export type Precision = "exact" | "about" | "at least" | "at most"

export interface Absence {
  readonly service: string
  /** A node, or a site if the node is not known. `to` is undefined if the service is not back. */
  readonly from: string | undefined
  readonly to: string | undefined
  readonly toSite: string | undefined
  readonly changesSite: boolean
  readonly begin: number
  readonly end: number
  /** Undefined if the time was not measured. */
  readonly precision: Precision | undefined
  readonly cause: Cause
  /** An operator wanted it not to run. */
  readonly wasStopped: boolean
  /** Nothing is known of its state at the end of the range. */
  readonly isUnknownNow: boolean
  /** What the new owner measured. */
  readonly start: StartSteps | undefined
}

/** In ms: how far apart two records of one moment can be, given that old events are up to a second early. */
const near = 2_000
/** In ms. A longer time without knowledge is more than the doubt of a failover in progress. */
const blindMax = 5_000
/** In ms. A shorter time between two posts to the witness says little about the time away. */
const hearsayMin = 10_000
/** In ms. A service that is down for less when the records begin is just starting. */
const firstStartMax = 60_000
/** In ms. A move between sites waits for the replicas before it stops the service. */
const commandLead = 60_000

interface Gap {
  readonly service: string
  readonly before: Span | undefined
  readonly between: readonly Span[]
  readonly after: Span | undefined
}

export function absencesIn(past: Past): readonly Absence[] {
  return past.lanes
    .filter(({ kind }) => kind === "service")
    .flatMap(gapsOf)
    .flatMap((gap) => absenceOf(gap, past) ?? [])
    .toSorted((a, b) => a.begin - b.begin)
}

function gapsOf({ name: service, spans }: Lane): readonly Gap[] {
  const gaps: Gap[] = []
  let before: Span | undefined
  let between: Span[] = []
  for (const span of spans) {
    if (span.state !== "up") between.push(span)
    else {
      if (before !== undefined || between.length > 0) gaps.push({ service, before, between, after: span })
      before = span
      between = []
    }
  }
  return between.length === 0 ? gaps : [...gaps, { service, before, between, after: undefined }]
}

function absenceOf(gap: Gap, past: Past): Absence | undefined {
  const { service, before, between, after } = gap
  const down = between.find(
    ({ state, from, to }) => state === "down" && (before || to - from > firstStartMax),
  )
  const noticed = before?.to ?? down?.from
  if (noticed === undefined) return undefined
  const seenAgain = after?.from ?? past.until
  const isOwn = (each: { service: string; node: string; at: number }, node: string | undefined, at: number) =>
    each.service === service && each.node === node && Math.abs(each.at - at) <= near
  const started = past.starts.findLast(
    (each) => isOwn(each, after?.node, seenAgain) && each.at <= (after?.to ?? 0),
  )
  const stop = past.stops.findLast((each) => isOwn(each, before?.node, noticed) && each.at <= seenAgain)
  const hasMoved = before !== undefined && after !== undefined && !isSamePlace(before, after)
  const isEvident = hasMoved || stop !== undefined || between.some(({ state }) => state !== "unknown")
  if (!isEvident && started === undefined) return undefined

  const start = started && withBestLoss(started, noticed, past)
  const cause = causeOf(gap, noticed, { start, reason: stop?.reason }, past)
  const heard = start?.loss?.heard_at_ms
  const silent = cause.kind === "node" ? silenceOf(cause.name, noticed, past) : undefined
  const cutOff = cause.kind === "site" ? cutOffAt(cause.name, noticed, past) : undefined
  const begin = heard ?? stop?.at ?? (silent === undefined ? (cutOff ?? noticed) : silent.at - silent.ms)
  const end = started?.at ?? seenAgain
  const isBlind = between.some(({ state, from, to }) => state === "unknown" && to - from > blindMax)
  const precision = ((): Precision | undefined => {
    if (end <= begin) return undefined
    if (heard !== undefined) return isBlind || cause.kind === "site" ? "at most" : "exact"
    if (isBlind) return stop === undefined ? undefined : "at most"
    if (past.isHearsay) return cause.kind === "site" || end - begin < hearsayMin ? undefined : "about"
    if (cause.kind === "failure" || cause.kind === "lease") return "at least"
    if (stop !== undefined) return before?.node === started?.node ? "exact" : "about"
    if (silent !== undefined) return "about"
    if (cause.kind === "site") return undefined
    // Without measurements, a short time is mostly the delay of the records.
    if (end - begin < near && after !== undefined) return undefined
    return cause.kind === "command" ? "about" : "at least"
  })()
  return {
    service,
    begin: Math.min(begin, end),
    end,
    precision,
    cause,
    start,
    from: before?.node ?? before?.site,
    to: after?.node ?? after?.site,
    toSite: after?.site,
    changesSite: hasMoved && before.site !== after.site,
    wasStopped: between.some(({ state }) => state === "stopped") && !hasMovedAtOnce(gap),
    isUnknownNow: after === undefined && between.at(-1)?.state === "unknown",
  }
}

function isSamePlace(a: Span, b: Span): boolean {
  return a.site === b.site && (a.node === undefined || b.node === undefined || a.node === b.node)
}

/** A service counts as stopped for a moment while its ticket moves. */
function hasMovedAtOnce({ before, after }: Gap): boolean {
  return before !== undefined && after !== undefined && after.from - before.to < blindMax
}

/** When the site became unreachable, if it still was at that time. */
function cutOffAt(site: string, at: number, { lanes }: Past): number | undefined {
  return lanes
    .filter((lane) => lane.kind === "wan" && membersOf(lane).includes(site))
    .flatMap(({ spans }) => spans)
    .find(({ state, from, to }) => state === "down" && from <= at && to >= at && at - from < commandLead)
    ?.from
}

/** The shortest, because that member heard the node last. */
function silenceOf(node: string, at: number, { silences }: Past): Past["silences"][number] | undefined {
  const [shortest] = silences
    .filter((each) => each.node === node && Math.abs(each.at - at) <= near)
    .toSorted((a, b) => a.ms - b.ms)
  return shortest
}

/** Corrects what the new owner knew of the loss by what other nodes saw. */
function withBestLoss({ loss, steps }: StartSteps, lastRun: number, past: Past): StartSteps {
  const noticed = steps.find(({ step }) => step === "noticed")?.at_ms
  if (loss?.heard_at_ms === undefined) return { loss, steps }
  // The old owner was only cut off at first, and the service ran on.
  if (lastRun > (noticed ?? loss.heard_at_ms + (loss.promised_ms ?? 0)) + near && loss.kind === "node")
    return { steps: steps.slice(-2) }
  if (loss.kind === "site" && past.stops.some(({ at }) => at === lastRun && at > (loss.heard_at_ms ?? 0)))
    return { loss: { kind: loss.kind, name: loss.name }, steps: steps.slice(-2) }
  const silence = noticed === undefined ? undefined : silenceOf(loss.name, noticed, past)
  if (noticed === undefined || silence === undefined) return { loss, steps }
  return { loss: { ...loss, heard_at_ms: Math.max(loss.heard_at_ms, noticed - silence.ms) }, steps }
}

interface Records {
  readonly start: StartSteps | undefined
  /** Why the old owner stopped the service. */
  readonly reason: string | undefined
}

function causeOf(gap: Gap, at: number, { start, reason }: Records, past: Past): Cause {
  const { service, before, after } = gap
  if (before === undefined) return { kind: at === past.from ? "earlier" : "unknown" }
  const { node = "", site = "" } = before
  const end = after?.from ?? past.until
  const event = (fits: (event: PastEvent) => boolean, until = at + near): PastEvent | undefined =>
    past.events.find(
      (each) => each.at >= Math.max(at - near, before.from - near) && each.at <= until && fits(each),
    )
  const goesDown = (kinds: readonly Lane["kind"][], name: string, until: number): boolean =>
    past.lanes.some(
      (lane) =>
        kinds.includes(lane.kind) &&
        // The witness has one lane for each pair of sites.
        (lane.name === name || (after?.site !== site && membersOf(lane).includes(name))) &&
        lane.spans.some(({ state, from, to }) => state === "down" && from <= until && to > at),
    )

  const isFailure = ({ kind, subject }: PastEvent): boolean =>
    kind === "service-failed" && subject === service
  const command = commandOf(gap, at, reason === "revoked", past)
  const { kind: verb, subject: moved, target } = recordedCommand(command?.what ?? "")
  const isAstray = verb === "service-move" && moved === service && after?.node !== target
  const onTheWay = isAstray ? event(isFailure, end) : undefined
  if (command !== undefined && onTheWay !== undefined)
    return { kind: "failed-move", command, detail: onTheWay.detail }
  const failed = event(isFailure, at)
  if (failed !== undefined) return { kind: "failure", name: service, detail: failed.detail }
  const left = event(
    ({ kind, subject, severity }) => kind === "node-down" && subject === node && severity === "info",
    end + near,
  )
  if (reason === "departing" || (left !== undefined && (reason ?? start?.loss) === undefined))
    return { kind: "shutdown", name: node }
  const isInOrder = reason === "revoked"
  if (!isInOrder && start?.loss !== undefined) return { kind: start.loss.kind, name: start.loss.name }
  if (!isInOrder && goesDown(["node"], node, at)) return { kind: "node", name: node }
  const lapsed = event(({ kind, subject }) => kind === "service-lapsed" && subject === service)
  if (reason === "lapsed" || lapsed !== undefined) return { kind: "lease", name: node }
  if (command !== undefined) return { kind: "command", command }
  if (isInOrder) return { kind: "placement" }
  const taken = event(({ kind }) => kind === "mandate-moved" && after?.site !== site, end)
  if (taken !== undefined || goesDown(["wan", "site"], site, Math.min(at + near, end)))
    return { kind: "site", name: site }
  return goesDown(["node"], node, Math.min(at + near, end))
    ? { kind: "node", name: node }
    : { kind: "unknown" }
}

function commandOf(
  { service, before, after }: Gap,
  at: number,
  isInOrder: boolean,
  past: Past,
): PastCommand | undefined {
  const since = Math.max(at - commandLead, before?.from ?? 0)
  const fitting = past.commands.filter((command) => {
    if (command.at < since || command.at > at + near / 4) return false
    const { kind, subject } = recordedCommand(command.what)
    const isJustBefore = at - command.at <= near
    if (kind === "node-standby") return subject === before?.node
    if (kind === "ticket-move") return after?.site !== before?.site
    // A service also follows one that it is ordered after or placed with.
    if (["service-move", "service-stop", "service-restart"].includes(kind))
      return subject === service || (isInOrder && isJustBefore)
    return kind === "configure" && isJustBefore
  })
  const last = fitting.at(-1)
  // Only the node that took the command knows the user.
  return fitting.findLast(({ by, at }) => by !== undefined && at >= (last?.at ?? 0) - commandLead / 6) ?? last
}
