/**
 * The CPU time that agents need. An agent handles one event at a time, and agents may have to share cores. It
 * keeps its core until it has nothing left to do, as a process does under SCHED_FIFO.
 *
 * Datagrams and timers are charged, because nearly all steps are theirs. A step takes effect when it begins,
 * but its datagrams leave only when their CPU time has been spent.
 */
import type { Host } from "./machine.ts"

export interface CpuCost {
  /** In ms, for each step. */
  readonly step: number
  /** In ms, for each datagram that a step sends. The default is a quarter of a step. */
  readonly send?: number
  /** Number of cores that all agents share. By default, each agent has its own. */
  readonly cores?: number
}

/** A socket's buffer holds about this many datagrams. The kernel drops further ones. */
const backlogMax = 2_000

/** The events that wait for one process of an agent. */
interface Backlog {
  readonly host: Host
  readonly life: number
  readonly steps: (() => void)[]
  /** The timer has fired, and its step is waiting. */
  isWoken: boolean
  /** The process has a core, or waits for one. */
  isRunnable: boolean
}

export class Processors {
  /** Undefined: steps take no time. May be changed during a run. */
  cost: CpuCost | undefined
  /** CPU time of all agents so far, in ms. */
  used = 0
  readonly #after: (delay: number, run: () => void) => void
  readonly #backlogs = new Map<Host, Backlog>()
  readonly #waitingForCore: Backlog[] = []
  #busyCores = 0
  /** CPU time of the step that is running. Undefined between steps. */
  #spent: number | undefined

  constructor(cost: CpuCost | undefined, after: (delay: number, run: () => void) => void) {
    this.cost = cost
    this.#after = after
  }

  /** Runs the step for a datagram when the agent has a core and has handled its earlier events. */
  run(host: Host, step: () => void): void {
    if (this.#isFree()) step()
    else if (this.#backlogOf(host).steps.length < backlogMax) this.#add(this.#backlogOf(host), step)
  }

  /** The same for the agent's timer, which is never dropped and waits only once. */
  wake(host: Host, step: () => void): void {
    if (this.#isFree()) return step()
    const backlog = this.#backlogOf(host)
    if (backlog.isWoken) return
    backlog.isWoken = true
    this.#add(backlog, () => {
      backlog.isWoken = false
      step()
    })
  }

  #isFree(): boolean {
    return this.cost === undefined && this.#busyCores === 0
  }

  #add(backlog: Backlog, step: () => void): void {
    if (backlog.host.node === undefined) return
    backlog.steps.push(step)
    if (backlog.isRunnable) return
    backlog.isRunnable = true
    this.#waitingForCore.push(backlog)
    this.#assignCores()
  }

  /** Charges the running step for one datagram. Returns the time in ms until the datagram leaves. */
  send(): number {
    if (this.#spent === undefined || this.cost === undefined) return 0
    this.#spent += this.cost.send ?? this.cost.step / 4
    return this.#spent
  }

  #backlogOf(host: Host): Backlog {
    const known = this.#backlogs.get(host)
    if (known?.life === host.life) return known
    const backlog = { host, life: host.life, steps: [], isWoken: false, isRunnable: false }
    this.#backlogs.set(host, backlog)
    return backlog
  }

  #assignCores(): void {
    while (this.#busyCores < (this.cost?.cores ?? Number.POSITIVE_INFINITY)) {
      const backlog = this.#waitingForCore.shift()
      if (backlog === undefined) return
      this.#busyCores += 1
      this.#after(0, () => this.#work(backlog))
    }
  }

  #work(backlog: Backlog): void {
    const step = backlog.life === backlog.host.life ? backlog.steps.shift() : undefined
    if (step === undefined) {
      backlog.isRunnable = false
      this.#busyCores -= 1
      this.#assignCores()
      return
    }
    this.#spent = this.cost?.step ?? 0
    step()
    this.used += this.#spent
    this.#after(this.#spent, () => this.#work(backlog))
    this.#spent = undefined
  }
}
