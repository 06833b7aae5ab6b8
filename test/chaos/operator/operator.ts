/** The person at the terminal. The checks ask here what is meant to be down, because the product may be wrong about it. */

import { setTimeout as sleep } from "node:timers/promises"
import type { Agent } from "../../support/cluster/agent.ts"
import { now } from "../../support/cluster/waiting.ts"
import { Finding } from "../check.ts"
import type { Status } from "../displays/displays.ts"
import type { Scene } from "../scene.ts"
import { Notebook } from "./notebook.ts"
import { type Ending, type Interruption, type } from "./terminal.ts"

/** Time in ms after the repair in which a command has to be accepted. */
const acceptedWithin = 120_000

/** Advice that takes back what an operator did. Other advice would hide that the cluster does not recover by itself. */
const undoing = /quorumbeat (node online [a-z][\w-]*|maintenance off(?: [a-z][\w-]*)?|config resume)/g

export class Operator {
  readonly notebook = new Notebook()
  readonly #scene: Scene
  /** By service: how many orders keep it down, and when the last one was taken back. */
  readonly #orders = new Map<string, { readonly count: number; readonly endedAt: number }>()

  constructor(scene: Scene) {
    this.#scene = scene
  }

  /** Types `quorumbeat` with these words. */
  async type(agent: Agent, words: readonly string[], interruption?: Interruption): Promise<Ending> {
    const noteAnswer = this.notebook.note(words)
    const ending = await type(agent, [process.execPath, this.#scene.lab.program, ...words], interruption)
    noteAnswer(ending)
    const last = ending.output.split("\n").at(-1)
    this.#scene.say(`  ${words.slice(0, 2).join(" ")}: ${ending.status ?? "no exit status"}, ${last}`)
    return ending
  }

  /** Repeats a command after the repair until it succeeds. */
  async insist(agent: Agent, words: readonly string[]): Promise<void> {
    await this.persevere(`quorumbeat ${words.join(" ")} fails on ${agent.name}`, async () => {
      const { status, output } = await this.type(agent, words)
      return status === 0 ? [] : output.split("\n")
    })
  }

  /** Follows the status's advice on these nodes until each has quorum and gives no more of it. */
  async followAdvice(agents: readonly Agent[]): Promise<void> {
    await this.persevere("the status's advice leads nowhere", async () => {
      for (const agent of agents) {
        const status = await this.#scene.displays.status(agent)
        const { kind = "unreachable" } = status?.verdict ?? {}
        if (status === undefined || kind === "no-rights" || kind === "hangs")
          return [`${agent.name}: ${kind}`]
        const advised = adviceIn(status)
        for (const command of advised) await this.type(agent, command.split(" "))
        if (advised.length > 0) return advised.map((command) => `${agent.name} still advises ${command}`)
      }
      return []
    })
  }

  /** `attempt` returns what is still wrong. */
  async persevere(problem: string, attempt: () => Promise<readonly string[]>): Promise<void> {
    const end = now() + acceptedWithin
    for (let wrong = await attempt(); wrong.length > 0; wrong = await attempt()) {
      if (now() > end) throw new Finding(`${problem}, ${acceptedWithin / 1_000} s after the repair`, wrong)
      await this.#scene.revive()
      await sleep(1_500)
    }
  }

  /** From now on the service is meant to be down, until `release`. */
  holdDown(service: string): void {
    this.#count(service, 1)
  }

  release(service: string): void {
    this.#count(service, -1)
  }

  /** Since when the service is meant to run. Infinite if it is meant to be down. */
  wantedSince(service: string): number {
    const { count = 0, endedAt = 0 } = this.#orders.get(service) ?? {}
    return count > 0 ? Number.POSITIVE_INFINITY : endedAt
  }

  #count(service: string, change: number): void {
    this.#orders.set(service, { count: (this.#orders.get(service)?.count ?? 0) + change, endedAt: now() })
  }
}

function adviceIn({ verdict: { not_running, faults, threats } }: Status): readonly string[] {
  const advice = [...not_running, ...faults, ...threats].map(({ fix }) => fix).join("\n")
  return [...new Set([...advice.matchAll(undoing)].map(([, command = ""]) => command))]
}
