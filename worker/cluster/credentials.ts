/**
 * The credentials of one cluster, each with a name, a scope and an optional expiry. Only their hashes are
 * stored, so that a copy of the storage grants no access. A credential's secret is shown once, when it is
 * created. The deployment's own credential (`OPERATOR_CREDENTIAL_SHA256`) is not stored here; it has scope
 * `admin` in every cluster.
 */

import { toHex } from "../../protocol/bytes.ts"
import { type WallTime, wallTime } from "../../protocol/units.ts"
import type { RequestReason } from "../common/errors.ts"
import type { Scope } from "../common/scopes.ts"
import type { PlacedEvent } from "../portable/alerts/incident.ts"
import type { CountedSql } from "../storage/sql.ts"
import type { Invitation } from "./invitations.ts"
import { type Credential, expiryReports, nextExpiryReport, revocationEvents } from "./watch/credentials.ts"

export type Authorization =
  { readonly kind: "granted"; readonly scope: Scope; readonly name: string } | { readonly kind: "refused" }

const secretBytes = 32
/** Expired credentials do not count. They stay in the list until their room is needed. */
export const credentialsMax = 50

export class Credentials {
  readonly #sql: CountedSql
  #nextReport: WallTime | undefined
  #loaded: readonly Credential[] = []

  constructor(sql: CountedSql) {
    this.#sql = sql
  }

  load(): void {
    this.#loaded = this.list()
    this.#nextReport = nextExpiryReport(this.#loaded)
  }

  /** The hashes of the credentials that are valid now. */
  hashes(now: WallTime): readonly string[] {
    return this.#loaded.filter((each) => isValid(each, now)).map(({ hash }) => hash)
  }

  isFull(now: WallTime): boolean {
    return this.list().filter((each) => isValid(each, now)).length >= credentialsMax
  }

  /** When `reportExpiry` has something to report. */
  nextAt(): WallTime | undefined {
    return this.#nextReport
  }

  /** Marks credentials as reported, in one transaction with the events that it returns. */
  reportExpiry(now: WallTime): readonly PlacedEvent[] {
    const reports = expiryReports(this.list(), now)
    for (const { credential } of reports) this.#store(credential)
    this.load()
    return reports.map(({ event }) => event)
  }

  list(): readonly Credential[] {
    return this.#sql.documents("SELECT text FROM credentials ORDER BY id")
  }

  /** Creates a credential and returns its secret, which cannot be retrieved later. */
  async create(
    { name, scope, expiresAt }: Pick<Credential, "name" | "scope" | "expiresAt">,
    now: WallTime,
  ): Promise<{ readonly credential: Credential; readonly text: string }> {
    const id = toHex(crypto.getRandomValues(new Uint8Array(4)))
    const text = `qb_${id}_${toHex(crypto.getRandomValues(new Uint8Array(secretBytes)))}`
    const credential: Credential = { id, name, scope, hash: await hashOf(text), createdAt: now, expiresAt }
    this.#add(credential)
    return { credential, text }
  }

  /** Why the holder of a claimed invitation may not configure this cluster, which exists. */
  refuseInvitation({ id, hash, isNamed }: Invitation, now: WallTime): RequestReason | undefined {
    if (this.list().some((each) => each.hash === hash)) return undefined
    if (this.#accepted().includes(id)) return "credential-invalid"
    if (!isNamed) return "cluster-exists"
    return this.isFull(now) ? "limit-reached" : undefined
  }

  /** Makes an invitation an admin credential. Its id outlives it, so that a revocation is final. */
  acceptInvitation({ id, hash }: Invitation, now: WallTime): void {
    const accepted = this.#accepted()
    if (accepted.includes(id)) return
    const replace = "INSERT OR REPLACE INTO settings (name, text) VALUES ('invitations', ?)"
    this.#sql.run(replace, JSON.stringify([...accepted, id]))
    this.#add({ id, name: `invitation-${id}`, scope: "admin", hash, createdAt: now, expiresAt: undefined })
  }

  #accepted(): readonly string[] {
    const [row] = this.#sql.rows("SELECT text FROM settings WHERE name = 'invitations'")
    return JSON.parse(String(row?.text ?? "[]"))
  }

  /** Removes a credential, in one transaction with the events that it returns. */
  revoke(credential: Credential, now: WallTime): readonly PlacedEvent[] {
    this.#remove(credential)
    this.load()
    return revocationEvents(credential, now)
  }

  /** Makes room by removing those that expired first. One whose incident is still open has to wait. */
  #add(credential: Credential): void {
    this.#store(credential)
    const all = this.list()
    const ended = all
      .filter(({ told }) => told === "ended")
      .sort((a, b) => (a.expiresAt ?? 0) - (b.expiresAt ?? 0))
    for (const each of ended.slice(0, Math.max(all.length - credentialsMax, 0))) this.#remove(each)
    this.load()
  }

  #remove({ id }: Credential): void {
    this.#sql.run("DELETE FROM credentials WHERE id = ?", id)
  }

  #store(credential: Credential): void {
    const replace = "INSERT OR REPLACE INTO credentials (id, text) VALUES (?, ?)"
    this.#sql.run(replace, credential.id, JSON.stringify(credential))
  }

  async authorize(text: string, now: WallTime): Promise<Authorization> {
    const id = idOf(text)
    const credential = this.list().find((each) => each.id === id)
    if (credential === undefined || !isValid(credential, now)) return { kind: "refused" }
    if (!isSameHash(credential.hash, await hashOf(text))) return { kind: "refused" }
    return { kind: "granted", scope: credential.scope, name: credential.name }
  }
}

function isValid({ expiresAt }: Credential, now: WallTime): boolean {
  return expiresAt === undefined || expiresAt > now
}

export function idOf(text: string): string | undefined {
  return /^qb_([0-9a-f]{8})_[0-9a-f]{64}$/.exec(text)?.[1]
}

export function describeCredential({ hash: _, told: __, createdAt, expiresAt, ...rest }: Credential): object {
  return { ...rest, created_at_ms: createdAt, expires_at_ms: expiresAt }
}

export function expiryOf(days: number | undefined, now: WallTime): WallTime | undefined {
  return days === undefined ? undefined : wallTime(now + days * 86_400_000)
}

export function isSameHash(a: string, b: string): boolean {
  const encoder = new TextEncoder()
  return crypto.subtle.timingSafeEqual(encoder.encode(a), encoder.encode(b))
}

export async function hashOf(text: string): Promise<string> {
  return toHex(new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text))))
}
