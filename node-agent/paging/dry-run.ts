/**
 * Tests new alert rules against past events. The witness's router replays its events and silences on this
 * machine, because a Worker request does not get enough CPU time. Pure.
 */
import { err, ok, type Result } from "../../protocol/result.ts"
import { wallTime } from "../../protocol/units.ts"
import type { Notification } from "../../worker/portable/alerts/notification.ts"
import { parseMatcher } from "../../worker/portable/alerts/rules/matchers.ts"
import {
  notificationsMax,
  type RecordedEvent,
  rehearse,
} from "../../worker/portable/alerts/rules/rehearsal.ts"
import type { Silence } from "../../worker/portable/alerts/suppression.ts"
import { readAlertFile } from "./page.ts"

/** Format of `GET /alerts/events`. */
export interface EventAnswer extends Omit<RecordedEvent, "at" | "recordedAt"> {
  readonly at_ms: number
  readonly recorded_at_ms: number
}

/** Format of `GET /alerts/silences`. */
export interface SilenceAnswer extends Omit<Silence, "match" | "startsAt" | "endsAt"> {
  readonly match: readonly string[]
  readonly starts_at_ms: number
  readonly ends_at_ms: number
}

export interface Past {
  readonly cluster: string
  readonly events: readonly EventAnswer[]
  readonly silences: readonly SilenceAnswer[]
  readonly now: number
}

export interface DryRun {
  readonly notifications: readonly Notification[]
  /** The list of notifications was truncated. */
  readonly isCut: boolean
}

/** Returns the first error in the rules, if any, with its position. */
export function dryRun(text: string, { cluster, events, silences, now }: Past): Result<DryRun, string> {
  const file = readAlertFile(text)
  if (file.kind === "error") return err(file.error)
  const recorded = events
    .map(({ at_ms: at, recorded_at_ms: recordedAt, ...event }): RecordedEvent => {
      return { ...event, at: wallTime(at), recordedAt: wallTime(recordedAt) }
    })
    .toSorted((a, b) => a.recordedAt - b.recordedAt)
  const circumstances = {
    cluster,
    publicUrl: undefined,
    rules: file.value.rules,
    silences: silences.map(silenceOf),
  }
  const notifications = rehearse(recorded, circumstances, wallTime(now))
  return ok({ notifications, isCut: notifications.length >= notificationsMax })
}

function silenceOf({ match, starts_at_ms, ends_at_ms, ...silence }: SilenceAnswer): Silence {
  const matchers = match.flatMap((each) => {
    const parsed = parseMatcher(each)
    return parsed.kind === "ok" ? [parsed.value] : []
  })
  return { ...silence, match: matchers, startsAt: wallTime(starts_at_ms), endsAt: wallTime(ends_at_ms) }
}
