/**
 * A virtual IP (SPEC S14): the agent checks for a duplicate, adds the address and announces it repeatedly. It
 * uses system calls instead of commands, so a start takes a few milliseconds. The gate decides whether
 * traffic passes. An address that the machine had before the cluster is left alone (SPEC G8.4).
 */

import type { ResourceConfig, VirtualIp } from "../../../protocol/configuration/cluster.ts"
import { endings } from "../../../protocol/public-phrases.ts"
import { attempt, reasonOf } from "../../../protocol/result.ts"
import { type AdjustedInstant, adjustedInstant, after, elapsed, millis } from "../../../protocol/units.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import { isRenewed } from "../../host/files/lease.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import { findInterface, interfaceOfNetwork, type NetworkInterface } from "../../host/kernel/interface.ts"
import { loadNative, type Native } from "../../host/kernel/native.ts"
import { readingOnce, readOnce, readOnceInThisTurn } from "../../host/kernel/readings.ts"
import { NotBegun } from "../../host/programs/outcome.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import type { DriverContext, Right } from "../context.ts"
import { type Finding, failureOf, type Resource } from "../resource.ts"
import { Announcer } from "./announcer.ts"
import { Duplicates, preparationLife } from "./duplicates.ts"
import { disabledIpv6, misnamedDevice, missingCapability, portProblem, whyUnfit } from "./fitness.ts"
import { Holdings } from "./holdings.ts"
import { isUnchanged, Neighbours } from "./neighbours.ts"
import { limitRate } from "./pacing.ts"
import { rehearse } from "./rehearsal.ts"
import { capturedRoute, filteredClients } from "./routing.ts"

type IpConfig = ResourceConfig & VirtualIp & { readonly pingDuplicates?: boolean | undefined }

/** An address that is removed again within this time was removed on purpose, and is treated as stopped. */
const restoringInterval = millis(60_000)
/** Interval between checks of the routes while the address runs: slightly less than three monitor checks. */
const routingInterval = millis(2_900)
/** Longer than the time between the check of a right and its use. */
const rightMargin = millis(5)

export class IpResource implements Resource {
  readonly config: IpConfig
  readonly #context: DriverContext
  readonly #duplicates: Duplicates
  readonly #holdings: Holdings
  #rate: number | undefined
  /** The members and their links that the last status showed as reachable. */
  #reachable: readonly string[] = []
  /** Stays open while the address is stopped, so that a start opens no socket. */
  #neighbours: Neighbours | undefined
  /** `undefined` while the address is stopped, and on a loopback interface. */
  #announcer: Announcer | undefined
  #isStarting = false
  #isClosed = false
  /** The interface whose routes a preparation found in order, and when. */
  #prepared: { readonly index: number; readonly at: AdjustedInstant } | undefined
  /** Incremented by each stop. A start in progress sees the change and aborts. */
  #stops = 0
  /** Repeats the last start. `undefined` while the address is stopped. */
  #startAgain: ((isCancelled: () => boolean) => Promise<void>) | undefined
  #restoredAt: AdjustedInstant | undefined
  /** The last check of the routes while the address runs. */
  #routing: { readonly at: AdjustedInstant; readonly problem: Obstacle | undefined } | undefined

  constructor(config: IpConfig, context: DriverContext) {
    this.config = config
    this.#context = context
    this.#duplicates = new Duplicates(
      config.address,
      () => config.pingDuplicates ?? hasProgramPointer(context),
    )
    this.#holdings = new Holdings(config, context)
    this.#rate = config.announceRate
  }

  setRate(rate: number | undefined): void {
    this.#rate = rate
    limitRate(this, this.#neighbours?.on.index, rate)
  }

  async start(right: Right, signal: AbortSignal): Promise<void> {
    this.#isStarting = true
    try {
      await this.#start(right, this.#cancellation(signal))
    } finally {
      this.#isStarting = false
    }
  }

  /** Probes and checks the routes (SPEC G7.5). Adding the address takes too little time to be done early. */
  async prepare(): Promise<void> {
    // The probe's wait is the longest step, so it begins on the interface that the last precheck found.
    const expected = this.#neighbours?.on
    if (this.#neighbours !== undefined && this.#isIdle()) this.#duplicates.probeEarly(this.#neighbours)
    readOnceInThisTurn()
    const library = await native()
    if (!this.#isIdle()) return
    const on = this.#place(library)
    if ("cause" in on || on.isLoopback) return
    if (!this.#isPreparedOn(on)) this.#prepared = { index: on.index, at: monotonicNow() }
    const neighbours = this.#neighboursOn(library, on)
    if (expected === undefined || !isUnchanged(expected, on)) this.#duplicates.probeEarly(neighbours)
  }

  #isPreparedOn({ index }: NetworkInterface): boolean {
    return this.#prepared?.index === index && elapsed(this.#prepared.at, monotonicNow()) <= preparationLife
  }

  #isIdle(): boolean {
    return !this.#isStarting && this.#announcer === undefined && !this.#isClosed
  }

  #neighboursOn(library: Native, on: NetworkInterface): Neighbours {
    if (this.#neighbours?.on.index === on.index) this.#neighbours.on = on
    else {
      const before = this.#neighbours
      this.#neighbours = new Neighbours(library, on, this.config.address)
      before?.close()
      limitRate(this, on.index, this.#rate)
    }
    return this.#neighbours
  }

  async stop(): Promise<void> {
    this.#stops += 1
    this.#startAgain = undefined
    this.#routing = undefined
    this.#stopAnnouncing()
    this.#holdings.remove(await native())
  }

  async monitor(epoch: string, signal?: AbortSignal): Promise<Finding> {
    const isCancelled = this.#cancellation(signal)
    const library = await native()
    if (!isCancelled()) {
      this.#holdings.restoreMarks(library)
      this.#resume(library, epoch)
    }
    this.#announcer?.check()
    const reason = this.#missing(library)
    if (reason === undefined) attempt(() => this.#checkRouting(library))
    if (reason === undefined || (reason === absent && (await this.#isRestored(isCancelled))))
      return { kind: "running" }
    return reason === absent ? { kind: "stopped" } : { kind: "failed", reason }
  }

  impairment(): Obstacle | undefined {
    const duplicate = this.#announcer?.duplicate
    return duplicate === undefined
      ? this.#routing?.problem
      : { cause: "address-in-use", detail: `${duplicate} answers for ${this.config.address} too` }
  }

  #checkRouting(library: Native): void {
    const at = monotonicNow()
    if (this.#routing !== undefined && elapsed(this.#routing.at, at) < routingInterval) return
    const [holder] = this.#holdings.holders(library)
    this.#routing = { at, problem: holder && this.#routingProblem(library, holder.on) }
  }

  #routingProblem(library: Native, on: NetworkInterface): Obstacle | undefined {
    return this.#captured(library, on) ?? filteredClients(library, on, this.config)
  }

  #captured(library: Native, on: NetworkInterface): Obstacle | undefined {
    const hosts = readOnce("cluster hosts", () => this.#context.clusterHosts?.() ?? [])
    return capturedRoute(library, on, this.config, hosts)
  }

  /** A verb is cancelled by its signal, and by any later stop. */
  #cancellation(signal: AbortSignal | undefined): () => boolean {
    const stopsBefore = this.#stops
    return () => signal?.aborted === true || this.#stops !== stopsBefore
  }

  /** Continues the announcements of an address that a previous control process has started. */
  #resume(library: Native, epoch: string): void {
    const [holder] = this.#announcer !== undefined ? [] : this.#holdings.holders(library)
    if (holder === undefined || holder.on.isLoopback) return
    const neighbours = this.#neighboursOn(library, holder.on)
    // Claims from before are stale.
    neighbours.claimants()
    this.#announce(neighbours, { epoch, deadline: adjustedInstant(0) })
  }

  /**
   * Announces again when a node or link comes back, because part of the network may have been cut off with
   * it. Also records the hardware address of another node that runs the service.
   */
  see(status: NodeStatus): void {
    const before = this.#reachable
    this.#reachable = reachableIn(status)
    const hasGrown = before !== this.#reachable && this.#reachable.some((each) => !before.includes(each))
    if (hasGrown) this.#announcer?.announceRepeatedly()
    const {
      state,
      owner: node,
      epoch,
    } = status.services.find(({ name }) => name === this.#context.service) ?? {}
    if (state !== "running" || node === undefined || node === status.node.name || epoch === undefined) return
    if (!this.#duplicates.isProbeDue({ node, epoch })) return
    // If the probe fails, the owner stays unknown, and a reply on its behalf is treated as a duplicate.
    void native()
      .then(async (library) => {
        const on = this.#interface(library)
        if (on?.isLoopback === false) await this.#duplicates.noteOwner(library, on, { node, epoch })
      })
      .catch(() => undefined)
  }

  /**
   * Restores an address that was started here. Network managers remove addresses that they did not add, for
   * example systemd-networkd when it restarts.
   */
  async #isRestored(isCancelled: () => boolean): Promise<boolean> {
    const startAgain = this.#startAgain
    const now = monotonicNow()
    const isRepeated = this.#restoredAt !== undefined && elapsed(this.#restoredAt, now) < restoringInterval
    if (startAgain === undefined || isRepeated) return false
    this.#restoredAt = now
    const failure = await failureOf(startAgain(isCancelled))
    const result = failure === undefined ? "has been restored" : `could not be restored: ${failure}`
    this.#context.log(`${this.config.address} was removed by another program and ${result}`)
    return failure === undefined
  }

  async obstacle(): Promise<Obstacle | undefined> {
    const library = await loadNative()
    if (library.kind === "error") return undefined
    try {
      const place = readingOnce(() => this.#place(library.value))
      if ("cause" in place) return place
      if (place.isLoopback) return undefined
      const neighbours = new Neighbours(library.value, place, this.config.address)
      const rival = await this.#duplicates.find(neighbours).finally(() => neighbours.close())
      return rival === undefined ? undefined : this.#heldBy(rival)
    } catch (cause) {
      // The kernel refused the probe and will refuse a start for the same reason. That start then fails.
      this.#context.log(reasonOf(cause))
      return undefined
    }
  }

  /** Does not look for duplicates, because the present owner has the address. */
  async precheck(): Promise<Obstacle | undefined> {
    const library = await native()
    return readingOnce(() => {
      const place = this.#place(library)
      if ("cause" in place) return place
      const missing = missingCapability(place)
      if (missing !== undefined) return { cause: "no-interface", detail: missing }
      // If the kernel refuses a socket, the start reports that.
      if (!place.isLoopback && this.#isIdle()) attempt(() => this.#standBy(library, place))
      return this.#holdings.stray(library) ?? filteredClients(library, place, this.config)
    })
  }

  #standBy(library: Native, on: NetworkInterface): void {
    this.#duplicates.discardClaims(this.#neighboursOn(library, on))
    rehearse(library, on, this.config)
  }

  async standingObstacle(): Promise<Obstacle | undefined> {
    // If the kernel does not answer, the check of the resource reports that.
    return await native()
      .then((library) => {
        const on = this.#interface(library)
        return this.#holdings.ownAddress(library) ?? (on && this.#routingProblem(library, on))
      })
      .catch(() => undefined)
  }

  close(): void {
    this.#isClosed = true
    this.#stopAnnouncing()
    this.#duplicates.forgetProbe()
    limitRate(this)
    this.#neighbours?.close()
    this.#neighbours = undefined
  }

  async #start(right: Right, isCancelled: () => boolean): Promise<void> {
    // Addresses that start together share the kernel's answers.
    readOnceInThisTurn()
    const library = await native()
    const [on, holders] = [this.#place(library), this.#holdings.holders(library)] as const
    if ("cause" in on) throw new Error(on.detail)
    this.#stopAnnouncing()
    // A loopback interface has no neighbours. A routing daemon announces its addresses.
    const neighbours = on.isLoopback ? undefined : this.#neighboursOn(library, on)
    const rival = neighbours && (await this.#duplicates.findBeforeStart(neighbours, isCancelled))
    if (rival !== undefined) throw new Error(this.#heldBy(rival).detail)
    if (isCancelled()) throw new Error("cancelled")
    // The duplicate check may have outlasted the original right, but the lease may be renewed.
    if (!(await isRenewed(() => this.#rightUntil(right), isCancelled)))
      throw new NotBegun("the right to start has expired")
    this.#holdings.add(library, on, holders)
    this.#startAgain = (isOver) => this.#start(right, isOver)
    if (neighbours !== undefined) this.#announce(neighbours, right)
  }

  /** Reads the lease file only if the right as it was granted is about to expire. */
  #rightUntil(right: Right): AdjustedInstant {
    return after(monotonicNow(), rightMargin) < right.deadline
      ? right.deadline
      : this.#context.rightUntil(right)
  }

  /** The interface that gets the address, or why there is none. */
  #place(library: Native): NetworkInterface | Obstacle {
    const standing = this.#holdings.ownAddress(library)
    if (standing !== undefined) return standing
    const on = this.#interface(library)
    if (on === undefined) return { cause: "no-interface", detail: this.#noDevice() }
    const unfit = whyUnfit(library, this.config, on)
    if (unfit !== undefined) return { cause: "no-interface", detail: unfit }
    if (!on.isRunning) return { cause: "no-carrier", detail: endings.noCarrier(on.name) }
    return this.#isPreparedOn(on) ? on : (this.#captured(library, on) ?? on)
  }

  #interface(library: Native): NetworkInterface | undefined {
    const { device } = this.config
    const on =
      device === undefined ? interfaceOfNetwork(library, this.config) : findInterface(library, device)
    // A standby's probes count too.
    if (this.#isIdle()) limitRate(this, on?.index, this.#rate)
    return on
  }

  #heldBy(rival: string): Obstacle {
    return {
      cause: "address-in-use",
      detail: `duplicate address: ${this.config.address} is held by ${rival}`,
    }
  }

  /** Announces now and several times later, as long as this activation's lease is valid. */
  #announce(neighbours: Neighbours, right: Right): void {
    const hasLease = (): boolean => this.#rightUntil(right) > monotonicNow()
    const log = (text: string): void => this.#context.log(text)
    this.#announcer?.end()
    this.#announcer = new Announcer({ address: this.config.address, neighbours, hasLease, log })
    this.#announcer.announceRepeatedly()
  }

  #stopAnnouncing(): void {
    this.#announcer?.end()
    this.#announcer = undefined
  }

  /** Returns the reason if the address is not in use here, otherwise `undefined`. */
  #missing(library: Native): string | undefined {
    const { device } = this.config
    const holders = this.#holdings.holders(library).map(({ on }) => on)
    const [first] = holders
    if (first === undefined) return absent
    const wanted = device === undefined ? first : findInterface(library, device)
    const on = holders.find(({ index }) => index === wanted?.index)
    if (on === undefined || misnamedDevice(this.config, on) !== undefined)
      return `the address is on ${first.name} instead of ${device}`
    if (!on.isRunning) return endings.noCarrier(on.name)
    return portProblem(library, on)
  }

  #noDevice(): string {
    const { device, address, prefix } = this.config
    const hasSites = new Set(this.#context.nodes().map(({ site }) => site)).size > 1
    // The advice is part of the detail, because other sites learn nothing else about the obstacle.
    return device === undefined
      ? (disabledIpv6(this.config, "all") ??
          `no interface is in the network of ${address}/${prefix}${hasSites ? " (is the key sites missing?)" : ""}`)
      : `there is no interface ${device}`
  }
}

/** All addresses see the same status. */
const knownReachable = new WeakMap<NodeStatus["peers"], readonly string[]>()

function reachableIn({ peers }: NodeStatus): readonly string[] {
  const reachable =
    knownReachable.get(peers) ??
    peers
      .filter(({ state }) => state === "alive")
      .flatMap(({ name, links }) => [
        name,
        ...links.filter(({ state }) => state !== "down").map(({ link }) => `${name} ${link}`),
      ])
  knownReachable.set(peers, reachable)
  return reachable
}

const absent = "the address is not there"

async function native(): Promise<Native> {
  const loaded = await loadNative()
  if (loaded.kind === "error") throw new Error(`cannot call the C library: ${loaded.error}`)
  return loaded.value
}

/** Such a pointer may be what assigns the address in a provider's network. A DNS name never is. */
function hasProgramPointer({ servicePointers }: DriverContext): boolean {
  return servicePointers?.().some((pointer) => "pointer" in pointer) === true
}
