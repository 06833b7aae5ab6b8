/**
 * Reports credentials that are about to expire (SPEC A16), before a client starts failing. Pure. Node keys do
 * not expire, and nodes watch the witness's certificate.
 *
 *   created   -- two weeks are left, or half of a shorter life ----> expiring   (credential-expiring)
 *   expiring  -- revoked or expired ------------------------------> ended      (credential-ended)
 */

import type { EventKind } from "../../../protocol/events/catalogue.ts"
import type { WallTime } from "../../../protocol/units.ts"
import { wallTime } from "../../../protocol/units.ts"
import type { Scope } from "../../common/scopes.ts"
import type { PlacedEvent } from "../../portable/alerts/incident.ts"
import { newEvent } from "../../portable/alerts/new-event.ts"

export interface Credential {
  readonly id: string
  readonly name: string
  readonly scope: Scope
  /** SHA-256 of the credential's text, in hexadecimal. */
  readonly hash: string
  readonly createdAt: WallTime
  readonly expiresAt: WallTime | undefined
  /** The last event that was reported about the credential's expiry. Missing in older records. */
  readonly told?: "expiring" | "ended" | undefined
}

export interface ExpiryReport {
  /** The credential with `told` updated. */
  readonly credential: Credential
  readonly event: PlacedEvent
}

const warnedBeforeMs = 14 * 86_400_000
/** The warning period is at most the credential's lifetime divided by this. */
const warnedShare = 2

/** The reports that are due at `now`. */
export function expiryReports(credentials: readonly Credential[], now: WallTime): readonly ExpiryReport[] {
  return credentials.flatMap((credential) => {
    const next = nextReport(credential)
    if (next === undefined || next.at > now) return []
    const updated = { ...credential, told: next.told }
    const event = next.told === "expiring" ? expiring(updated, now) : ended(updated, now)
    return [{ credential: updated, event }]
  })
}

/** When `expiryReports` has something to report. */
export function nextExpiryReport(credentials: readonly Credential[]): WallTime | undefined {
  const reports = credentials.flatMap((credential) => nextReport(credential)?.at ?? [])
  return reports.length === 0 ? undefined : wallTime(Math.min(...reports))
}

/** Ends the incident about a revoked credential, if there is one. */
export function revocationEvents(credential: Credential, now: WallTime): readonly PlacedEvent[] {
  return credential.told === "expiring" ? [ended(credential, now)] : []
}

function nextReport(
  credential: Credential,
): { readonly told: "expiring" | "ended"; readonly at: WallTime } | undefined {
  const { expiresAt, createdAt, told } = credential
  if (expiresAt === undefined || told === "ended") return undefined
  if (told === "expiring") return { told: "ended", at: expiresAt }
  const warnedBefore = Math.min(warnedBeforeMs, (expiresAt - createdAt) / warnedShare)
  return { told: "expiring", at: wallTime(expiresAt - warnedBefore) }
}

function expiring(credential: Credential, now: WallTime): PlacedEvent {
  const { scope, expiresAt = now } = credential
  const detail = `scope ${scope}; expires at ${new Date(expiresAt).toISOString()}: create a new one and revoke this one`
  return about(credential, "credential-expiring", detail, now)
}

function ended(credential: Credential, now: WallTime): PlacedEvent {
  const { expiresAt = now } = credential
  const detail = expiresAt <= now ? "it has expired and is no longer accepted" : "it was revoked"
  return about(credential, "credential-ended", detail, now)
}

function about({ id, name }: Credential, kind: EventKind, detail: string, now: WallTime): PlacedEvent {
  return newEvent(kind, id, { subject: `${name} (${id})`, at: now, detail, cause: id })
}
