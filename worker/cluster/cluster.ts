/**
 * The Durable Object of one cluster: answers the nodes' posts and the operators' requests. `record.ts`
 * decides, `store.ts` stores each decision before it is answered.
 *
 * The clock is read for alerts, deliveries and daily counters only. It never expires a lease (SPEC W3).
 *
 * One more instance, named `registryName`, has no cluster. Its methods are in `registry-object.ts`.
 */
import { assert } from "../../protocol/assert.ts"
import { err } from "../../protocol/result.ts"
import { earliest, type WallTime, wallTime } from "../../protocol/units.ts"
import { encodeReply, type Summary } from "../../protocol/witness/summaries.ts"
import type { AlertAnswer, AlertCommand } from "../alert-service/commands.ts"
import { AlertService } from "../alert-service/service.ts"
import type { AdminCommand } from "../common/admin-commands.ts"
import { waitAtMost } from "../common/background.ts"
import { readClock } from "../common/clock.ts"
import type { Environment } from "../common/environment.ts"
import type { RequestReason } from "../common/errors.ts"
import { nextOf, type PageQuery, readTimeCursor } from "../common/page.ts"
import type { Place } from "../common/place.ts"
import { planOf } from "../common/plan.ts"
import { namesIn } from "../portable/alerts/places.ts"
import { parseConfiguration } from "../portable/arbiter/configuration.ts"
import { withRemovedNodes } from "../portable/arbiter/removed-nodes.ts"
import { type Access, AccessCopy, accessOf, type NodeKey } from "./access.ts"
import { administer } from "./administration.ts"
import { Alarm, alarmLost, lingerMs, overdueMs } from "./alarm.ts"
import { type Shortage, shortageEvents } from "./budget/account.ts"
import type { Budget } from "./budget/budget.ts"
import { Changes } from "./changes.ts"
import { keepingDocument, refuseConfiguration, whyOutdated } from "./configuring.ts"
import { type Authorization, Credentials } from "./credentials.ts"
import type { PageRequest } from "./dashboard/body.ts"
import { DigestCopy } from "./dashboard/digest.ts"
import type { SessionId } from "./dashboard/sessions.ts"
import { timelinePage } from "./dashboard/timeline.ts"
import { type DocumentAnswer, readDocument, type VerifiedDocument } from "./documents.ts"
import type { Handover } from "./handover.ts"
import type { Invitation } from "./invitations.ts"
import { metered } from "./meter.ts"
import { type Detail, describeCluster, describeForPages, readHistory } from "./overview.ts"
import { expire, type Outcome, receive } from "./record.ts"
import type { Visited } from "./registry.ts"
import { RegistryObject } from "./registry-object.ts"
import { ReplyKeys } from "./reply-keys.ts"
import { Rivals } from "./rivals.ts"
import { ClusterStore, type KnownCluster } from "./store.ts"
import { deadManAt, forOtherWork, heardBefore, isDeadMan, withTimes } from "./watch/dead-man.ts"
import { removedNodeEvents } from "./watch/removed-nodes.ts"

/** Name of the instance that lists the clusters. No cluster can have this name. */
export const registryName = ":registry"

export type PostAnswer =
  | { readonly kind: "unknown-cluster"; readonly successor: Place | undefined }
  | { readonly kind: "answered"; readonly answers: readonly DocumentAnswer[] }

export type ConfigureAnswer =
  | { readonly kind: "configured"; readonly witness: string; readonly created: boolean }
  | { readonly kind: "refused"; readonly reason: RequestReason; readonly detail: string }

export interface KeyUse {
  /** Names of the nodes that have not confirmed the next key. */
  readonly nodes: readonly string[]
  /** Whether the receivers' secrets are encrypted with a key derived from the witness key. */
  readonly receivers: boolean
}

/** The answer to an operator's request; `body` is JSON. */
export type ObjectAnswer =
  /** `openIncidents` is for the dashboard's navigation. Counting them reads no row. */
  | { readonly kind: "ok"; readonly body: string; readonly openIncidents?: number }
  | { readonly kind: "refused"; readonly reason: RequestReason; readonly detail: string }

/** The cron trigger calls a cluster without an alarm this often. */
const idleMs = 3_600_000

export class ClusterWitness extends RegistryObject<Environment<ClusterWitness>> {
  readonly #store: ClusterStore
  readonly #alerts: AlertService
  readonly #credentials: Credentials
  readonly #changes: Changes
  readonly #replyKeys: ReplyKeys
  readonly #alarm: Alarm
  readonly #accessCopy: AccessCopy
  readonly #digestCopy: DigestCopy
  readonly #rivals = new Rivals((summaries, posts) => this.#decide(summaries, posts))

  constructor(ctx: DurableObjectState, env: Environment<ClusterWitness>) {
    super(ctx, env)
    const { sql } = this
    const cluster = (): string => this.#store.known?.cluster ?? ""
    const dueAt = (armed?: WallTime): WallTime | undefined => this.#dueAt(armed)
    this.#credentials = new Credentials(sql)
    this.#changes = new Changes(sql)
    this.#store = new ClusterStore({
      storage: ctx.storage,
      sql,
      tables: this.tables,
      restore: env.RESTORE_ID,
      hasQuota: () => planOf(env) === "free",
      incidents: () => this.#alerts.incidents,
      loaded: () => {
        this.#alerts.load(readClock())
        this.#credentials.load()
      },
    })
    this.#alerts = new AlertService(sql, {
      cluster,
      names: () => {
        const { known } = this.#store
        return known && namesIn(known.cluster, known.configuration)
      },
      lists: () => this.#store.known?.record.watch.problems ?? [],
      environment: env,
      events: this.tables,
      commit: (now, work) => this.#store.commitAlerts(now, work),
      changed: () => void this.#alarm.keep(),
      dueAt,
    })
    this.#replyKeys = new ReplyKeys(this.#alerts.tables)
    this.#accessCopy = new AccessCopy(this.#alerts.tables, (access) =>
      env.CLUSTER.getByName(registryName).noteAccess(cluster(), access),
    )
    this.#digestCopy = new DigestCopy(this.#alerts.tables, async (digest) => {
      this.#store.count({ calls: 1, rowsWritten: 2 }, readClock())
      await env.CLUSTER.getByName(registryName).noteDigest(cluster(), digest, await this.#nextVisit())
    })
    this.#alarm = new Alarm(ctx.storage, {
      cluster,
      dueAt,
      count: (cost, now) => this.#store.count(cost, now),
    })
    this.#store.open()
  }

  /** Creates the cluster or replaces its configuration, unless the stored one is newer. Leases are kept. */
  async configure(
    cluster: string,
    text: string,
    by: string | Invitation = "operator",
  ): Promise<ConfigureAnswer> {
    const [name, invitation] = typeof by === "string" ? [by] : [`invitation-${by.id}`, by]
    const parsed = parseConfiguration(text)
    if (parsed.kind === "error") {
      return { kind: "refused", reason: "configuration-malformed", detail: parsed.error.detail }
    }
    const stored = this.#store.known?.configuration
    if (this.#store.isSealed)
      return { kind: "refused", reason: "unavailable", detail: "the cluster has moved" }
    const uninvited = stored && invitation && this.#credentials.refuseInvitation(invitation, readClock())
    if (uninvited !== undefined) return { kind: "refused", reason: uninvited, detail: "" }
    const reason = stored && refuseConfiguration(stored, parsed.value)
    if (reason !== undefined)
      return { kind: "refused", reason, detail: `the stored version is ${stored?.version}` }
    const outdated = whyOutdated(this.#store.deleted, parsed.value)
    if (outdated !== undefined) return { kind: "refused", reason: "configuration-older", detail: outdated }
    const next = keepingDocument(stored, withRemovedNodes(stored, parsed.value))
    const { record } = this.#store.configure(cluster, next)
    // No `await` separates the two writes, so the platform commits both or neither.
    if (invitation !== undefined) this.#credentials.acceptInvitation(invitation, readClock())
    if (invitation !== undefined && stored === undefined) this.#changes.clear()
    this.#changes.noteRegistration(name, parsed.value, readClock())
    this.#accessCopy.forget()
    this.#digestCopy.forget()
    await this.#copyAccess("keep")
    await this.#copyDigest(await this.#alarm.armed())
    return { kind: "configured", witness: record.witness, created: stored === undefined }
  }

  /** For a cluster whose keys the registry does not have yet. */
  async nodeKeys(): Promise<readonly NodeKey[] | undefined> {
    return this.#store.serve(async () => {
      await this.#copyAccess("keepInBackground")
      return this.#access()?.keys
    })
  }

  /**
   * Answers the verified documents of one post. Idempotent: a repeated document gets the same grant again.
   * `replyKey` is the witness key that the sender trusts, during a key rotation.
   */
  async post(documents: readonly VerifiedDocument[], replyKey?: string): Promise<PostAnswer> {
    const { known } = this.#store
    if (known === undefined) return { kind: "unknown-cluster", successor: this.#store.successor }
    const revoked = this.#revokedKeys()
    const read = documents.map((document) =>
      revoked.includes(document.key)
        ? err("unknown-key" as const)
        : readDocument(known.cluster, known.configuration, document),
    )
    const summaries = read.flatMap((result) => (result.kind === "ok" ? [result.value] : []))
    const outcomes = summaries.length === 0 ? [] : await this.#rivals.outcomes(known, summaries)
    const { shedding } = this.#store
    if (replyKey !== undefined)
      this.#replyKeys.note(
        summaries.map(({ node }) => node),
        replyKey,
      )
    await (this.#store.known?.revision === known.revision ? this.#alarm.keepOrRefuse() : this.#alarm.keep())
    await this.#copyAccess("keepInBackground", revoked)
    // A keepalive changes nothing, and no answer waits for the registry.
    if (!shedding && this.#store.known?.revision !== known.revision)
      this.ctx.waitUntil(this.#copyDigest(undefined))
    const refusedNodes = known.configuration.nodes.filter((each) => revoked.includes(each.public_key))
    const refused = refusedNodes.length === 0 ? undefined : refusedNodes.map(({ node }) => node)
    const next = outcomes.values()
    const answers = read.map((result) => {
      if (result.kind === "error") return { kind: "refused" as const, reason: result.error }
      const outcome = next.next().value
      assert(outcome !== undefined, "every document that was read has an outcome")
      return outcome.kind === "refused"
        ? outcome
        : { kind: "reply" as const, payload: encodeReply({ ...outcome.reply, shedding, refused }) }
    })
    return { kind: "answered", answers }
  }

  /** Reports the services that a removed node's document shows as running (SPEC W33). */
  async hearRemovedNode({ key, payload }: VerifiedDocument): Promise<boolean | undefined> {
    return this.#store.serve(async ({ configuration }) => {
      if (!this.#access()?.removed?.some(({ public_key }) => public_key === key)) return true
      const now = readClock()
      const events = removedNodeEvents(configuration, payload, this.#alerts.incidents.all, now)
      if (events.length > 0) this.#store.commitAlerts(now, () => events)
      await this.#alarm.keep()
      return true
    })
  }

  /**
   * The cluster as JSON for operators. Here and below, `undefined` if there is no such cluster, or if the
   * dashboard's `session` has ended.
   */
  async describe(detail: Detail = "all", session?: SessionId): Promise<string | undefined> {
    return this.#serve(session, (known) => this.#describe(known, detail))
  }

  async timelinePage(request: PageRequest, session?: SessionId): Promise<string | undefined> {
    const described = await this.describe("timeline", session)
    return described && timelinePage(JSON.parse(described), request, readClock())
  }

  /**
   * `authorize` and `describe` in one request, because a scraper calls all day. The operator passes no
   * credential. Nothing is described while the cluster sheds load (SPEC A20).
   */
  async scrape(credential?: string): Promise<{ granted?: Authorization; described?: string } | undefined> {
    return this.#store.serve(async (known) => {
      const granted = credential === undefined ? undefined : await this.#authorize(credential)
      const isServed = !this.#store.shedding && (granted === undefined || granted.kind === "granted")
      const described = isServed && { described: await this.#describe(known, "live") }
      return { ...(granted && { granted }), ...described }
    })
  }

  /** The nodes and secrets that still depend on a witness key other than `next`. */
  async keyUse(next: string): Promise<KeyUse | undefined> {
    return this.#store.serve(async (known) => {
      const needing = known.configuration.nodes.filter(({ node }) => !this.#replyKeys.knows(node, next))
      return {
        nodes: needing.map(({ node, name }) => name ?? String(node)),
        receivers: await this.#alerts.needsWitnessKey(),
      }
    })
  }

  /** The newest events as JSON. */
  async describeEvents({ after, limit }: PageQuery): Promise<string | undefined> {
    return this.#store.serve(async () => {
      const page = this.tables.newestEvents(limit, readTimeCursor(after))
      const next = nextOf(page, limit, ({ cursor }) => cursor)
      const events = page.map(({ json }) => json).join(",")
      return `{"events":[${events}]${next === undefined ? "" : `,"next":${JSON.stringify(next)}`}}`
    })
  }

  /** Runs an operator's command about alerts. `by` is recorded in the audit log. */
  async alerts(command: AlertCommand, by: string, session?: SessionId): Promise<ObjectAnswer | undefined> {
    return this.#serve(session, async () => {
      const answer = await this.#alerts.run(command)
      if (answer.kind === "ok") this.#changes.note(by, command, readClock())
      await this.#alarm.keep()
      if (command.kind === "resolve") await this.#copyDigest(await this.#alarm.armed())
      return asText(answer, this.#alerts)
    })
  }

  /** Runs an administrator's command. */
  async administer(
    command: AdminCommand,
    by: string,
    session?: SessionId,
  ): Promise<ObjectAnswer | undefined> {
    return this.#serve(session, async ({ configuration }) => {
      const revokeKey = (key: string): void => {
        const keys = JSON.stringify([...new Set([...this.#revokedKeys(), key])])
        this.#alerts.tables.storeSetting("revoked_keys", keys)
      }
      const commit = this.#store.commitAlerts.bind(this.#store)
      const credentials = this.#credentials
      const changes = this.#changes
      const answer = await administer(command, { credentials, changes, configuration, revokeKey, commit })
      if (answer.kind === "ok") changes.note(by, command, readClock())
      await this.#alarm.keep()
      await this.#copyAccess("keep")
      return asText(answer, this.#alerts)
    })
  }

  /** The scope of one of the cluster's own credentials. */
  async authorize(credential: string): Promise<Authorization | undefined> {
    return this.#store.serve(() => this.#authorize(credential))
  }

  /** Makes an invitation that was issued for this cluster one of its credentials. */
  async admit(invitation: Invitation): Promise<RequestReason | "accepted" | undefined> {
    if (this.#store.known === undefined) return undefined
    const refused = this.#credentials.refuseInvitation(invitation, readClock())
    if (refused === undefined) this.#credentials.acceptInvitation(invitation, readClock())
    await this.#copyAccess("keep")
    return refused ?? "accepted"
  }

  /** Deletes the cluster with its alerts and credentials. Its lease epochs and its version are kept. */
  async remove(): Promise<boolean> {
    const { known } = this.#store
    if (known === undefined) return false
    this.#store.remove(known, () => this.#alerts.tables.clear())
    this.#accessCopy.forget()
    await this.ctx.storage.deleteAlarm()
    return true
  }

  /** Refuses a session of the dashboard from now on. */
  async endSession(session: SessionId): Promise<boolean | undefined> {
    return this.#store.serve(async () => {
      this.sessions.end(session, readClock())
      return true
    })
  }

  /** Retires this object because its cluster is moving to another one (SPEC W18). */
  async seal(): Promise<Handover | undefined> {
    const handover = this.#store.seal()
    await this.ctx.storage.deleteAlarm()
    return handover
  }

  /** Takes over the final state of the cluster's old object. */
  async adopt(handover: Handover): Promise<boolean> {
    this.#store.adopt(handover)
    await this.#alarm.keep()
    return this.#store.known !== undefined
  }

  /** Deletes a sealed object's remaining data. The new object must already have adopted it. */
  async forget(successor: Place): Promise<void> {
    this.#store.forget(successor)
  }

  /**
   * Called by the cron trigger. Sets the alarm again if the platform has lost it, and reports the loss.
   * Warns of the account's `shortage`, and takes its `budget`.
   */
  async visit(shortage?: Shortage, budget?: Budget): Promise<Visited> {
    const now = readClock()
    this.#store.count({ calls: 1 }, now)
    this.#store.noteBudget(budget, now)
    const warnings = this.#store.known === undefined ? [] : shortageEvents(shortage, now)
    if (warnings.length > 0) this.#store.commitAlerts(now, () => warnings)
    if (this.#store.known !== undefined && (await this.#alarm.isLost()))
      this.#store.commitAlerts(now, () => [alarmLost(now)])
    await this.#alarm.keep()
    await this.#copyAccess("keep")
    const isListed = await this.#copyDigest(await this.#alarm.armed())
    return { next: await this.#nextVisit(), meter: this.#store.known?.record.meter, isListed }
  }

  /** Checks for silent sites, advances the alerts and sends notifications. Idempotent. */
  override async alarm(invocation?: AlarmInvocationInfo): Promise<void> {
    const rangAt = wallTime(invocation?.scheduledTime ?? 0)
    // A late alarm suggests a platform outage, during which the sites' posts may have failed.
    const isInTime = readClock() - rangAt < overdueMs
    await this.#alarm.run(async () => {
      if (this.#store.known === undefined) return
      this.#store.requireLoaded()
      await this.#alerts.work(() => this.#expire(isInTime && isDeadMan(rangAt) ? rangAt : undefined))
    })
    await waitAtMost(lingerMs, this.#copyDigest(await this.#alarm.armed()))
    this.#store.storeUsage(readClock())
  }

  #serve<Answer>(
    session: SessionId | undefined,
    work: (known: KnownCluster) => Promise<Answer>,
  ): Promise<Answer | undefined> {
    return this.#store.serve(async (known) => {
      if (session === undefined) return work(known)
      const join = async () =>
        await this.env.CLUSTER.getByName(registryName).joinSession(session, known.cluster)
      const isAdmitted = await this.sessions.admits(session, join, readClock())
      // The cluster may have changed while the registry was asked.
      const current = this.#store.known
      return isAdmitted && current !== undefined ? work(current) : undefined
    })
  }

  #decide(summaries: readonly Summary[], posts: number): readonly Outcome[] {
    const now = readClock()
    const version = this.#store.known?.configuration.version
    const receipt = this.#store.commit(now, ({ configuration, record }) => {
      const meter = metered(record.meter, now, { posts })
      return receive(configuration, { ...record, meter }, summaries, now)
    })
    const { configuration: next } = receipt
    if (next !== undefined && next.version !== version) this.#changes.notePosted(summaries, next, now)
    return receipt.outcomes
  }

  /**
   * Does the work that is due outside the alert service. `deadMan` is the time of the alarm that fires
   * because no site has posted.
   */
  #expire(deadMan: WallTime | undefined): void {
    if (this.#store.known === undefined) return
    const now = readClock()
    this.#store.commit(now, ({ configuration, record }) => {
      const watch = deadMan === undefined ? record.watch : heardBefore(record.watch, deadMan, configuration)
      return expire(configuration, { ...record, watch }, now)
    })
    const expiry = this.#credentials.nextAt()
    if (expiry !== undefined && expiry <= now)
      this.#store.commitAlerts(now, () => this.#credentials.reportExpiry(now))
  }

  /** When the alarm next has work to do. `armed` is its current setting. */
  #dueAt(armed?: WallTime): WallTime | undefined {
    if (this.#store.known === undefined) return undefined
    const { record, configuration } = this.#store.known
    const silence = deadManAt(record.watch, configuration, armed, readClock())
    // While a site is heard, its posts store the backlog.
    const backlog = silence === undefined ? record.backlog?.dueAt : undefined
    const other = [this.#credentials.nextAt(), this.#alerts.nextAt(), backlog].flatMap((at) =>
      at === undefined ? [] : [forOtherWork(at)],
    )
    return earliest(silence, ...other)
  }

  #access(revoked = this.#revokedKeys()): Access | undefined {
    const { known } = this.#store
    return known && accessOf(known.configuration, revoked, this.#credentials.hashes(readClock()))
  }

  async #copyAccess(how: "keep" | "keepInBackground", revoked?: readonly string[]): Promise<void> {
    const access = this.#store.known && this.#store.isLoaded ? this.#access(revoked) : undefined
    if (access !== undefined) await this.#accessCopy[how](access, readClock())
  }

  async #authorize(credential: string): Promise<Authorization> {
    await this.#copyAccess("keepInBackground")
    return this.#credentials.authorize(credential, readClock())
  }

  async #nextVisit(): Promise<WallTime> {
    return wallTime(((await this.#alarm.armed()) ?? readClock() + idleMs) + overdueMs)
  }

  /** `armed` tells which keepalives are missing. Right after a post, it tells nothing. */
  async #copyDigest(armed: WallTime | undefined): Promise<boolean> {
    const known = this.#store.isLoaded ? this.#store.known : undefined
    return known !== undefined && (await this.#digestCopy.keep(this.#present(known, armed), readClock()))
  }

  async #describe(known: KnownCluster, detail: Detail): Promise<string> {
    const present = this.#present(known, await this.#alarm.armed())
    const all = { ...present, ...readHistory(detail, this.tables, this.#alerts.tables) }
    const { silences } = this.#alerts.incidents
    const now = readClock()
    return JSON.stringify(detail === "all" ? describeCluster(all, now) : describeForPages(all, silences, now))
  }

  #present(known: KnownCluster, armed: WallTime | undefined) {
    const record = { ...known.record, watch: withTimes(known.record.watch, armed, known.configuration) }
    return { ...known, record, armed, incidents: this.#alerts.incidents.all }
  }

  #revokedKeys(): readonly string[] {
    return JSON.parse(this.#alerts.tables.setting("revoked_keys") ?? "[]")
  }
}

function asText(answer: AlertAnswer, { incidents }: AlertService): ObjectAnswer {
  const openIncidents = incidents.all.filter(({ phase }) => phase === "open").length
  return answer.kind === "ok" ? { kind: "ok", body: JSON.stringify(answer.body), openIncidents } : answer
}
