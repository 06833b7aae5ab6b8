/**
 * Runs the state machine: one event, all its effects, then the next event.
 *
 * There is one timer, set to the earlier of the machine's next deadline and the host's own housekeeping.
 * Deadlines are absolute, so a late wake-up does not delay the following ones. When a deadline is postponed,
 * the timer is set again only after it has fired, because Node would wake up for a cancelled timer too.
 *
 * A late wake-up says nothing about the peers, because their datagrams may be waiting in the sockets. After
 * a wake-up that is more than `lateWakeUp` late, the loop first reads the sockets and then reports the
 * deadline. Node runs timers before it polls sockets, and `setImmediate` after that.
 */

import { earliest, elapsed, type Instant, type Millis, millis } from "../../protocol/units.ts"
import type { NodeEffect } from "../core/step/effects.ts"
import type { NodeEvent } from "../core/step/events.ts"

/** The state machine that the loop runs: the core, or a stand-in in tests. */
export interface Machine {
  step(event: NodeEvent, now: Instant): readonly NodeEffect[]
  nextDeadline(): Instant | undefined
}

/** The host's own work, such as health samples and status reports. */
export interface Housekeeping {
  /** The latest time for the next run. */
  next(): Instant
  /**
   * From this time on, the work runs if the loop is awake anyway. A separate wake-up would cost more than the
   * work itself.
   */
  from(): Instant
  run(now: Instant): void
}

export interface RunLoopOptions {
  readonly machine: Machine
  readonly now: () => Instant
  /**
   * Executes one effect. May call `deliver`; that event is queued until all effects of the current event are
   * done.
   */
  readonly perform: (effect: NodeEffect) => void
  /** Called before each event. If it returns an event, that one is handled first (SPEC H13). */
  readonly before?: () => NodeEvent | undefined
  /** Called after each event, when all its effects are done. */
  readonly completed?: (event: NodeEvent, effects: readonly NodeEffect[], at: Instant) => void
  readonly housekeeping?: Housekeeping
  /** Converts a wait measured by `now` into one for `setTimeout`, which uses another clock. */
  readonly timerFor?: (wait: number) => number
  /** Called with the error after the loop has stopped. */
  readonly failed: (cause: unknown) => void
}

/**
 * Lateness in ms from which sockets are read before a deadline is reported (SPEC H8). It is more than a
 * timer's rounding, and less than the shortest `retransmit_ms`.
 */
const lateWakeUp = millis(2)

/** Minimum and maximum sleep in ms. Node's timers use whole milliseconds and overflow at 24.8 days. */
const timerMin = 1
const timerMax = 60_000

export class RunLoop {
  readonly #options: RunLoopOptions
  readonly #queue: NodeEvent[] = []
  #timer: NodeJS.Timeout | undefined
  #draining: NodeJS.Immediate | undefined
  /** The instant that the timer is set to. */
  #armed: Instant | undefined
  /** The instant of the next work, which is not before `#armed`. */
  #wanted: Instant | undefined
  /** The machine's next deadline when the timer was last set. */
  #deadline: Instant | undefined
  /**
   * When the loop should wake up. A deadline that had already passed when it was set adds no lateness.
   */
  #due: Instant | undefined
  #state: "idle" | "stepping" | "stopped" = "idle"
  #worstLateness = 0
  /** Number of wake-ups for due work. Thousands per second mean that a deadline is never cleared. */
  wakeUps = 0

  constructor(options: RunLoopOptions) {
    this.#options = options
  }

  /** Executes the state machine's initial effects and sets the first timer. */
  start(effects: readonly NodeEffect[]): void {
    this.#guarded(() => {
      for (const effect of effects) this.#options.perform(effect)
    })
    this.#drainQueue()
  }

  /** Delivers an event to the state machine: immediately, or after the current event. */
  deliver(event: NodeEvent): void {
    if (this.#state === "stopped") return
    this.#queue.push(event)
    if (this.#state === "idle") this.#drainQueue()
  }

  /** Call if the housekeeping has new work that no event has caused. */
  wake(): void {
    if (this.#state === "idle") this.#drainQueue()
  }

  stop(): void {
    this.#state = "stopped"
    this.#queue.length = 0
    clearTimeout(this.#timer)
    clearImmediate(this.#draining)
  }

  /** The worst lateness of a wake-up since the last call. */
  takeWorstLateness(): Millis {
    const worst = this.#worstLateness
    this.#worstLateness = 0
    return millis(worst)
  }

  #drainQueue(): void {
    this.#guarded(() => {
      this.#processEvents()
      const { housekeeping, now } = this.#options
      const at = now()
      if (housekeeping === undefined || !this.#isRunning() || at < housekeeping.from()) return
      housekeeping.run(at)
      this.#processEvents()
    })
    this.#arm()
  }

  #processEvents(): void {
    for (let event = this.#next(); event !== undefined; event = this.#next()) {
      const at = this.#options.now()
      const effects = this.#options.machine.step(event, at)
      for (const effect of effects) this.#options.perform(effect)
      this.#options.completed?.(event, effects, at)
    }
  }

  #next(): NodeEvent | undefined {
    if (this.#queue.length === 0) return undefined
    return this.#options.before?.() ?? this.#queue.shift()
  }

  /** An error here is a broken invariant. The loop stops, and the node's rights expire at their deadlines. */
  #guarded(work: () => void): void {
    if (this.#state === "stopped") return
    this.#state = "stepping"
    try {
      work()
      if (this.#isRunning()) this.#state = "idle"
    } catch (cause) {
      this.stop()
      this.#options.failed(cause)
    }
  }

  /** An effect (`exit`) may have stopped the loop, which the compiler cannot see. */
  #isRunning(): boolean {
    return this.#state !== "stopped"
  }

  #arm(): void {
    if (this.#state === "stopped" || this.#draining !== undefined) return
    this.#deadline = this.#options.machine.nextDeadline()
    const next = earliest(this.#deadline, this.#options.housekeeping?.next())
    const isArmed = this.#timer !== undefined && next !== undefined
    if (isArmed && next === this.#wanted) return
    const now = this.#options.now()
    this.#wanted = next
    this.#due = next !== undefined && next < now ? now : next
    if (isArmed && this.#armed !== undefined && this.#armed <= next) return
    clearTimeout(this.#timer)
    this.#setTimer(now)
  }

  #setTimer(now: Instant): void {
    const next = this.#wanted
    this.#armed = next
    const { timerFor = (wait: number) => wait } = this.#options
    const wait = next === undefined ? timerMax : Math.ceil(timerFor(elapsed(now, next)))
    this.#timer = setTimeout(() => this.#wake(), Math.min(Math.max(wait, timerMin), timerMax))
  }

  #wake(): void {
    this.#timer = undefined
    const now = this.#options.now()
    if (this.#due !== undefined && now < this.#due) {
      this.#setTimer(now)
      return
    }
    this.wakeUps += 1
    const late = this.#due === undefined ? 0 : elapsed(this.#due, now)
    this.#worstLateness = Math.max(this.#worstLateness, late)
    if (late <= lateWakeUp) {
      this.#work()
      return
    }
    this.#draining = setImmediate(() => {
      this.#draining = undefined
      this.#deadline = this.#options.machine.nextDeadline()
      this.#work()
    })
  }

  #work(): void {
    if (this.#state === "stopped") return
    if (this.#deadline !== undefined && this.#options.now() >= this.#deadline)
      this.#queue.push({ kind: "deadline-reached" })
    this.#drainQueue()
  }
}
