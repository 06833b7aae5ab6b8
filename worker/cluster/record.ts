/**
 * Everything the witness knows about one cluster, except its configuration and its alerts. It is one record
 * in one row, so that a post costs a single write, however many leases it renews (SPEC W2). Pure. A decision
 * takes the record and the documents, and returns the new record, the replies, the events, and whether the
 * record must be stored before the replies are sent.
 */

import { assert } from "../../protocol/assert.ts"
import { isSameData } from "../../protocol/canonical.ts"
import type { WallTime } from "../../protocol/units.ts"
import { millis } from "../../protocol/units.ts"
import { sealedLists } from "../../protocol/witness/envelope.ts"
import { type ClaimId, quorumLease, restTtl } from "../../protocol/witness/lease.ts"
import type { Reply, Summary } from "../../protocol/witness/summaries.ts"
import type { PlacedEvent } from "../portable/alerts/incident.ts"
import { newEvent } from "../portable/alerts/new-event.ts"
import { nameOfNode, ofNode, placed } from "../portable/alerts/places.ts"
import { documentAge, isNoted, type Submission, submissionOf } from "../portable/arbiter/admission.ts"
import { type Arbitration, arbitrate, wantsArbitration } from "../portable/arbiter/arbiter.ts"
import { arbiterRules, type WitnessConfiguration } from "../portable/arbiter/configuration.ts"
import { type CopyWatch, copiedNodes, noCopies, quietTime, screen } from "../portable/arbiter/copies.ts"
import { forceInReply, type TimedForce, timedForce } from "../portable/arbiter/force-age.ts"
import type { LeaseEntry } from "../portable/arbiter/lease-rules.ts"
import { type Bindings, identify, withNodelist } from "../portable/arbiter/machines.ts"
import { configurationInReply, registered } from "../portable/arbiter/registration.ts"
import { advanceRestore, heldKeepalive, type Restore } from "../portable/arbiter/restore.ts"
import { type StoredList, withList } from "../portable/arbiter/sealed-lists.ts"
import { type ArbiterState, type LastDocument, leaseSummaries } from "../portable/arbiter/state.ts"
import type { Backlog } from "./budget/backlog.ts"
import { type Budget, sheddingOf } from "./budget/budget.ts"
import type { DeletedCluster } from "./configuring.ts"
import { withPostedOutline } from "./configuring.ts"
import { emptyMeter, type Meter, metered, postingInterval, quotaNear, quotaPercent } from "./meter.ts"
import { copyEvents } from "./watch/copies.ts"
import { leaseEvents, restoreEvents, rollbackEvents } from "./watch/leases.ts"
import { withRecovery } from "./watch/services.ts"
import { checkSilence, emptyWatch, fingerprintOf, noteSummary, type Watch } from "./watch/sites.ts"

export interface WitnessRecord extends TimedForce {
  /** Incarnation of the witness: random, generated when the cluster is created (W6). */
  readonly witness: string
  readonly leases: Readonly<Record<string, LeaseEntry>>
  readonly lastDocuments: Readonly<Record<string, LastDocument>>
  /** Missing in records from older versions. */
  readonly copies?: CopyWatch | undefined
  /** Only for a Corosync cluster (QD20). */
  readonly machines?: Bindings
  /** The last restore of the witness's data, if there has been one (W23). */
  readonly restore?: Restore | undefined
  /** Only after the cluster was deleted (W24). */
  readonly deleted?: DeletedCluster | undefined
  readonly marks?: StoredList | undefined
  readonly orders?: StoredList | undefined
  readonly watch: Watch
  readonly meter: Meter
  /** As the cron trigger last brought it (A20). */
  readonly budget?: Budget | undefined
  readonly backlog?: Backlog | undefined
  readonly storedAt: WallTime
}

/** The result of one document. A refused document changes nothing. */
export type Outcome =
  | { readonly kind: "reply"; readonly reply: Reply }
  | { readonly kind: "refused"; readonly reason: "counter-not-rising" | "unknown-key" }

export interface Receipt {
  readonly record: WitnessRecord
  readonly outcomes: readonly Outcome[]
  readonly events: readonly PlacedEvent[]
  /**
   * `required` if an answer grants, renews, repeats or releases a lease, or if operators would see a change.
   * New events must be stored too, and only the caller knows which events are new.
   */
  readonly storing: "required" | "not-needed"
  /** A changed configuration, to be stored in the same transaction. */
  readonly configuration?: WitnessConfiguration | undefined
}

/** Times and counts are stored this often while a site depends on the witness. */
const storedEveryMs = 30_000

export function newRecord(witness: string, now: WallTime): WitnessRecord {
  return {
    witness,
    leases: {},
    lastDocuments: {},
    watch: emptyWatch,
    meter: emptyMeter(now),
    storedAt: now,
  }
}

/** Whether one of these documents must wait for rival claims before it is decided (SPEC W10). */
export function mayMeetRivals(
  configuration: WitnessConfiguration,
  record: WitnessRecord,
  summaries: readonly Summary[],
): boolean {
  const state = arbiterState(configuration, record)
  const { refused } = identify(state, record.machines, summaries)
  return summaries.some((summary) => !refused.has(summary) && wantsArbitration(state, submissionOf(summary)))
}

/** Decides documents that arrived together. The caller has verified their signers and their cluster. */
export function receive(
  stored: WitnessConfiguration,
  record: WitnessRecord,
  summaries: readonly Summary[],
  now: WallTime,
): Receipt {
  const { bindings, refused } = identify(arbiterState(stored, record), record.machines, summaries)
  const identified = summaries.filter((summary) => !refused.has(summary))
  const receipt = decide(stored, record, identified, now)
  const machines = withNodelist(bindings, receipt.configuration ?? stored, identified)
  if (machines === undefined) return receipt
  const decided = receipt.outcomes.values()
  const outcomes = summaries.map((summary): Outcome => {
    if (refused.has(summary)) return { kind: "refused", reason: "unknown-key" }
    const outcome = decided.next().value
    assert(outcome !== undefined, "every identified document is decided")
    return outcome
  })
  const storing = isSameData(machines, record.machines) ? receipt.storing : "required"
  return { ...receipt, record: { ...receipt.record, machines }, outcomes, storing }
}

function decide(
  stored: WitnessConfiguration,
  record: WitnessRecord,
  summaries: readonly Summary[],
  now: WallTime,
): Receipt {
  const screened = screenAll(stored, record, summaries, now)
  const { copies, submissions } = screened
  const admitted = summaries.filter((_, index) => submissions[index]?.barred === undefined)
  const newer = registration(stored, record, admitted)
  const changed = withPostedOutline(newer ?? stored, admitted) ?? newer
  const configuration = changed ?? stored
  const before = arbiterState(configuration, { ...record, lastDocuments: screened.lastDocuments })
  const arbitration = arbitrate(before, submissions)
  const current = summaries.filter((_, index) => isNoted(arbitration.inadmissible[index]))
  const { leases, lastDocuments, forced } = arbitration.state
  const noted = noteAll(configuration, { ...record, leases }, current, now)
  const { watch, events: silences } = checkSilence(noted.watch, configuration, now)
  const restore = advanceRestore(record.restore, arbitration, summaries, now)
  const mayWrite = sheddingOf(record, now) !== "reserve"
  const [marks, orders] = sealedLists.map((name) =>
    withList(record[name], summaries, arbitration, mayWrite ? now : undefined, name),
  )
  const next = {
    ...record,
    leases,
    lastDocuments,
    copies,
    restore,
    marks,
    orders,
    ...timedForce(record, forced, now),
    watch,
    meter: noted.meter,
  }
  const events = [
    ...leaseEvents(before, arbitration.state, now),
    ...current.flatMap((summary) => rollbackEvents(before, summary, now)),
    ...copyEvents(record.copies ?? noCopies, copies, configuration, now),
    ...restoreEvents(record.witness, record.restore, restore, now),
    ...noted.events,
    ...silences,
  ]
  const mustBe =
    changed !== undefined || screened.isChanged || mustStore(record, next, { arbitration, current, now })
  const storing = mustBe ? "required" : "not-needed"
  const outcomes = summaries.map((summary, index) =>
    outcomeOf(configuration, next, { arbitration, summary, index, now }),
  )
  return { record: next, outcomes, events, storing, configuration: changed }
}

interface ScreenedAll extends Pick<WitnessRecord, "lastDocuments"> {
  readonly copies: CopyWatch
  readonly submissions: readonly Submission[]
  readonly isChanged: boolean
}

/** Checks for copies of nodes among the senders (SPEC CP3). */
function screenAll(
  configuration: WitnessConfiguration,
  record: WitnessRecord,
  summaries: readonly Summary[],
  now: WallTime,
): ScreenedAll {
  const before = record.copies ?? noCopies
  let known = { state: arbiterState(configuration, record), watch: before }
  const submissions = summaries.map((summary) => {
    const site = record.watch.sites[summary.site]
    // An object that woke up has no record of keepalives, because they are not stored.
    const siteHeardAt = site?.kind === "heard" || site?.kind === "silent" ? site.at : now
    const at = { now, deadMan: configuration.dead_man_ms, siteHeardAt }
    const { barred, ...next } = screen(known.state, known.watch, summary, at)
    known = next
    return { ...submissionOf(summary), barred }
  })
  const { lastDocuments } = known.state
  const isChanged =
    lastDocuments !== record.lastDocuments || JSON.stringify(known.watch) !== JSON.stringify(before)
  return { lastDocuments, copies: known.watch, submissions, isChanged }
}

/** The configuration that the first of these documents registers, if one does. */
function registration(
  stored: WitnessConfiguration,
  record: WitnessRecord,
  summaries: readonly Summary[],
): WitnessConfiguration | undefined {
  const state = arbiterState(stored, record)
  for (const summary of summaries) {
    const { id, challenge } = submissionOf(summary)
    if (challenge !== record.witness || documentAge(state, id) === "older") continue
    const next = registered(stored, state.isHeld ? {} : record.leases, summary)
    if (next !== undefined) return next
  }
  return undefined
}

/** Checks for sites that have become silent. Called when the alarm fires. */
export function expire(
  configuration: WitnessConfiguration,
  record: WitnessRecord,
  now: WallTime,
): Omit<Receipt, "outcomes"> {
  const { watch, events } = checkSilence(record.watch, configuration, now)
  const changed = configuration.sites.some(
    (site) => watch.sites[site]?.kind !== record.watch.sites[site]?.kind,
  )
  if (!changed) return { record, events, storing: "not-needed" }
  return { record: { ...record, watch }, events, storing: "required" }
}

export function arbiterState(configuration: WitnessConfiguration, record: WitnessRecord): ArbiterState {
  const { witness, leases, lastDocuments, restore, forced } = record
  const hold = restore?.hold && { isHeld: true }
  return { witness, rules: arbiterRules(configuration), leases, lastDocuments, forced, ...hold }
}

function claimIdOf({ node, incarnation, counter }: Summary): ClaimId {
  return { node, incarnation, counter }
}

interface Noted {
  readonly watch: Watch
  readonly meter: Meter
  readonly events: readonly PlacedEvent[]
}

/**
 * Applies the reports in these documents. Replays and documents for another witness must be excluded, because
 * they do not even prove that their node is alive.
 */
function noteAll(
  configuration: WitnessConfiguration,
  record: WitnessRecord,
  summaries: readonly Summary[],
  now: WallTime,
): Noted {
  let { watch } = record
  let meter = metered(record.meter, now, {})
  const events: PlacedEvent[] = []
  for (const summary of summaries) {
    const votedFor = record.leases[quorumLease(summary.site)]?.grant?.holder
    const noted = noteSummary(watch, configuration, summary, now, votedFor)
    watch = noted.watch
    const reported = summary.events
      .map((event) => placed(ofNode(event, summary.node), configuration, summary.site))
      .map((event) => withRecovery(event, summary, (node) => nameOfNode(configuration, node), now))
    meter = metered(meter, now, { reportedEvents: reported.length })
    events.push(...noted.events, ...reported)
  }
  if (summaries.length > 0 && quotaNear(configuration, meter, now)) events.push(quotaEvent(meter, now))
  return { watch, meter, events }
}

function quotaEvent(meter: Meter, now: WallTime): PlacedEvent {
  return newEvent("quota-near", meter.day, {
    subject: "witness",
    at: now,
    detail: `${quotaPercent(meter)} % of the free plan's daily quota is used; nodes are asked to post less often`,
  })
}

interface Receiving {
  readonly arbitration: Arbitration
  /** The documents that were admitted. */
  readonly current: readonly Summary[]
  readonly now: WallTime
}

function mustStore(
  record: WitnessRecord,
  next: WitnessRecord,
  { arbitration, current, now }: Receiving,
): boolean {
  if (arbitration.answers.flat().some(({ kind }) => kind !== "refused")) return true
  if (next.leases !== record.leases || next.restore !== record.restore) return true
  if (sealedLists.some((name) => next[name] !== record[name])) return true
  if (next.forced !== record.forced) return true
  if (current.length === 0) return false
  if (fingerprintOf(next.watch) !== fingerprintOf(record.watch)) return true
  return !isQuiet(next) && Math.abs(now - record.storedAt) >= storedEveryMs
}

/** True if no lease has to be renewed or watched, so that sites only send keepalives (SPEC W16). */
function isQuiet({ leases }: WitnessRecord): boolean {
  return Object.values(leases).every(({ grant, ttl }) => grant === undefined || ttl <= restTtl)
}

interface Decided {
  readonly arbitration: Arbitration
  readonly summary: Summary
  readonly index: number
  readonly now: WallTime
}

/**
 * A machine that was restored from a backup may have a majority in its old configuration. If it hears no
 * peer, only a reply that names the newer one keeps it from acting beside the cluster (SPEC W5.5).
 */
function mayBeRestored(configuration: WitnessConfiguration, summary: Summary): boolean {
  const { grown, document } = configurationInReply(configuration, summary)
  return grown === true || (summary.alone === true && document !== undefined)
}

function outcomeOf(
  configuration: WitnessConfiguration,
  record: WitnessRecord,
  { arbitration, summary, index, now }: Decided,
): Outcome {
  const refusal = arbitration.inadmissible[index]
  const isOld = refusal === "counter-not-rising"
  if (isOld && !mayBeRestored(configuration, summary)) return { kind: "refused", reason: refusal }
  const watch = record.copies ?? noCopies
  const copies = copiedNodes(watch)
  const reply: Reply = {
    ...claimIdOf(summary),
    cluster: summary.cluster,
    witness: record.witness,
    leases: leaseSummaries(arbitration.state),
    answers: arbitration.answers[index] ?? [],
    interval: postingInterval(configuration, record.meter, now),
    // A site is treated as silent after three missed keepalives in a row (SPEC A2).
    quiet: millis(quietTime(watch, summary.site, now, Math.floor(configuration.dead_man_ms / 3))),
    quotaPercent: quotaPercent(record.meter),
    configuration: configurationInReply(configuration, summary),
    relays_force: true,
    ...forceInReply(record, now),
    ...(record.marks && { marks: record.marks.envelopes }),
    ...(record.orders && { orders: record.orders.envelopes }),
    ...(copies.length === 0 ? {} : { copies }),
    ...(isOld || refusal === "node-runs-elsewhere" ? { barred: true } : {}),
    ...(record.restore?.hold && { restored: record.restore.id, quiet: heldKeepalive }),
  }
  return { kind: "reply", reply }
}
