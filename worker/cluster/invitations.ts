/**
 * Invitations, kept by the registry. An invitation is a credential whose cluster does not exist yet, or does
 * not know it yet. Only its hash is stored.
 *
 *   unused  -- a registration begins -----------> claimed  (for that name only, from now on)
 *   claimed -- the cluster has the credential --> used     (the cluster's object alone decides about access)
 *   claimed -- another client took the name ----> unused
 *
 * Redeeming an unused invitation replaces its secret with one that only the redeemer has (SPEC W22.4).
 *
 * An interrupted registration can be repeated, because it leaves the invitation claimed. A used invitation
 * registers nothing, so revoking the credential or deleting the cluster is final.
 */

import { never } from "../../protocol/assert.ts"
import { err, ok, type Result } from "../../protocol/result.ts"
import type { WallTime } from "../../protocol/units.ts"
import type { RequestReason } from "../common/errors.ts"
import type { Tables } from "../storage/schema.ts"
import type { CountedSql } from "../storage/sql.ts"

export interface Invitation {
  readonly id: string
  /** SHA-256 of the credential's text, in hexadecimal. */
  readonly hash: string
  readonly state: "unused" | "claimed" | "used"
  readonly cluster?: string | undefined
  /** The operator chose `cluster`, so the invitation may take it even if it exists. */
  readonly isNamed: boolean
  /** `required`: the secret is good for nothing else. Clients before 0.4.0 issue invitations without it. */
  readonly redemption?: "required" | "done"
  readonly createdAt: WallTime
  /** Has no effect once the invitation is used. */
  readonly expiresAt: WallTime
}

type Holder = Pick<Invitation, "id" | "hash">

export type InvitationCommand =
  | { readonly kind: "issue"; readonly invitation: Invitation }
  | { readonly kind: "revoke"; readonly id: string }
  | ({ readonly kind: "redeem"; readonly nextHash: string } & Holder)
  | ({ readonly kind: "show" } & Holder)
  | ({ readonly kind: "claim" | "use" | "release"; readonly cluster: string } & Holder)

export type InvitationAnswer = Result<
  Invitation,
  { readonly reason: RequestReason; readonly detail?: string }
>

const rowPrefix = "invitation:"

export class Invitations {
  readonly #tables: Tables
  readonly #sql: CountedSql

  constructor(tables: Tables, sql: CountedSql) {
    this.#tables = tables
    this.#sql = sql
  }

  /** The caller provides the transaction. */
  run(command: InvitationCommand, now: WallTime): InvitationAnswer {
    if (command.kind === "issue") return this.#issue(command.invitation, now)
    const found = this.#find(command.id)
    if (command.kind === "revoke") return this.#revoke(found)
    if (command.kind === "redeem" && found?.hash === command.nextHash) return ok(found)
    if (found?.hash !== command.hash)
      return err({ reason: found?.redemption === "done" ? "invitation-used" : "invitation-invalid" })
    switch (command.kind) {
      case "redeem":
        return this.#redeem(found, command.nextHash, now)
      case "show":
        return isExpired(found, now) ? err({ reason: "invitation-invalid" }) : ok(found)
      case "claim":
        return this.#claim(found, command.cluster, now)
      case "use":
        return this.#store({ ...found, state: "used", cluster: command.cluster })
      case "release":
        return found.state === "claimed" && found.cluster === command.cluster && !found.isNamed
          ? this.#store({ ...found, state: "unused", cluster: undefined })
          : ok(found)
      default:
        return never(command)
    }
  }

  /** Those that can still register a cluster. */
  open(now: WallTime): readonly Invitation[] {
    return this.#all().filter((each) => each.state !== "used" && !isExpired(each, now))
  }

  /** Must be called when a cluster is deleted. */
  forgetCluster(cluster: string): void {
    for (const each of this.#all()) if (each.cluster === cluster) this.#remove(each)
  }

  #issue(invitation: Invitation, now: WallTime): InvitationAnswer {
    this.#tables.migrate()
    for (const each of this.#all()) if (isExpired(each, now)) this.#remove(each)
    return this.#find(invitation.id) === undefined ? this.#store(invitation) : err({ reason: "unavailable" })
  }

  #redeem(found: Invitation, hash: string, now: WallTime): InvitationAnswer {
    if (isExpired(found, now)) return err({ reason: "invitation-invalid" })
    // A cluster may have this secret as its credential, and its nodes would be locked out.
    if (found.state !== "unused") return ok(found)
    return this.#store({ ...found, hash, redemption: "done" })
  }

  #claim(found: Invitation, cluster: string, now: WallTime): InvitationAnswer {
    if (found.redemption === "required") return err({ reason: "invitation-not-redeemed" })
    if (isExpired(found, now)) return err({ reason: "invitation-invalid" })
    if (found.cluster !== undefined && found.cluster !== cluster)
      return err({ reason: "credential-invalid", detail: `it belongs to cluster ${found.cluster}` })
    if (found.state === "used") return err({ reason: "credential-invalid", detail: "it was revoked" })
    // Whoever has an invitation for that name would become an admin of this cluster.
    const isReserved = this.open(now).some((each) => each.isNamed && each.cluster === cluster)
    if (found.cluster === undefined && (isReserved || this.#tables.isRegistered(cluster)))
      return err({ reason: "cluster-exists" })
    return this.#store({ ...found, state: "claimed", cluster })
  }

  #revoke(found: Invitation | undefined): InvitationAnswer {
    if (found === undefined) return err({ reason: "unknown-invitation" })
    if (found.state !== "used") this.#remove(found)
    return ok(found)
  }

  #find(id: string): Invitation | undefined {
    return this.#read("name = ?", rowPrefix + id)[0]
  }

  #all(): readonly Invitation[] {
    return this.#read("name > ? AND name < ?", rowPrefix, `${rowPrefix}~`)
  }

  #read(condition: string, ...bindings: readonly string[]): readonly Invitation[] {
    if (!this.#tables.exist()) return []
    return this.#sql.documents(`SELECT text FROM settings WHERE ${condition}`, ...bindings)
  }

  #store(invitation: Invitation): InvitationAnswer {
    const replace = "INSERT OR REPLACE INTO settings (name, text) VALUES (?, ?)"
    this.#sql.run(replace, rowPrefix + invitation.id, JSON.stringify(invitation))
    return ok(invitation)
  }

  #remove({ id }: Invitation): void {
    this.#sql.run("DELETE FROM settings WHERE name = ?", rowPrefix + id)
  }
}

function isExpired({ state, expiresAt }: Invitation, now: WallTime): boolean {
  return state !== "used" && expiresAt <= now
}
