/** The clones of the world's machines (SPEC S29), and the control process that keeps them running. */
import type { ServiceName } from "../../../protocol/units.ts"
import type { CloneOrder, NodeEffect } from "../../core/step/effects.ts"
import type { Environment } from "../environment.ts"
import type { Host } from "../machine.ts"

/** Duration of a start in ms, and the delay before a retry. */
const startTime = 100
const repeatAfter = 1_000

interface Clone {
  readonly order: CloneOrder
  readonly runs: boolean
}

export class WorldClones {
  readonly #clones = new Map<string, Clone>()
  readonly #around: Environment

  constructor(around: Environment) {
    this.#around = around
  }

  has({ config }: Host, service: ServiceName): boolean {
    return config.clones?.some(({ name }) => name === service) ?? false
  }

  carryOut(host: Host, { service, order }: NodeEffect & { readonly kind: "keep-clone" }): void {
    if (!host.control) return
    const runs = this.#clones.get(`${host.id}:${service}`)?.runs ?? false
    this.#clones.set(`${host.id}:${service}`, { order, runs })
    if (order === "stop") this.#become(host, service, false, "in standby")
    else if (order === "run") this.#startAfter(host, service, startTime)
    else this.#become(host, service, runs, runs ? "" : "not running")
  }

  /** The clone crashes, and is restarted. */
  die(host: Host, service: ServiceName): void {
    if (this.#clones.get(`${host.id}:${service}`)?.runs !== true) return
    this.#become(host, service, false, "not running")
    this.#startAfter(host, service, repeatAfter)
  }

  /** The agent exited, and its clones with it. */
  ended(host: Host): void {
    for (const { name } of host.config.clones ?? []) this.#clones.delete(`${host.id}:${name}`)
  }

  #startAfter(host: Host, service: ServiceName, delay: number): void {
    this.#around.after(host, delay, () => {
      if (this.#clones.get(`${host.id}:${service}`)?.order === "run") this.#become(host, service, true, "")
    })
  }

  #become(host: Host, service: ServiceName, runs: boolean, reason: string): void {
    const order = this.#clones.get(`${host.id}:${service}`)?.order ?? "leave"
    this.#clones.set(`${host.id}:${service}`, { order, runs })
    this.#around.tell(host, { kind: "clone-told", service, runs, reason })
  }
}
