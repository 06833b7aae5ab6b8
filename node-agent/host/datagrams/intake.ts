/**
 * Limits the time spent on rejected datagrams, per source and link (SPEC LN11).
 *
 * Verifying a forged datagram costs a hundred times as much as sending it, and the kernel kills a real-time
 * process that never sleeps (H11). Each source therefore has a time credit, which only rejected datagrams
 * consume. When the credit runs out, a kernel filter throttles the socket for a while. The filter still
 * passes datagrams that continue the last accepted frame (`continuation.ts`), so an attacker who spoofs a
 * peer's address cannot cut the peer off. An attacker who sees every frame can forge its continuation too;
 * the socket is then blocked completely.
 */
import { type AdjustedInstant, elapsed } from "../../../protocol/units.ts"
import { Continuation } from "./continuation.ts"
import { type FilterProgram, passNone } from "./socket-filter.ts"

/**
 * Time in ms that a burst of rejected datagrams may use: enough to verify a few hundred. Continuations may
 * use the same amount again.
 */
const creditMax = 10
/** Credit regained per millisecond while the socket is open. */
const regained = 0.25
/** Time in ms to read a datagram from the kernel. */
const readCost = 0.005
/** Maximum charge for one datagram, in ms. Anything longer means that the machine paused. */
const costMax = 1
/**
 * Time in ms that a socket stays throttled, multiplied by the number of throttled sources. All sources
 * together then use 10 to 20% of one core.
 */
export const shutTime = 100
/** After this many ms without throttling, the next throttling is logged as a new flood. */
const floodsApart = 10_000

/** Shared by all intakes of one process. */
export interface Floods {
  /** Number of throttled sources. */
  shut: number
}

export interface IntakeOptions {
  readonly floods: Floods
  readonly now: () => AdjustedInstant
  /** `passes` has changed, so the kernel needs the new filter. */
  readonly changed: () => void
  /** Called when a flood starts. */
  readonly flooded: () => void
}

export class Intake {
  readonly #options: IntakeOptions
  readonly #last = new Continuation()
  #credit = creditMax
  #regainedAt: AdjustedInstant
  #state: "open" | "narrow" | "closed" = "open"
  #passes: FilterProgram | undefined
  #opening: NodeJS.Timeout | undefined
  #shutAt: AdjustedInstant | undefined

  constructor(options: IntakeOptions) {
    this.#options = options
    this.#regainedAt = options.now()
  }

  /** The kernel filter, or `undefined` if everything passes. */
  get passes(): FilterProgram | undefined {
    return this.#passes
  }

  /** Whether the datagram may be decrypted. Reads the clock only when the credit is used up. */
  admits(bytes: Uint8Array): boolean {
    if (this.#state === "open") {
      if (this.#credit <= 0) this.#regain()
      if (this.#credit > 0) return true
      this.#shut()
    }
    if (this.#state === "closed" || !this.#last.includes(bytes)) return false
    if (this.#credit > -creditMax) return true
    this.#state = "closed"
    this.#passes = passNone
    this.#options.changed()
    return false
  }

  /** Records a datagram that was decrypted and accepted, and so is authentic. */
  taken(bytes: Uint8Array): void {
    this.#last.follow(bytes)
  }

  /** Charges the source for a datagram that was rejected after `spent` ms. */
  refused(spent: number): void {
    this.#credit -= Math.min(spent, costMax) + readCost
  }

  /** Called before the socket closes. */
  end(): void {
    if (this.#opening === undefined) return
    clearTimeout(this.#opening)
    this.#reopen()
  }

  #regain(): void {
    const now = this.#options.now()
    this.#credit = Math.min(this.#credit + elapsed(this.#regainedAt, now) * regained, creditMax)
    this.#regainedAt = now
  }

  #shut(): void {
    const { floods, now, changed, flooded } = this.#options
    const at = now()
    if (this.#shutAt === undefined || elapsed(this.#shutAt, at) > floodsApart) flooded()
    this.#shutAt = at
    this.#state = "narrow"
    this.#passes = this.#last.program()
    floods.shut += 1
    changed()
    this.#opening = setTimeout(() => {
      this.#reopen()
      changed()
    }, shutTime * floods.shut)
  }

  #reopen(): void {
    this.#opening = undefined
    this.#options.floods.shut -= 1
    this.#state = "open"
    this.#passes = undefined
    this.#credit = creditMax
    this.#regainedAt = this.#options.now()
  }
}
