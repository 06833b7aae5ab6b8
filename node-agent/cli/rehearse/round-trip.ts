/**
 * Carries out one trip of a rehearsal with the operator's own moves. It never stops a service, and never
 * prefers the target (SPEC O6), so a command that is killed leaves the services running where they are.
 */

import { setTimeout as sleep } from "node:timers/promises"
import type { ClusterConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { siteId } from "../../../protocol/units.ts"
import type { ServicePlacement } from "../../control/api/rehearsal.ts"
import type { CommandResult } from "../../core/step/effects.ts"
import type { OperatorCommand } from "../../core/step/events.ts"
import { isOfMinorResource } from "../../core/step/obstacle.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { expectedFailure } from "../../host/output.ts"
import type { Survey, Trip } from "../../status/preview/rehearsal.ts"
import { ticketObstacles } from "../../status/preview/ticket-move.ts"
import type { StatusAnswer } from "../../status/report/answer.ts"
import { duration } from "../../status/verdict/words.ts"
import { askCore, fetchStatus, Refusal } from "../agent-client.ts"
import { findNode } from "../operator/commands.ts"
import { mirrorAsker } from "../operator/mirror/ask.ts"
import { operatorName } from "../operator/name.ts"
import { checkTargetSite } from "../operator/target-site.ts"
import { Client, type ClientOptions } from "./client/client.ts"
import { MirrorMarks, type ReadMark } from "./mirror-mark.ts"
import { holdsTicket, type Observation, Observer, type Switchover } from "./observer.ts"
import { describe, isHeldBack, isLeaving } from "./placement.ts"
import { faultsOf } from "./refusals.ts"
import { failedTargets, tellTarget, type Visit } from "./results.ts"

export interface TripOptions {
  readonly runtimeDirectory: string
  /** Time in ms for which the services stay at the target. */
  readonly hold: number
  /** Ends the way out. The way back is always completed. */
  readonly signal: AbortSignal
  readonly switched: (switchover: Switchover) => void
  readonly marked: (mark: ReadMark) => void
  readonly ask: ClientOptions["ask"]
  readonly failed: (problem: string) => void
}

/** In ms. Added to the timeouts of the resources, for the ring, the ticket and replicas that catch up. */
const allowance = 60_000
/** In ms. Time before a refused move is tried again. */
const retryInterval = 1_000
/** In ms. A unit may count as started long before it listens. A longer `hold` extends this time. */
const patienceMin = 30_000

export class RoundTrip {
  readonly #trip: Trip
  readonly #options: TripOptions
  readonly #survey: Survey<StatusAnswer>
  readonly #services: readonly ServiceConfig[]
  readonly #observer: Observer
  readonly #marks: MirrorMarks
  readonly #clients: readonly Client[]
  readonly #away: { readonly site: string; readonly ticket: string } | undefined
  readonly #timeout: number
  /** The services as they were before the trip. */
  #before: readonly ServicePlacement[] = []
  /** The epoch at which the move to the target was ordered. Until the next assignment, it is pending. */
  #pendingAt: string | undefined
  /** What differs from the plan, if the trip does not begin. */
  #left: readonly string[] = []
  #hasFailed = false
  #hasArrived = false
  /** The other site has accepted the order to return the ticket. */
  #isRecalled = false
  /** A service has failed at the other site, which may therefore pass the ticket on. */
  #hasFailedThere = false
  /** The node on which each service started first during the trip. */
  readonly #visited = new Map<string, string>()
  /** The services at the target, once they have served clients until the end of the hold. */
  #served: readonly ServicePlacement[] = []

  constructor(survey: Survey<StatusAnswer>, trip: Trip, options: TripOptions) {
    const names = [trip.service, ...trip.moves_along]
    this.#trip = trip
    this.#options = options
    this.#survey = survey
    this.#services = names.flatMap((name) => survey.config.services.filter((each) => each.name === name))
    this.#marks = new MirrorMarks(this.#services, mirrorAsker(options.runtimeDirectory))
    const patience = Math.max(patienceMin, options.hold)
    this.#clients = this.#services.map(
      (service) => new Client({ ...options, config: survey.config, service, patience }),
    )
    this.#observer = new Observer(options.runtimeDirectory, names, (switchover) => {
      if (!this.#visited.has(switchover.service)) this.#visited.set(switchover.service, switchover.to)
      for (const client of this.#clients) client.switched(switchover)
    })
    this.#away = trip.kind === "site" ? { site: trip.to, ticket: this.#services[0]?.ticket ?? "" } : undefined
    this.#timeout = timeoutOf(survey.config, this.#services)
  }

  /** Returns what could not be restored, one sentence each. */
  run(): Promise<readonly string[]> {
    return this.#travel().finally(() => this.#endClients())
  }

  async #travel(): Promise<readonly string[]> {
    try {
      await waitingFor("the services to switch over", () => this.#goOut())
    } catch (cause) {
      this.#fail(expectedFailure(cause).message)
    }
    if (this.#before.length === 0) return this.#left
    if (this.#options.signal.aborted) void this.#endClients()
    const { site } = this.#survey.own.status.node
    // The way back does not wait for the target's answer.
    const told = this.#tellResults()
    await this.#watchGaps(this.#away === undefined ? this.#trip.from : site)
    const left = await waitingFor("the services to return", () => this.#comeBack())
    await told
    if (left.length === 0 && this.#served.length > 0)
      await this.#readMarks(this.#before).catch((cause) => this.#fail(expectedFailure(cause).message))
    if (left.length === 0)
      await waitingFor("the cluster to be healthy again", () => this.#awaitHealth()).catch((cause) =>
        this.#fail(reasonOf(cause)),
      )
    return left
  }

  async #readMarks(placed: readonly ServicePlacement[]): Promise<void> {
    for (const mark of await this.#marks.read(placed)) this.#options.marked(mark)
  }

  /** Never rejects. */
  async #tellResults(): Promise<void> {
    const { runtimeDirectory, failed } = this.#options
    const passed = this.#served.flatMap(({ name: service, owner: node = "" }): Visit[] =>
      failedTargets(this.#survey, service).includes(node) ? [{ service, node }] : [],
    )
    const notPassed = this.#services.flatMap(({ name: service }, index): Visit[] => {
      const node = this.#visited.get(service)
      const reason = this.#clients[index]?.problem
      return node && reason && node !== this.#surveyed(service)?.owner ? [{ service, node, reason }] : []
    })
    for (const visit of [...passed, ...notPassed]) {
      const problem = await tellTarget(runtimeDirectory, visit).catch(reasonOf)
      if (problem !== undefined) failed(problem)
    }
  }

  /** A move to where a rehearsal has failed has to be forced (SPEC PT12). */
  get #hasFailedBefore(): boolean {
    const { config } = this.#survey
    const targets = config.nodes.filter((node) => node[this.#away ? "site" : "name"] === this.#trip.to)
    // Other services may move along, even stopped ones.
    return config.services.some((service) =>
      targets.some(({ name }) => failedTargets(this.#survey, service.name).includes(name)),
    )
  }

  async #observe(away?: Parameters<Observer["observe"]>[0]): Promise<Observation> {
    const seen = await this.#observer.observe(away)
    for (const client of this.#clients) client.see([...seen.here, ...seen.there])
    return seen
  }

  /** `destination` is a site if the ticket moves, and otherwise a node. */
  async #watchGaps(destination: string): Promise<void> {
    const key = this.#away === undefined ? "name" : "site"
    await Promise.all(this.#clients.map((client) => client.watch((node) => node[key] === destination)))
  }

  async #endClients(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.end()))
  }

  get #clientProblem(): string | undefined {
    return this.#clients.find(({ problem }) => problem !== undefined)?.problem
  }

  get #isChecking(): boolean {
    return this.#clients.some(({ isChecking }) => isChecking)
  }

  /** Only the first problem is reported, because later ones follow from it. */
  #fail(problem: string): void {
    void this.#endClients()
    if (!this.#hasFailed) this.#options.failed(problem)
    this.#hasFailed = true
  }

  async #goOut(): Promise<void> {
    const { signal, hold } = this.#options
    await this.#marks.write((await this.#observe()).here)
    await Promise.all(this.#clients.map((client) => client.begin()))
    await this.#watchGaps(this.#trip.to)
    const { here } = await this.#observe()
    const moved = here.find(({ name, owner, is_up }) => !is_up || owner !== this.#surveyed(name)?.owner)
    if (moved !== undefined) {
      this.#left = [`${describe(moved)}; the rehearsal did not cause that`]
      return this.#fail(`${moved.name} has moved or stopped since the plan was made`)
    }
    const taken = here.find((each) => this.#isTakenOver(each))
    if (taken !== undefined) return this.#fail(commandFor(taken))
    if (signal.aborted) return
    this.#before = here
    const refusal = await this.#depart()
    if (refusal !== undefined) return this.#fail(refusal.message)
    let deadline = performance.now() + this.#timeout
    let arrival: { readonly at: number; readonly epochs: string } | undefined
    let isHoldOver = hold === 0
    while (!signal.aborted) {
      const seen = await this.#observe(this.#away)
      this.#noteFailuresThere(seen)
      const problem = this.#clientProblem ?? this.#problemIn(seen)
      if (problem !== undefined) return this.#fail(problem)
      const services = this.#away === undefined ? seen.here : seen.there
      // The other site does not answer while another command is asking it.
      if (services.length === 0 && performance.now() < deadline) continue
      const hasArrived = services.length > 0 && services.every((each) => this.#isAtTarget(each))
      const epochs = services.map(({ epoch }) => epoch).join()
      if (arrival !== undefined && (!hasArrived || epochs !== arrival.epochs))
        return this.#fail(`${this.#trip.service} was not seen to keep running on ${this.#trip.to}`)
      if (hasArrived) {
        this.#hasArrived = true
        arrival ??= { at: performance.now(), epochs }
        deadline = performance.now() + allowance
      }
      if (arrival !== undefined && performance.now() >= arrival.at + hold && !this.#isChecking) {
        if (isHoldOver) {
          await this.#readMarks(services)
          await this.#marks.write(services)
          this.#served = services
          return
        }
        isHoldOver = true
        for (const client of this.#clients) client.check()
      }
      if (arrival === undefined && performance.now() > deadline) {
        const states = services.map((each) => `; ${describe(each)}`).join("")
        return this.#fail(`the switchover did not finish within ${duration(this.#timeout)}${states}`)
      }
    }
  }

  /** Orders the move, and returns the refusal if there is one. */
  async #depart(): Promise<Refusal | undefined> {
    const [service] = this.#services
    if (service === undefined) return undefined
    const { to } = this.#trip
    if (this.#away !== undefined) {
      const command = { kind: "ticket-move", ticket: service.ticket, to: siteId(to) } as const
      // The plan may be minutes old.
      await checkTargetSite(this.#options.runtimeDirectory, command)
      return this.#order({ ...command, ...(this.#hasFailedBefore && { force: true }) })
    }
    this.#pendingAt = this.#before.find(({ name }) => name === service.name)?.epoch
    const refusal = await this.#move(service, to, "once")
    if (refusal !== undefined && refusal.reason !== "timeout") this.#pendingAt = undefined
    return refusal
  }

  #isAtTarget({ is_up, owner }: ServicePlacement): boolean {
    return is_up && (this.#away !== undefined || owner === this.#trip.to)
  }

  #problemIn({ here, there }: Observation): string | undefined {
    for (const service of [...here, ...there]) {
      const problem = this.#failureOf(service) ?? lackOf(service)
      if (problem !== undefined) return problem
      if (service.down || service.state === "blocked" || service.state === "failed") return describe(service)
    }
    const held = there.find(isHeldBack)
    if (held !== undefined) return commandFor(held)
    for (const service of here) {
      const { name, is_up, owner, epoch } = service
      if (this.#isTakenOver(service)) return commandFor(service)
      const isNew = epoch !== this.#before.find((each) => each.name === name)?.epoch
      if (is_up && isNew && owner !== this.#trip.to)
        return `${name} started on ${owner}, not on ${this.#trip.to}`
    }
    return undefined
  }

  #failureOf({ name, failures }: ServicePlacement): string | undefined {
    const { own, others } = this.#survey
    const known = [own, ...others].flatMap(
      ({ status }) => status.services.find((each) => each.name === name)?.failures ?? [],
    )
    const failure = failures.find(
      ({ node, count }) => !known.some((k) => k.node === node && k.count >= count),
    )
    return (
      failure &&
      `${name} failed on ${failure.node}. Find the cause with \`quorumbeat history --service ${name}\`, ` +
        `then run \`quorumbeat service cleanup ${name}\` on ${failure.node}`
    )
  }

  /** A move would override the operator's stop, maintenance or new preference. */
  #isTakenOver({ name, reason_code, preferred }: ServicePlacement): boolean {
    const isNewPreference = preferred !== undefined && preferred !== this.#surveyed(name)?.preferred
    return isNewPreference || reason_code === "stopped-by-operator" || reason_code === "maintenance"
  }

  #surveyed(name: string) {
    return this.#survey.own.status.services.find((each) => each.name === name)
  }

  /** Repeats the moves that are missing until everything is as it was. */
  async #comeBack(): Promise<readonly string[]> {
    const deadline = performance.now() + 2 * this.#timeout
    let [left, retryAt]: [readonly string[], number] = [[], 0]
    while (performance.now() < deadline) {
      try {
        const seen = await this.#observe(this.#away)
        const open = seen.here.filter((each) => !this.#isRestored(each))
        left = open.map((each) => this.#leftOf(each, seen))
        for (const failure of seen.here.flatMap((each) => this.#failureOf(each) ?? [])) this.#fail(failure)
        const isHeld = this.#away === undefined || holdsTicket(seen.status, this.#away.ticket)
        const givenUp = open.filter((each) => this.#isTakenOver(each) || this.#isHomeless(each))
        // Within a site, the other services only follow the first.
        const isLeaderGivenUp =
          this.#away === undefined && givenUp.some(({ name }) => name === this.#trip.service)
        if (isHeld && (givenUp.length === open.length || isLeaderGivenUp)) return left
        this.#noteFailuresThere(seen)
        const third = isHeld ? undefined : this.#movedOnTo(seen)
        if (third !== undefined) {
          this.#fail(`an operator has moved ticket ${this.#away?.ticket} to site ${third}`)
          return left
        }
        const kept = isHeld ? undefined : this.#keptAway(seen)
        if (kept !== undefined) {
          this.#fail(commandFor(kept))
          return left
        }
        if (performance.now() < retryAt) continue
        const hasOrdered = isHeld ? await this.#moveHome(open) : await this.#recallTicket(seen)
        if (hasOrdered) retryAt = performance.now() + retryInterval
      } catch (cause) {
        left = [`the placement is unknown: ${expectedFailure(cause).message}`]
        await sleep(retryInterval)
      }
    }
    return left
  }

  /**
   * The ticket stays at the other site if its return would undo an operator's stop there, or if maintenance
   * would keep a service from starting here.
   */
  #keptAway({ here, there }: Observation): ServicePlacement | undefined {
    if (this.#isRecalled) return undefined
    const maintained = here.find(({ reason_code }) => reason_code === "maintenance")
    return maintained ?? (this.#hasArrived ? there.find(isHeldBack) : undefined)
  }

  #noteFailuresThere({ there }: Observation): void {
    this.#hasFailedThere ||= there.some((each) => each.down || this.#failureOf(each) !== undefined)
  }

  /** The third site that holds the ticket, unless a failure of the target explains that. */
  #movedOnTo({ status }: Observation): string | undefined {
    const { holder, holder_heard } =
      status.rights.mandates.find(({ ticket }) => ticket === this.#away?.ticket) ?? {}
    const isTargetWell =
      !this.#hasFailedThere &&
      status.sites.some(({ name, state }) => name === this.#trip.to && state === "alive")
    const isThird = holder_heard === true && holder !== this.#trip.to && holder !== status.node.site
    return isThird && isTargetWell ? holder : undefined
  }

  #isRestored({ name, is_up, owner, epoch, reason_code, preferred }: ServicePlacement): boolean {
    const before = this.#surveyed(name)
    const isPending = name === this.#trip.service && epoch === this.#pendingAt
    const isHome = is_up && reason_code === undefined && owner === before?.owner
    return isHome && preferred === before?.preferred && !isPending
  }

  /** It failed on its original node and runs elsewhere. Another attempt would be another outage. */
  #isHomeless(service: ServicePlacement): boolean {
    const { owner, preferred } = this.#surveyed(service.name) ?? {}
    const failures = service.failures.filter(({ node }) => node === owner)
    const hasFailed = this.#failureOf({ ...service, failures }) !== undefined
    // A failed start ends a preference for that node (SPEC S13).
    const isPreferenceSettled = service.preferred === preferred || preferred === owner
    return hasFailed && service.is_up && service.owner !== owner && isPreferenceSettled
  }

  /** Returns whether it ordered a move. A switchover that is in progress is left to finish. */
  async #moveHome(open: readonly ServicePlacement[]): Promise<boolean> {
    let hasOrdered = false
    for (const service of this.#away === undefined ? this.#services.slice(0, 1) : this.#services) {
      const now = open.find(({ name }) => name === service.name)
      const { owner: home, preferred } = this.#surveyed(service.name) ?? {}
      if (now === undefined || home === undefined || this.#isTakenOver(now) || this.#isHomeless(now)) continue
      const isAtRest = now.is_up ? now.reason_code === undefined : now.down || now.reason_code === "manual"
      if (!isAtRest) continue
      const isPending = service.name === this.#trip.service && now.epoch === this.#pendingAt
      const isPlaced = (now.owner === home && !isPending) || this.#isHomeless({ ...now, preferred })
      const refusal =
        preferred !== undefined && (preferred === home || isPlaced)
          ? await this.#move(service, preferred, "permanently")
          : await this.#move(service, home, "once")
      if (refusal === undefined && isPending) this.#pendingAt = undefined
      hasOrdered = true
    }
    return hasOrdered
  }

  /** Asks the other site for the ticket once it has it, nothing is starting there, and this site is able. */
  async #recallTicket({ status, here, there }: Observation): Promise<boolean> {
    const { holder, holder_heard } =
      status.rights.mandates.find(({ ticket }) => ticket === this.#away?.ticket) ?? {}
    if (this.#away === undefined || holder === undefined || holder === status.node.site) return false
    if (there.some(({ state }) => state === "starting") && !this.#hasFailed) return false
    // The order would replace a move that an operator has just given there.
    if (holder === this.#trip.to && (there.length === 0 || there.some(isLeaving))) return false
    // Whether a third site keeps the ticket is decided once its own heartbeats say that it holds it.
    if (holder !== this.#trip.to && holder_heard !== true) return false
    const { services: all } = this.#survey.config
    const services = all.filter((each) => each.ticket !== this.#away?.ticket || this.#services.includes(each))
    const config = { ...this.#survey.config, services }
    if (ticketObstacles(status, config, this.#away.ticket).length > 0) return false
    // Without this, a service could start on the first of its nodes, and would have to move once more.
    for (const service of this.#services) {
      const now = here.find(({ name }) => name === service.name)
      const { owner: home, preferred } = this.#surveyed(service.name) ?? {}
      if (now !== undefined && home !== undefined && preferred !== home && !this.#isTakenOver(now))
        await this.#move(service, home, "once")
    }
    const question = { kind: "ticket-return", ticket: this.#away.ticket, by: operatorName() } as const
    const answer = await this.#observer.ask<CommandResult>(status, holder, question)
    this.#isRecalled ||= answer?.kind === "ok" && answer.value.kind !== "refused"
    return true
  }

  #leftOf(service: ServicePlacement, { status }: Observation): string {
    const { name } = service
    const { owner, preferred, ticket = "" } = this.#surveyed(name) ?? {}
    if (!holdsTicket(status, ticket))
      return `${name} is not back. To restore that: quorumbeat ticket move ${ticket} ${status.node.site}`
    const preference = preferred === undefined ? "" : ` and preferred ${preferred}`
    const move = preferred === undefined ? `${owner} --once` : preferred
    return `${describe(service)}; it ran on ${owner}${preference}. To restore that: quorumbeat service move ${name} ${move}`
  }

  /** The next trip needs a healthy cluster. For example, an old primary has to catch up first. */
  async #awaitHealth(): Promise<void> {
    while (this.#isChecking && this.#clientProblem === undefined && !this.#options.signal.aborted)
      await this.#observe()
    if (this.#clientProblem !== undefined) this.#fail(this.#clientProblem)
    const deadline = performance.now() + this.#timeout
    while (!this.#hasFailed && !this.#options.signal.aborted) {
      const [fault] = faultsOf(await fetchStatus(this.#options.runtimeDirectory, "often"))
      if (fault === undefined) return
      if (performance.now() > deadline) this.#fail(`the cluster did not become healthy again: ${fault}`)
      await sleep(retryInterval / 4)
    }
  }

  #move({ name }: ServiceConfig, node: string, how: "once" | "permanently"): Promise<Refusal | undefined> {
    const to = findNode(this.#survey.own.status, node)
    // The way back must stay open even if clients cannot reach the service there.
    const force = node !== this.#trip.to || this.#hasFailedBefore
    return this.#order({
      kind: "service-move",
      service: name,
      to,
      force,
      ...(how === "once" && { once: true }),
    })
  }

  async #order(command: OperatorCommand): Promise<Refusal | undefined> {
    // While the ticket is away, a move only chooses the node to which the service returns.
    const { id } = this.#survey.own.status.node
    const result = await askCore(this.#options.runtimeDirectory, command, `${operatorName()} (rehearsal)`, id)
    return result.kind === "refused" ? new Refusal(result) : undefined
  }
}

function commandFor({ name }: ServicePlacement): string {
  return `an operator has given a command for ${name}`
}

function timeoutOf({ timings }: ClusterConfig, services: readonly ServiceConfig[]): number {
  const resources = services.flatMap((service) => service.resources)
  return resources.reduce(
    (sum, each) => sum + each.stopTimeout + each.startTimeout,
    allowance + timings.wanSilent,
  )
}

function lackOf({ name, owner, impairment }: ServicePlacement): string | undefined {
  if (impairment === undefined || !isOfMinorResource(impairment)) return undefined
  return `${name} runs on ${owner} without ${impairment.detail}`
}
