/**
 * Faults at a known point of the victim's heartbeat cycle. The time of a takeover varies by a whole heartbeat with that point,
 * so systems can only be compared if their faults come at the same points.
 */
import { join } from "node:path"
import { Child } from "../../support/cluster/child.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import type { Stage } from "../../support/virtual-ips/stage.ts"
import type { Order } from "./injector.ts"

export type Fault = "link-down" | "kill" | "stop"

const signals = { "link-down": undefined, kill: "SIGKILL", stop: "SIGSTOP" } as const
/** Fractions of the golden ratio fall evenly into every interval. */
export const goldenRatio = 0.618_033_988_75

export class Faults {
  readonly #stage: Stage
  readonly #injector: Child
  /** The injector reports when it is ready, and then the time of each fault. */
  readonly #reports: number[] = []

  private constructor(stage: Stage) {
    this.#stage = stage
    const inSwitch = [
      "ip",
      "netns",
      "exec",
      stage.network.switchName,
      "chrt",
      "--fifo",
      "--reset-on-fork",
      "70",
    ]
    this.#injector = new Child({
      name: "injector",
      program: [...inSwitch, process.execPath, join(import.meta.dirname, "injector.ts")],
      logFile: join(stage.directory, "injector.log"),
      ipc: true,
    })
    this.#injector.process.on("message", (at) => this.#reports.push(Number(at)))
  }

  static async open(stage: Stage): Promise<Faults> {
    const faults = new Faults(stage)
    await faults.#nextReport()
    return faults
  }

  /** The same `repeat` always hits the same fraction of `heartbeat`. Resolves with the time of the fault. */
  cause(fault: Fault, node: string, repeat: number, heartbeat: number): Promise<number> {
    const machine = this.#stage.machines.of(node)
    this.#injector.process.send({
      port: this.#stage.network.portOf(node),
      address: machine.address,
      delay: ((0.5 + repeat * goldenRatio) % 1) * heartbeat,
      signal: signals[fault],
      processes: machine.processes(),
    } satisfies Order)
    return this.#nextReport()
  }

  close(): Promise<void> {
    return this.#injector.kill()
  }

  #nextReport(): Promise<number> {
    const instead = (): string => this.#injector.lastWords()
    return waitFor({ what: "the injector reports", limit: 20_000, instead }, () => this.#reports.shift())
  }
}
