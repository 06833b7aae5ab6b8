/**
 * A Corosync cluster in virtual time whose quorum device is the witness: the real decision of each node, the real
 * codec and the real arbiter. Corosync, corosync-qdevice, clocks, HTTP and processes are simulated. The checker
 * checks the votes that corosync counts in true time, and knows neither leases nor waits.
 */

import { createRandom, draw, type Random } from "../../../node-agent/core/step/random.ts"
import { checksumOf, nodelistOf } from "../../../node-agent/qnetd/vote/nodelist.ts"
import type { Partition } from "../../../node-agent/qnetd/vote/partition.ts"
import { registeredSettings } from "../../../node-agent/qnetd/vote/state.ts"
import {
  nextDeadline,
  startVote,
  step,
  type VoteEffect,
  type VoteEvent,
  type VoteState,
} from "../../../node-agent/qnetd/vote/vote.ts"
import { Agenda } from "../../../node-agent/simulation/agenda.ts"
import { localTime, trueTime } from "../../../node-agent/simulation/machine.ts"
import { millis, nodeId, siteId } from "../../../protocol/units.ts"
import { encodeReply, encodeSummary, parseReply, parseSummary } from "../../../protocol/witness/summaries.ts"
import { type Bindings, identify } from "../../../worker/portable/arbiter/machines.ts"
import { configOf } from "../../support/layouts.ts"
import { type Ages, ageDevices } from "../age/ages.ts"
import { WorldWitness } from "../world/witness.ts"

export interface ClusterOptions {
  readonly seed: number
  readonly nodes: 2 | 3 | 4
  readonly algorithm: Partition["algorithm"]
  /** Largest error of the clocks' rates, as a share of rho. */
  readonly clocks?: number
  /** Nodes that always claim a lease of 45 s, as 0.2.0 does. */
  readonly older?: readonly number[]
  /** `quorum.device.timeout` of each node, if it is not 10 s. */
  readonly timeouts?: readonly number[]
  /** The faults include machines that are replaced, and switched on again. */
  readonly reusesIds?: boolean
  /** Without them, the machines and the witness are new. */
  readonly ages?: Ages
}

/** Corosync notices a failure after its token timeout. Two parts of a ring notice it up to `skew` apart. */
const detection = 1_000
const skew = 600
/** The service manager starts a service again within this time, and corosync-qdevice connects again within the other. */
const startedWithin = 5_000
const connectedWithin = 8_000
/** An answer reaches corosync after at most this time. */
const delivery = 5

export interface Machine {
  readonly id: number
  /** How many machines had the id before. */
  generation: number
  readonly offset: number
  readonly rate: number
  readonly suspendedAt: undefined
  /** Nodes with the same number reach each other. */
  cell: number
  isOn: boolean
  /** Since when the whole machine stands still. Its clock does not. */
  pausedAt: number | undefined
  reachesWitness: boolean
  ring: Partition["ring"]
  members: readonly number[]
  heuristics: Partition["heuristics"]
  /** The vote that corosync has for `ring`; `waiting`: no answer yet, and its synchronisation waits. */
  vote: "ack" | "nack" | "waiting"
  /** When the service first heard of `ring`. */
  toldAt: number
  service: VoteState | undefined
  isFrozen: boolean
  /** Corosync counts no vote of a service that is frozen after this time. */
  heardUntil: number
  isConnected: boolean
  /** Rises with each start. */
  life: number
  readonly held: VoteEvent[]
}

export class CorosyncWorld {
  now = 0
  readonly machines: readonly Machine[]
  /** Machines whose id another one has taken. Each reaches only the witness. */
  readonly replaced: Machine[] = []
  #bindings: Bindings
  readonly witness: WorldWitness
  readonly violations: string[] = []
  /** Shares of posts. */
  faults = { lost: 0, replyLost: 0, doubled: 0, late: 0 }
  /** Added to each way to and from the witness. */
  latency = 0
  posts = 0
  /** A backup of the witness was restored, and no operator knows yet. */
  isSetBack = false
  /** One line for each vote that corosync gets. */
  readonly log: string[] = []
  readonly #options: ClusterOptions
  readonly #config
  readonly #age
  readonly #random: Random
  readonly #agenda = new Agenda()

  constructor(options: ClusterOptions) {
    this.#options = options
    this.#random = createRandom(options.seed)
    const config = configOf(`1x${options.nodes}`)
    this.#config = { ...config, checksum: checksumOf(nodelistOf(config.nodes.map(({ id }) => id))) }
    this.witness = new WorldWitness(
      this.#config,
      (delay, run) => this.after(delay, run),
      () => this.now,
    )
    this.witness.window = registeredSettings.arbitration_window_ms
    this.witness.quiet = millis(registeredSettings.dead_man_ms / 3)
    const { rho } = this.#config.timings
    this.#age = ageDevices(options.ages, this.witness)
    this.machines = this.#config.nodes.map(({ id }) => ({
      id,
      generation: 0,
      offset: (options.ages?.uptime() ?? 0) + (options.ages ? 1_000 : 1_000_000) * this.chance(),
      rate: 1 + rho * (options.clocks ?? 1) * (2 * this.chance() - 1),
      suspendedAt: undefined,
      cell: 0,
      isOn: false,
      pausedAt: undefined,
      reachesWitness: true,
      ring: { node: id, sequence: BigInt(this.#age.ringSequence) },
      members: [id],
      heuristics: "undefined",
      vote: "waiting",
      toldAt: 0,
      service: undefined,
      isFrozen: false,
      heardUntil: 0,
      isConnected: false,
      life: options.ages?.installed() ?? 0,
      held: [],
    }))
    for (const machine of this.machines) this.powerOn(machine)
  }

  chance(): number {
    return draw(this.#random)
  }

  machine(id: number): Machine {
    const machine = this.machines.find((each) => each.id === id)
    if (machine === undefined) throw new Error(`no node ${id}`)
    return machine
  }

  after(delay: number, run: () => void): void {
    this.#agenda.add(this.now + delay, run)
  }

  run(duration: number): void {
    const end = this.now + duration
    while (this.#agenda.next <= end) {
      this.now = this.#agenda.next
      this.#agenda.runNext()
      this.#check()
    }
    this.now = end
  }

  /** Nodes are in the cells of this list. */
  divide(cells: readonly number[]): void {
    for (const [index, machine] of this.machines.entries()) machine.cell = cells[index] ?? 0
    this.#ringsChange()
  }

  powerOn(machine: Machine): void {
    machine.isOn = true
    this.startService(machine)
    this.#ringsChange()
  }

  powerOff(machine: Machine): void {
    this.killService(machine)
    machine.isOn = false
    machine.vote = "waiting"
    machine.pausedAt = undefined
    this.#ringsChange()
  }

  /** `machine` stands for the successor from now on. Both are off. */
  replace(machine: Machine): void {
    this.powerOff(machine)
    this.replaced.push({ ...machine, cell: -1 - this.replaced.length, members: [], held: [] })
    machine.generation += 1
  }

  pause(machine: Machine): void {
    machine.pausedAt ??= this.now
    this.#ringsChange()
  }

  resume(machine: Machine): void {
    machine.pausedAt = undefined
    this.#endUnheard(machine)
    this.#deliverHeld(machine)
    this.#ringsChange()
  }

  startService(machine: Machine): void {
    if (!machine.isOn || machine.service !== undefined) return
    machine.life += 1
    const { sites, timings, version, checksum } = this.#config
    const options = {
      cluster: this.#config.name,
      site: siteId(sites[0]?.name ?? ""),
      node: nodeId(machine.id),
      incarnation: machine.life as VoteState["options"]["incarnation"],
      machine: String(machine.generation),
      witness: this.witness.state.witness,
      configuration: { version, checksum },
      agreed: this.machines.map(({ id }) => id),
      rho: timings.rho,
      unheard: millis(this.#unheard(machine)),
    }
    machine.service = { ...startVote(options, localTime(machine, this.now)), counter: this.#age.posts }
    this.event(machine, { kind: "deadline-reached" })
    this.#connect(machine)
  }

  /** Corosync-qdevice notices at once. With `lms` it may keep the vote until the service runs again. */
  killService(machine: Machine): void {
    machine.service = undefined
    machine.life += 1
    machine.isFrozen = false
    machine.isConnected = false
    machine.held.length = 0
    if (this.#options.algorithm !== "ffsplit")
      this.after(startedWithin * this.chance(), () => this.startService(machine))
    else if (machine.vote === "ack") machine.vote = "nack"
  }

  freezeService(machine: Machine): void {
    if (machine.service === undefined || machine.isFrozen) return
    machine.isFrozen = true
    machine.heardUntil = (machine.pausedAt ?? this.now) + this.#unheard(machine) * (1 - this.chance() / 2)
    this.after(machine.heardUntil - this.now, () => this.#endUnheard(machine))
  }

  thawService(machine: Machine): void {
    if (!machine.isFrozen) return
    machine.isFrozen = false
    this.#deliverHeld(machine)
    if (!machine.isConnected) this.#connect(machine)
  }

  /** Nodes whose vote corosync counts where another partition may want it. */
  holders(): readonly Machine[] {
    return this.machines.filter((machine) => {
      const isActing = machine.isOn && machine.pausedAt === undefined && machine.vote === "ack"
      return isActing && this.#isDecisive(machine) && !this.#isBroken(machine)
    })
  }

  event(machine: Machine, event: VoteEvent): void {
    if (machine.service === undefined) return
    if (machine.isFrozen || machine.pausedAt !== undefined) {
      machine.held.push(event)
      return
    }
    const known = machine.service.ring
    const isNewRing =
      event.kind === "partition-reported" && !(known && isSameRing(known, event.partition.ring))
    if (isNewRing) machine.toldAt = this.now
    const { state, effects } = step(machine.service, event, localTime(machine, this.now))
    machine.service = state
    for (const effect of effects) this.#effect(machine, effect)
    this.#arm(machine)
  }

  #arm(machine: Machine): void {
    const { service, life } = machine
    const deadline = service && nextDeadline(service)
    if (deadline === undefined) return
    const wait = Math.max(0.05, trueTime(machine, deadline) - this.now + 0.2)
    this.after(wait, () => {
      const isDue = machine.life === life && machine.service === service
      if (isDue) this.event(machine, { kind: "deadline-reached" })
    })
  }

  #effect(machine: Machine, effect: VoteEffect): void {
    if (effect.kind === "post-summary") return this.#post(machine, effect)
    const { life } = machine
    this.after(delivery * this.chance(), () => {
      const isCurrent = machine.life === life && machine.isConnected && isSameRing(machine.ring, effect.ring)
      if (!isCurrent) return
      const isNew = effect.vote === "ack" && machine.vote !== "ack"
      machine.vote = effect.vote
      this.log.push(
        `${this.now.toFixed(0)} node ${machine.id} [${machine.members.join(",")}]: ${effect.vote}`,
      )
      if (isNew && this.#isDecisive(machine)) this.#checkOthersAnswered(machine)
      this.event(machine, { kind: "quorum-reported", quorate: this.isQuorate(machine) })
    })
  }

  /** A node gets one event for each post: the reply, or the failure at its timeout. */
  #post(machine: Machine, { post, summary, timeout }: VoteEffect & { readonly kind: "post-summary" }): void {
    this.posts += 1
    const { life } = machine
    let isOpen = true
    const tell = (event: VoteEvent): void => {
      if (isOpen && machine.life === life) this.event(machine, event)
      isOpen = false
    }
    this.after(trueTime(machine, timeout) - this.now, () =>
      tell({ kind: "witness-failed", post, reason: "timeout" }),
    )
    const isOlder = this.#options.older?.includes(machine.id)
    const claims = summary.claims.map((claim) => (isOlder ? { ...claim, ttl: millis(45_000) } : claim))
    const parsed = parseSummary(encodeSummary({ ...summary, claims }))
    if (parsed.kind === "error") throw new Error(`a summary does not parse: ${parsed.error.detail}`)
    const arrive = (): void => {
      if (!machine.reachesWitness || !this.witness.up) return
      const { bindings, refused } = identify(this.witness.state, this.#bindings, [parsed.value])
      this.#bindings = bindings
      if (refused.size > 0) return tell({ kind: "witness-failed", post, reason: "refused:unknown-key" })
      this.witness.receive(
        parsed.value,
        (reply) => {
          const read = parseReply(encodeReply(reply))
          if (read.kind === "error") throw new Error(`a reply does not parse: ${read.error.detail}`)
          if (this.chance() < this.faults.replyLost) return
          this.after(this.#delay(), () => {
            if (machine.reachesWitness) tell({ kind: "witness-replied", post, reply: read.value })
          })
        },
        this.#random,
      )
    }
    if (this.chance() < this.faults.doubled) this.after(20_000 * this.chance(), arrive)
    if (this.chance() < this.faults.lost) return
    this.after(this.#delay() + (this.chance() < this.faults.late ? 20_000 * this.chance() : 0), arrive)
  }

  #delay(): number {
    return this.latency + 10 + 90 * this.chance()
  }

  /** How long corosync counts a vote after the service has stopped answering. */
  #unheard({ id }: Machine): number {
    return 1.6 * (this.#options.timeouts?.[id - 1] ?? 10_000)
  }

  /** Corosync-qdevice gives up a service that stands still. */
  #endUnheard(machine: Machine): void {
    const { isFrozen, pausedAt, heardUntil, isConnected } = machine
    if (!isFrozen || pausedAt !== undefined || this.now < heardUntil || !isConnected) return
    machine.isConnected = false
    if (machine.vote === "ack") machine.vote = "nack"
    machine.held.push({ kind: "device-lost" })
  }

  #deliverHeld(machine: Machine): void {
    if (machine.isFrozen || machine.pausedAt !== undefined) return
    for (const event of machine.held.splice(0)) this.event(machine, event)
    this.event(machine, { kind: "deadline-reached" })
  }

  #connect(machine: Machine): void {
    const { life } = machine
    this.after(connectedWithin * this.chance(), () => {
      if (machine.life !== life || machine.isConnected || !machine.isOn) return
      machine.isConnected = true
      this.#report(machine)
    })
  }

  #report(machine: Machine): void {
    if (machine.members.length === 0) return
    machine.vote = "waiting"
    this.event(machine, { kind: "partition-reported", partition: this.#partitionOf(machine) })
  }

  #partitionOf({ id, ring, members, heuristics }: Machine): Partition {
    return {
      cluster: "pve",
      node: id,
      ring,
      members,
      configured: this.machines.map((machine) => machine.id),
      algorithm: this.#options.algorithm,
      tieBreaker: { kind: "lowest" },
      heuristics,
      isWholeQuorate: true,
    }
  }

  /** Each cell that notices a change forms a ring. */
  #ringsChange(): void {
    for (const cell of new Set([...this.machines, ...this.replaced].map((machine) => machine.cell)))
      this.after(detection + skew * this.chance(), () => this.#form(cell))
  }

  #form(cell: number): void {
    const members = [...this.machines, ...this.replaced].filter(
      (each) => each.cell === cell && each.isOn && each.pausedAt === undefined,
    )
    const ids = members.map(({ id }) => id)
    const [first] = members
    const isFormed = members.every(
      ({ ring, members: known }) => first && isSameRing(ring, first.ring) && known.join() === ids.join(),
    )
    if (first === undefined || isFormed) return
    const sequences = members.map(({ ring }) => Number(ring.sequence))
    const ring = { node: first.id, sequence: BigInt(Math.max(...sequences) + 4) }
    for (const machine of members) {
      machine.ring = ring
      machine.members = ids
      machine.vote = "waiting"
      if (machine.isConnected) this.#report(machine)
    }
  }

  /** Without the vote this partition is not quorate. With it, this one is, and so would be the rest of the nodes. */
  #isDecisive({ members }: Machine): boolean {
    const { quorum, vote } = this.#votes()
    const rest = this.machines.length - members.length
    return members.length < quorum && members.length + vote >= quorum && rest + vote >= quorum
  }

  isQuorate({ members, vote: answer }: Machine): boolean {
    const { quorum, vote } = this.#votes()
    return members.length + (answer === "ack" ? vote : 0) >= quorum
  }

  /** Whether a partition of these nodes would be quorate with the vote. */
  mayBeQuorate(): boolean {
    const { quorum, vote } = this.#votes()
    return this.machines.some(({ members }) => members.length + vote >= quorum)
  }

  /** Corosync's arithmetic for nodes with one vote each. */
  #votes(): { readonly quorum: number; readonly vote: number } {
    const nodes = this.machines.length
    const vote = this.#options.algorithm === "ffsplit" ? 1 : nodes - 1
    return { quorum: Math.floor((nodes + vote + 2) / 2), vote }
  }

  /** A member has left the ring. The others notice it on their own, as Corosync does without a quorum device. */
  #isBroken({ ring, members }: Machine): boolean {
    return members.some((id) => !isSameRing(this.machine(id).ring, ring))
  }

  #check(): void {
    if (this.replaced.some(({ vote }) => vote === "ack")) this.#violated("a replaced machine has the vote")
    const rings = new Set(this.holders().map(({ ring }) => `${ring.node}.${ring.sequence}`))
    if (rings.size > 1) this.#violated(`two partitions have the vote: ${[...rings].join(" and ")}`)
  }

  #checkOthersAnswered(winner: Machine): void {
    const late = this.machines.filter((other) => {
      const isWaiting =
        other.vote === "waiting" && other.isConnected && other.toldAt + delivery <= winner.toldAt
      const isRunning = other.isOn && other.pausedAt === undefined && !other.isFrozen
      return isWaiting && isRunning && !isSameRing(other.ring, winner.ring)
    })
    for (const { id } of late)
      this.#violated(`node ${winner.id} got the vote before node ${id} had an answer`)
  }

  #violated(what: string): void {
    this.violations.push(`${this.now.toFixed(0)}: ${what}`)
  }
}

const isSameRing = (a: Partition["ring"], b: Partition["ring"]): boolean =>
  a.node === b.node && a.sequence === b.sequence
