/**
 * Announces a running virtual IP, and watches for another machine that has it too (SPEC G7.3, G7.4).
 *
 * A claim alone proves nothing, because the previous owner may have announced late. A machine that is given
 * the address by hand claims nothing. So only answers to probes make a duplicate.
 */
import { after, elapsed, millis } from "../../../protocol/units.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import type { Neighbours } from "./neighbours.ts"
import { type Purpose, sendInTurn } from "./pacing.ts"

/**
 * Delays in ms after the first announcement. The early ones cover packet loss, and the late ones reach
 * machines that were unreachable.
 */
const repetitions = [50, 200, 600, 1_500, 4_000, 10_000]
/** Interval in ms after those, for routers that missed them and keep their entries for hours. */
const refreshInterval = 30_000
/** Interval in ms for detecting other claims while announcements are sent. */
const rivalPoll = 50
/** Least times in ms between two probes. With a suspect, each monitor check sends one. */
const probeIntervals = { quiet: 30_000, suspect: 900 }
/** This many probes in a row confirm a duplicate, or that it is gone. */
const probesNeeded = 3

export interface AnnouncerOptions {
  readonly address: string
  readonly neighbours: Neighbours
  /** Asked right before each announcement. */
  readonly hasLease: () => boolean
  readonly log: (text: string) => void
}

export class Announcer {
  readonly #options: AnnouncerOptions
  #timers: NodeJS.Timeout[] = []
  #isEnded = false
  /** The frames that wait for their turn. None waits twice, which bounds the queue. */
  readonly #waiting = new Set<string>()
  #probedAt = monotonicNow()
  /** The machine that has claimed the address since the last probe. */
  #claimant: string | undefined
  /** The number of consecutive probes whose result contradicts `duplicate`. */
  #contradictions = 0
  /** The hardware address of another machine that keeps answering for the address. */
  duplicate: string | undefined

  constructor(options: AnnouncerOptions) {
    this.#options = options
  }

  /** Announces now and several times later. */
  announceRepeatedly(): void {
    for (const timer of this.#timers) clearTimeout(timer)
    this.#announce("first-announcement")
    const repeat = (): void => this.#announce("routine")
    const end = after(monotonicNow(), millis(repetitions.at(-1) ?? 0))
    const poll = setInterval(() => {
      this.#defend()
      if (monotonicNow() > end) clearInterval(poll)
    }, rivalPoll)
    this.#timers = [
      ...repetitions.map((delay) => setTimeout(repeat, delay)),
      setInterval(repeat, refreshInterval),
      poll,
    ]
  }

  /** Call with each monitor check. */
  check(): void {
    this.#defend()
    const isSuspect = (this.#claimant ?? this.duplicate) !== undefined || this.#contradictions > 0
    const interval = isSuspect ? probeIntervals.suspect : probeIntervals.quiet
    if (elapsed(this.#probedAt, monotonicNow()) >= interval)
      this.#send("probe", "routine", () => this.#probe())
  }

  end(): void {
    this.#isEnded = true
    for (const timer of this.#timers) clearTimeout(timer)
  }

  /** Takes the result of the last probe, and sends the next. */
  #probe(): void {
    const isAsKnown = (this.#claimant === undefined) === (this.duplicate === undefined)
    this.#contradictions = isAsKnown ? 0 : this.#contradictions + 1
    if (this.#contradictions === probesNeeded) {
      this.duplicate = this.#claimant
      this.#contradictions = 0
    }
    this.#claimant = undefined
    this.#probedAt = monotonicNow()
    this.#options.neighbours.probe()
  }

  /**
   * Announces the address again if the interface's hardware address has changed, if it has lost its carrier
   * meanwhile, or if another machine claims the address.
   */
  #defend(): void {
    const { address, neighbours, hasLease, log } = this.#options
    if (neighbours.refresh()) this.announceRepeatedly()
    const rival = neighbours.claimants().find((claimant) => !neighbours.isOfThisMachine(claimant))
    // Without a lease, the claim is that of the successor.
    if (rival === undefined || !hasLease()) return
    this.#claimant = rival
    this.#announce("routine")
    if (this.duplicate === undefined) log(`${address} was claimed by ${rival}, announced again`)
  }

  #announce(purpose: Purpose): void {
    for (const [index, send] of this.#options.neighbours.announcements().entries())
      this.#send(`announcement ${index}`, index === 0 ? purpose : "routine", send)
  }

  #send(name: string, purpose: Purpose, transmit: () => void): void {
    const { neighbours, hasLease } = this.#options
    const key = `${purpose} ${name}`
    if (this.#waiting.has(key)) return
    this.#waiting.add(key)
    const send = (): boolean => {
      this.#waiting.delete(key)
      if (!hasLease()) return false
      transmit()
      return true
    }
    void sendInTurn(neighbours.on.index, { purpose, isCancelled: () => this.#isEnded, send })
  }
}
