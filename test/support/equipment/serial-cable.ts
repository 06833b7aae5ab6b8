/**
 * A null-modem cable between two pseudo-terminals, which can be disturbed. A process of its own carries the bytes
 * at real-time priority, because a busy test or machine would stall the line.
 */
import { type ChildProcess, fork } from "node:child_process"
import { once } from "node:events"
import { join } from "node:path"

/** `noisy`: bytes are lost, added and changed. `stalled`: they wait until the state changes. */
export type CableState = "sound" | "noisy" | "stalled"

export class SerialCable {
  readonly #process: ChildProcess

  /** The devices appear at these paths. */
  constructor(paths: readonly [string, string]) {
    this.#process = fork(join(import.meta.dirname, "serial-cable-process.ts"), paths, {
      execPath: "chrt",
      execArgv: ["--rr", "40", process.execPath, "--single-threaded-gc"],
    })
  }

  /** Returns how many bytes went over the cable so far. */
  async turn(state: CableState): Promise<number> {
    this.#process.send(state)
    const [carried] = await once(this.#process, "message")
    return Number(carried)
  }

  remove(): void {
    this.#process.disconnect()
  }
}
