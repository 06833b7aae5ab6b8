/** One system on a stage: its owner fails again and again, and the client's answers show what happened. */
import { setTimeout as sleep } from "node:timers/promises"
import { now } from "../../support/cluster/waiting.ts"
import type { Answer } from "../../support/virtual-ips/answers.ts"
import type { Stage } from "../../support/virtual-ips/stage.ts"
import type { PhaseTimes } from "../phases.ts"
import type { Faults } from "./faults.ts"
import { restart, type System, whole } from "./system.ts"

export const cases = ["link-down", "first", "kill", "stop"] as const
export type Case = (typeof cases)[number]

export interface Trial {
  /** The longest time without an answer that the client saw, from the fault on. */
  readonly outage: number
  /** How long two nodes answered. */
  readonly together: number
  readonly phases: PhaseTimes | undefined
}

export const startLimit = 180_000
const takeoverLimit = 30_000
/** What two nodes do at the same time, and what a late announcement does to the client, takes a moment to show. */
export const watchedAfter = 300
/** Milliseconds without a change before a fault. Processes that have just started get longer. */
const rest = { replugged: 200, restarted: 1_000 }
/** After this many pulled cables all machines restart. With one more, Quorumbeat holds a node out as flapping (SPEC R17). */
const pullsMax = 5

export class Trials {
  readonly #system: System
  readonly #stage: Stage
  readonly #faults: Faults
  /** The last fault, which is undone only if another one follows. */
  #broken: { readonly node: string; readonly isUnplugged: boolean } | undefined
  #pulls = 0

  /** The system must have been started. */
  constructor(system: System, stage: Stage, faults: Faults) {
    this.#system = system
    this.#stage = stage
    this.#faults = faults
  }

  async run(kind: Case, repeat: number): Promise<Trial> {
    await this.#mend(kind)
    const owner = await this.#stage.settled(takeoverLimit)
    const fault = kind === "first" ? "link-down" : kind
    const before = this.#stage.answers.all().length
    const at = await this.#faults.cause(fault, owner, repeat, this.#system.heartbeat)
    this.#broken = { node: owner, isUnplugged: fault === "link-down" }
    if (this.#broken.isUnplugged) this.#pulls += 1
    const answers = (): readonly Answer[] => this.#stage.answers.all().slice(before)
    const first = await takeover(answers, owner, at)
    await sleep(watchedAfter)
    const last = answers().findLast(({ node }) => node === owner)
    return {
      outage: this.#stage.answers.outage("ipv4", at),
      together: Math.max((last?.at ?? 0) - first.at, 0),
      phases: this.#system.phases?.(first.node, at, first.at),
    }
  }

  /** Before a first takeover all machines restart, so that the successor has never run the service. */
  async #mend(next: Case): Promise<void> {
    const [system, stage, broken] = [this.#system, this.#stage, this.#broken]
    if (broken === undefined) return await sleep(rest.restarted)
    const areAllDue = next === "first" || this.#pulls >= pullsMax
    if (areAllDue) this.#pulls = 0
    if (areAllDue || !broken.isUnplugged) {
      await restart(system, stage, areAllDue ? stage.nodes : [broken.node], startLimit)
      return await sleep(rest.restarted)
    }
    stage.machines.of(broken.node).plug()
    await whole(system, stage, startLimit)
    await sleep(rest.replugged)
  }
}

/** The first answer of another node, once the client gets replies again. Looks seldom, to leave the cores to the system. */
async function takeover(answers: () => readonly Answer[], owner: string, at: number): Promise<Answer> {
  while (now() - at < takeoverLimit) {
    await sleep(100)
    const later = answers()
    const first = later.find(({ node }) => node !== owner)
    const heard = later.findLast(({ way }) => way === "kernel")
    if (first !== undefined && first.at < at) throw new Error(`${first.node} answered before ${owner} failed`)
    if (first !== undefined && heard !== undefined && heard.at >= first.at) return first
  }
  throw new Error(`no takeover from ${owner} within ${takeoverLimit} ms`)
}
