/**
 * The methods of the registry: the one object that has no cluster, and lists all of them. It is an instance
 * of `ClusterWitness` too, because a separate class would need a second migration and binding in every
 * deployment.
 */
import { DurableObject } from "cloudflare:workers"
import type { WallTime } from "../../protocol/units.ts"
import { readClock } from "../common/clock.ts"
import type { Environment } from "../common/environment.ts"
import type { KnownPlace, Place } from "../common/place.ts"
import { planOf } from "../common/plan.ts"
import { type ClusterDigest, clusterList, worstWord } from "../portable/dashboard/pages/clusters.ts"
import { Tables } from "../storage/schema.ts"
import { CountedSql } from "../storage/sql.ts"
import type { Access } from "./access.ts"
import { AccountStore } from "./budget/account-store.ts"
import { bodyOf, type PageRequest } from "./dashboard/body.ts"
import { type Admission, type SessionId, SessionStore } from "./dashboard/sessions.ts"
import { type Invitation, type InvitationAnswer, type InvitationCommand, Invitations } from "./invitations.ts"
import type { Meter } from "./meter.ts"
import { type Directory, type Listed, type Move, type OverdueCluster, Registry } from "./registry.ts"

export class RegistryObject<Bindings extends Omit<Environment, "CLUSTER">> extends DurableObject<Bindings> {
  protected readonly sql: CountedSql
  protected readonly tables: Tables
  protected readonly sessions: SessionStore
  readonly #registry: Registry
  readonly #account: AccountStore
  readonly #invitations: Invitations

  constructor(ctx: DurableObjectState, env: Bindings) {
    super(ctx, env)
    this.sql = new CountedSql(ctx.storage.sql)
    this.tables = new Tables(this.sql)
    this.sessions = new SessionStore(this.sql)
    this.#registry = new Registry(ctx.storage, this.tables, this.sql)
    this.#account = new AccountStore(this.tables, this.sql, () => planOf(env))
    this.#invitations = new Invitations(this.tables, this.sql)
  }

  async registerCluster(name: string): Promise<void> {
    this.#registry.register(name)
  }

  async unregisterCluster(name: string): Promise<void> {
    this.#registry.unregister(name)
    this.#invitations.forgetCluster(name)
  }

  async invitation(command: InvitationCommand): Promise<InvitationAnswer> {
    return this.ctx.storage.transactionSync(() => this.#invitations.run(command, readClock()))
  }

  async openInvitations(): Promise<readonly Invitation[]> {
    return this.#invitations.open(readClock())
  }

  async registeredClusters(): Promise<readonly string[]> {
    return this.#registry.names()
  }

  async overdueClusters(limit: number): Promise<readonly OverdueCluster[]> {
    const outlook = this.#account.outlook(readClock())
    return this.#registry.overdue(limit, readClock()).map((cluster) => ({ ...cluster, ...outlook }))
  }

  async noteCalled(
    next: Readonly<Record<string, WallTime>>,
    meters: Readonly<Record<string, Meter>> = {},
    listed: readonly string[] = [],
  ): Promise<void> {
    const now = readClock()
    this.#registry.noteCalled(next, listed, now)
    if (!this.#account.note(meters, now)) return
    // The next run of the cron trigger brings every cluster the new level (SPEC A20).
    this.#registry.noteCalled(Object.fromEntries(this.#registry.names().map((name) => [name, now])), [], now)
  }

  /** `next` is when the cron trigger should call the cluster. */
  async noteDigest(cluster: string, digest: ClusterDigest, next: WallTime): Promise<void> {
    this.#registry.noteDigest(cluster, digest, { at: readClock(), next })
  }

  /** `undefined` if the session has ended. `only` hides the other clusters and the account. */
  async clustersPage(
    request: PageRequest,
    session: SessionId | undefined,
    only: string | undefined,
  ): Promise<string | undefined> {
    if (session !== undefined && this.tables.exist() && this.sessions.isEnded(session)) return undefined
    const { quota, shares } = this.#account.shown(readClock()) ?? {}
    const rows = this.#registry
      .rows(only, readClock())
      .map((row) => ({ ...row, share: shares?.get(row.name) }))
    const list = { ...clusterList(rows, request.query.from), quota: only === undefined ? quota : undefined }
    return bodyOf(request, { page: { kind: "clusters", list }, now: readClock(), state: worstWord(list) })
  }

  async describeUsage(): Promise<string> {
    return this.#account.describe(readClock())
  }

  async placeOf(cluster: string): Promise<Listed | undefined> {
    return this.#registry.listed(cluster)
  }

  async directory(): Promise<Directory> {
    return this.#registry.directory()
  }

  async noteAccess(cluster: string, access: Access): Promise<void> {
    this.#registry.noteAccess(cluster, access)
  }

  async assignPlace(cluster: string, wanted: Place): Promise<KnownPlace> {
    return this.#registry.assignPlace(cluster, wanted)
  }

  async beginMove(cluster: string, wanted: Omit<Place, "object">): Promise<Move | undefined> {
    return this.#registry.beginMove(cluster, wanted)
  }

  async endMove(cluster: string, from: string, place: Place): Promise<boolean> {
    return this.#registry.endMove(cluster, from, place)
  }

  async joinSession(session: SessionId, cluster: string): Promise<Admission> {
    return this.sessions.join(session, cluster, readClock())
  }

  async isSignedOut(session: SessionId): Promise<boolean> {
    return this.tables.exist() && this.sessions.isEnded(session)
  }

  /** Returns the clusters in which the session must be ended too. */
  async signOut(session: SessionId): Promise<readonly string[]> {
    this.tables.migrate()
    return this.sessions.end(session, readClock())
  }
}
