/**
 * Finds another machine that has a virtual IP (SPEC G7.1).
 *
 * A switch with ARP suppression answers probes from its table, so it reports the last owner long after that
 * node has stopped. This node therefore records which hardware address answers while another node runs the
 * service. A later reply with that hardware address is a duplicate only if the machine answers a ping.
 *
 * A cloud network answers from a table that changes only when the new owner sets its pointer, after the
 * start. There, every reply is tested with a ping.
 *
 * A node that expects a start probes early, so that the wait overlaps the old owner's lease or stop.
 */
import { type AdjustedInstant, after, elapsed, type Millis, millis } from "../../../protocol/units.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import type { NetworkInterface } from "../../host/kernel/interface.ts"
import type { Native } from "../../host/kernel/native.ts"
import { isUnchanged, Neighbours } from "./neighbours.ts"
import { type Frame, isPaced, sendInTurn } from "./pacing.ts"
import { waitUntil } from "./waiting.ts"

/**
 * Times in ms to wait for answers. Neighbours on the same network answer within 1 ms, and a takeover waits
 * this long. The answer to a ping needs an ARP exchange of its own.
 */
const probeTimeout = millis(10)
const pingTimeout = 30
/** Time in ms for which a start may rely on its preparation. */
export const preparationLife = 250
/**
 * Pauses in ms after which an early probe is repeated if it was answered. A member that hands over answers
 * until it drains. They are few, because switches limit the rate of ARP packets.
 */
const earlyPauses = [1, 1, 1, 2, 4]
/** This probe delays nothing. */
const ownerTimeout = millis(100)
/** A silent owner is probed on this many consecutive statuses, and after that on one in this many. */
const ownerProbesMax = 16

/** A node that runs the service, at this epoch. */
export interface Owner {
  readonly node: string
  readonly epoch: string
}

/** A probe that was sent before the start, and has had no answer so far. */
interface EarlyProbe {
  readonly neighbours: Neighbours
  readonly on: NetworkInterface
  readonly at: AdjustedInstant
}

export class Duplicates {
  readonly #address: string
  readonly #pingsAll: () => boolean
  /** The hardware address with which each node last ran the service. */
  readonly #owners = new Map<string, string>()
  #latest = { epoch: "", statuses: 0, isKnown: false }
  #isProbingOwner = false
  #early: EarlyProbe | undefined
  #repeat: NodeJS.Timeout | undefined

  constructor(address: string, pingsAll = () => false) {
    this.#pingsAll = pingsAll
    this.#address = address
  }

  /** Sends the probe of a start that will probably follow (SPEC G7.5). */
  probeEarly(neighbours: Neighbours): void {
    // Early probes are repeated within milliseconds.
    if (isPaced(neighbours.on.index)) return
    // The wait that has begun is not begun again.
    if (this.#unanswered(neighbours, preparationLife / 2) !== undefined) return
    this.forgetProbe()
    this.#probeEarly(neighbours)
    this.#repeatIfAnswered(neighbours, earlyPauses)
  }

  /** Empties the queue of a stopped address, unless that would lose the answer to an early probe. */
  discardClaims(neighbours: Neighbours): void {
    if (this.#early !== undefined && elapsed(this.#early.at, monotonicNow()) <= preparationLife) return
    this.forgetProbe()
    neighbours.claimants()
  }

  forgetProbe(): void {
    clearTimeout(this.#repeat)
    this.#early = undefined
  }

  #probeEarly(neighbours: Neighbours): void {
    this.#early = { neighbours, on: neighbours.on, at: probe(neighbours) }
  }

  #repeatIfAnswered(neighbours: Neighbours, [pause, ...later]: readonly number[]): void {
    if (pause === undefined) return
    this.#repeat = setTimeout(() => {
      if (neighbours.claimants().length > 0) this.#probeEarly(neighbours)
      this.#repeatIfAnswered(neighbours, later)
    }, pause)
  }

  /** When the early probe was sent, if it is still valid and no machine has claimed the address since. */
  #unanswered(neighbours: Neighbours, life: number): AdjustedInstant | undefined {
    const early = this.#early
    if (early?.neighbours !== neighbours || elapsed(early.at, monotonicNow()) > life) return undefined
    if (!isUnchanged(early.on, neighbours.on)) return undefined
    return neighbours.claimants().length === 0 ? early.at : undefined
  }

  /** Like `find`, but an early probe that stays unanswered is enough. Each serves one start. */
  async findBeforeStart(neighbours: Neighbours, isCancelled: () => boolean): Promise<string | undefined> {
    const sent = this.#unanswered(neighbours, preparationLife)
    this.forgetProbe()
    if (sent !== undefined) {
      await waitUntil(after(sent, probeTimeout))
      if (neighbours.claimants().length === 0) return undefined
    }
    return isCancelled() ? undefined : await this.find(neighbours, isCancelled)
  }

  /** The hardware address of a machine that has the address, or `undefined`. Throws `NativeFailure`. */
  async find(neighbours: Neighbours, isCancelled = () => false): Promise<string | undefined> {
    const known = [...this.#owners.values()]
    const claimants = await answersTo(neighbours, probeTimeout, { purpose: "start", isCancelled })
    if (isCancelled()) return undefined
    const foreign = claimants.find((each) => !known.includes(each))
    if (foreign !== undefined && !this.#pingsAll()) return foreign
    for (const claimant of claimants)
      if (!isCancelled() && !(await neighbours.isSilent(claimant, pingTimeout))) return claimant
    return undefined
  }

  /** To be called with each status in which another node runs the service. */
  isProbeDue({ epoch }: Owner): boolean {
    if (epoch !== this.#latest.epoch) this.#latest = { epoch, statuses: 0, isKnown: false }
    this.#latest.statuses += 1
    const { statuses, isKnown } = this.#latest
    return (
      !isKnown && !this.#isProbingOwner && (statuses <= ownerProbesMax || statuses % ownerProbesMax === 0)
    )
  }

  /** Throws `NativeFailure`. */
  async noteOwner(native: Native, on: NetworkInterface, { node, epoch }: Owner): Promise<void> {
    const answers = claimantsOf(native, on, this.#address)
    this.#isProbingOwner = true
    const [first, ...more] = await answers.finally(() => {
      this.#isProbingOwner = false
    })
    // If two machines answer, either may be a foreign host.
    if (first === undefined || more.length > 0 || epoch !== this.#latest.epoch) return
    this.#latest.isKnown = true
    this.#owners.set(node, first)
  }
}

/** The hardware addresses that answer a probe for the address. Throws `NativeFailure`. */
export function claimantsOf(
  native: Native,
  on: NetworkInterface,
  address: string,
): Promise<readonly string[]> {
  const neighbours = new Neighbours(native, on, address)
  return answersTo(neighbours, ownerTimeout, { purpose: "routine", isCancelled: () => false }).finally(() =>
    neighbours.close(),
  )
}

async function answersTo(
  neighbours: Neighbours,
  timeout: Millis,
  turn: Omit<Frame, "send">,
): Promise<readonly string[]> {
  let sent = monotonicNow()
  const send = (): boolean => {
    sent = probe(neighbours)
    return true
  }
  await sendInTurn(neighbours.on.index, { ...turn, send })
  await waitUntil(after(sent, timeout))
  return neighbours.claimants()
}

/** Discards earlier claims, and returns when the probe was sent. */
function probe(neighbours: Neighbours): AdjustedInstant {
  neighbours.claimants()
  neighbours.probe()
  return monotonicNow()
}
