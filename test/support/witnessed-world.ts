/**
 * A simulated cluster that pages: its agents report their problems, its posts reach the real alert router, and
 * an oracle compares what the receiver gets with the nodes' verdicts (SPEC A23).
 */

import { createRandom, draw } from "../../node-agent/core/step/random.ts"
import type { Host } from "../../node-agent/simulation/machine.ts"
import type { StatusAnswer } from "../../node-agent/status/report/answer.ts"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { type WallTime, wallTime } from "../../protocol/units.ts"
import { newRecord } from "../../worker/cluster/record.ts"
import { type Incident, isMomentary } from "../../worker/portable/alerts/incident.ts"
import type { Notification } from "../../worker/portable/alerts/notification.ts"
import { type AgentSetting, PagingAgent } from "../simulation/paging/agent.ts"
import { describePage, SimulatedReceiver } from "../simulation/paging/receiver.ts"
import { PagingWitness } from "../simulation/paging/witness.ts"
import { PagesOracle } from "../simulation/world/oracle/pages.ts"
import { SendersOracle } from "../simulation/world/oracle/senders.ts"
import { answerAt } from "../simulation/world/status.ts"
import { World, type WorldOptions } from "../simulation/world/world.ts"

export interface WitnessedOptions extends WorldOptions {
  /** Whether the nodes have alert rules of their own; false by default. */
  readonly pagesDirectly?: boolean
  /** False: the agents report events only, as before 0.5.0. */
  readonly hasReports?: boolean
  /** False: no node tells another one or the witness what it has paged. */
  readonly sharesPages?: boolean
  /** Adds the oracle of A31 and A32. It takes a problem that returns before its resolution for a duplicate. */
  readonly judgesSenders?: boolean
}

const groupWaitMs = 10_000
/** In seconds. A verdict needs a forecast, which costs more than the rest of a simulated second. */
const judgedEvery = 3
/** In seconds. A site for which another one sends the keepalives posts only every five minutes. */
const reportedWithin = 420
/** In seconds. Longer than a flapping incident must stay away. */
const clearedWithin = 2_400

export class WitnessedWorld {
  readonly world: World
  readonly receiver: SimulatedReceiver
  readonly witness: PagingWitness
  readonly oracle: PagesOracle
  /** The share of the nodes' new events that reach no router. */
  eventLoss = 0
  /** By node: faults that its control process adds to the status. */
  readonly hostFaults = new Map<number, Partial<StatusAnswer>>()
  readonly #agents = new Map<Host, PagingAgent>()
  readonly #senders: SendersOracle | undefined
  readonly #setting: AgentSetting
  /** The wall time at the world's beginning, plus the time that passed for the alerts only. */
  #ahead: number
  #seconds = 0

  constructor(
    config: ClusterConfig,
    { pagesDirectly, hasReports = true, sharesPages = true, ...options }: WitnessedOptions,
  ) {
    const world = new World(config, options)
    const { witness, uplink, hosts } = world
    const random = createRandom(Math.imul(options.seed ?? 1, 0x2c1b3c6d))
    this.world = world
    this.#ahead = [...hosts.values()][0]?.wallStart ?? 0
    this.receiver = new SimulatedReceiver(random, (line) => options.trace?.(`${world.now} paging: ${line}`))
    this.witness = new PagingWitness(config, newRecord(witness.state.witness, this.now), this.receiver)
    this.oracle = new PagesOracle(world, this.receiver, (id) => ({
      ...answerAt(world, id),
      ...this.hostFaults.get(id),
    }))
    if (options.judgesSenders)
      this.#senders = new SendersOracle(world, this.receiver, (from, to) => this.#canAsk(from, to))
    const suspects = new Set<string>()
    const lost = new Map<string, boolean>()
    const isLost: AgentSetting["isLost"] = ({ id, kind, subject }) => {
      // A suspect link is no problem of the status. Between two members, the witness needs the event of its end.
      const isNeeded = config.witness !== undefined && kind === "link-up" && suspects.has(subject)
      if (!lost.has(id)) lost.set(id, draw(random) < this.eventLoss && !isNeeded)
      if (kind === "link-suspect" && !lost.get(id)) suspects.add(subject)
      return lost.get(id) === true
    }
    this.#setting = {
      world,
      hostFaults: this.hostFaults,
      hasReports,
      sharesPages,
      peerOf: (from, to) => (this.#canAsk(from, to) ? this.#agentOf(world.host(to)) : undefined),
      isLost,
      receiver: pagesDirectly ? this.receiver : undefined,
    }
    const post = uplink.post.bind(uplink)
    uplink.post = (host, effect) =>
      post(host, { ...effect, summary: this.#agentOf(host).postOf(effect.summary) })
    const answer = witness.receive.bind(witness)
    witness.receive = (summary, ...rest) => {
      this.witness.receive(summary, this.now)
      this.#senders?.notePost(summary.node)
      answer(summary, ...rest)
    }
  }

  get now(): WallTime {
    return wallTime(Math.round(this.world.now) + this.#ahead)
  }

  /** The witness's incidents that are not resolved. */
  get live(): readonly Incident[] {
    return this.incidents.filter(({ phase }) => phase !== "resolved")
  }

  get incidents(): readonly Incident[] {
    return [...this.witness.alerts.incidents.values()]
  }

  /** What the receiver got. */
  get told(): readonly string[] {
    return this.receiver.received.map(describePage)
  }

  /** The pages that the running nodes have queued, and that none has delivered. */
  get undelivered(): readonly Notification[] {
    const pages = this.#running.flatMap(({ pager }) => pager.pages)
    return pages.flatMap(({ stage, notification }) => (stage === "queued" && notification) || [])
  }

  get violations(): readonly string[] {
    return [this.world, this.oracle, this.witness, this.#senders].flatMap((each) => each?.violations ?? [])
  }

  run(seconds: number, each: () => void = () => undefined): void {
    for (let second = 0; second < seconds; second += 1) {
      this.world.run(1_000)
      for (const agent of this.#running) agent.tick()
      if (this.#hasWitness) this.witness.checkSilence(this.now)
      this.#page()
      this.#senders?.look()
      this.#seconds += 1
      if (this.#seconds % judgedEvery === 0) this.#judge()
      each()
    }
  }

  /** Advances only the alerts, as if nothing else changed. The world must not run afterwards. */
  wait(seconds: number): void {
    const steps = 120
    for (let step = 0; step < steps; step += 1) {
      this.#ahead += Math.ceil((seconds * 1_000) / steps)
      this.#page()
    }
  }

  /** Ends a run whose faults are repaired. The cluster must become healthy, and each page be resolved. */
  finish(): void {
    this.run(15)
    for (let second = 0; second < reportedWithin && !this.#isCalm; second += 15) this.run(15)
    this.wait(clearedWithin)
    this.#judge()
    this.oracle.requireResolved()
  }

  /** Whether only timers are left, so that the rest of the wait can skip the cluster. */
  get #isCalm(): boolean {
    const ofNodes = this.#running.flatMap(({ pager }) => [...pager.alerts.incidents.values()])
    const lasts = (incident: Incident) =>
      incident.phase === "pending" || (incident.phase === "open" && !isMomentary(incident))
    return this.oracle.troubles.length === 0 && ![...this.live, ...ofNodes].some(lasts)
  }

  #judge(): void {
    const nodesCanPage =
      this.#setting.receiver !== undefined && this.#running.length > 0 && this.#haveAllASender
    this.oracle.look({
      canPage: this.#hasWitness || nodesCanPage,
      isSilent: !nodesCanPage && this.#running.every(({ isCutOff }) => isCutOff),
      silentMs: this.witness.configuration.dead_man_ms + groupWaitMs,
    })
  }

  /** Whether each node that cannot reach the receiver has a neighbour that can. */
  get #haveAllASender(): boolean {
    const running = [...this.world.hosts.values()].flatMap(({ id, node }) => (node ? [id] : []))
    const able = running.filter((id) => !this.receiver.blocked.has(`node ${id}`))
    return running.every((id) => able.some((other) => other === id || this.#canAsk(id, other)))
  }

  #page(): void {
    for (const agent of this.#running) agent.page(this.now)
    if (this.#hasWitness) this.witness.page(this.now)
  }

  get #hasWitness(): boolean {
    return this.world.config.witness !== undefined && this.world.witness.up
  }

  get #running(): readonly PagingAgent[] {
    const hosts = [...this.world.hosts.values()]
    return hosts
      .filter(({ node, control, suspendedAt }) => node && control && suspendedAt === undefined)
      .map((host) => this.#agentOf(host))
  }

  #canAsk(from: number, to: number): boolean {
    const hosts = [from, to].map((id) => this.world.host(id))
    return hosts.every(
      ({ node, control, frozen }) =>
        control && !frozen && hosts.every(({ id }) => node?.view?.members.includes(id)),
    )
  }

  #agentOf(host: Host): PagingAgent {
    const known = this.#agents.get(host)
    if (known !== undefined && !known.hasEnded) return known
    const agent = new PagingAgent(host, this.#setting, known)
    this.#agents.set(host, agent)
    return agent
  }
}
