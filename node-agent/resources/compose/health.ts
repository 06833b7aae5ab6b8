/**
 * Finds containers that have processes but do not serve: paused ones, and those whose own healthcheck fails
 * (SPEC CT10). Only the engine knows the latter. It may hang, so no check waits for its answer.
 */
import { endings } from "../../../protocol/public-phrases.ts"
import type { Container } from "./engine.ts"

/** Time in ms between two questions to the engine. It is the default interval of a healthcheck. */
const healthInterval = 30_000

export class Health {
  readonly #list: () => Promise<readonly Container[]>
  #running: readonly Container[] = []
  #paused: readonly Container[] = []
  /** The ids in the engine's last answer. */
  #unhealthy: readonly string[] = []
  /** A `performance.now()`. */
  #askAt = 0

  constructor(list: () => Promise<readonly Container[]>) {
    this.#list = list
  }

  see({ own, paused }: { readonly own: readonly Container[]; readonly paused: readonly Container[] }): void {
    this.#running = own.filter(({ isOneOff }) => !isOneOff)
    this.#paused = paused
    const hasHealthcheck = this.#running.some(({ health }) => health !== "unchecked")
    if (hasHealthcheck && performance.now() >= this.#askAt) void this.#ask()
  }

  get problem(): string | undefined {
    const problems = this.#running.flatMap(({ id, name }) => {
      if (this.#paused.some((each) => each.id === id)) return `${endings.containerIs("paused")}: ${name}`
      return this.#unhealthy.includes(id) ? `${endings.containerIs("unhealthy")}: ${name}` : []
    })
    return problems.toSorted().join("; ") || undefined
  }

  async #ask(): Promise<void> {
    this.#askAt = Number.POSITIVE_INFINITY
    // The last answer of a silent engine holds. The review of the stack reports the silence.
    const all = await this.#list().catch(() => undefined)
    if (all !== undefined) this.#unhealthy = all.flatMap(({ id, health }) => (health === "failing" ? id : []))
    this.#askAt = performance.now() + healthInterval
  }
}
