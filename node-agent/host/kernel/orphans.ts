/**
 * Reaps orphaned processes (SPEC H19).
 *
 * As PID 1 of a container, the agent inherits every process whose parent has exited, for example a service's
 * daemon. A zombie keeps its process id until its parent reaps it.
 *
 * Node reaps only the processes that it started, which is how it gets their exit status. This module
 * therefore only peeks at those and never reaps them.
 */

import type { Native, NativeFunction } from "./native.ts"
import { unlessRefused } from "./native.ts"

/** Limit per call of `collect`. The rest are reaped by the next call. */
const collectedMax = 1_000

/** Values of sys/wait.h, the same on x64 and arm64. */
const anyProcess = 0
const oneProcess = 1
const noWaiting = 0x1
const ended = 0x4
const peekOnly = 0x0100_0000
/** Size of `siginfo_t`, and the offset of its process id. */
const informationBytes = 128
const pidOffset = 16

export class Orphans {
  /** The child that Node started and will reap. */
  own: number | undefined
  readonly #waitid: NativeFunction

  constructor(native: Native) {
    this.#waitid = native.declare("waitid", "int", ["int", "unsigned", "bytes", "int"])
  }

  /** Call about once a second. Never blocks or throws. `others` are further children that Node started. */
  collect(others: readonly number[] = []): void {
    for (let count = 0; count < collectedMax; count += 1) {
      const pid = this.#ended(anyProcess, 0, peekOnly)
      // Node reaps its own child in this turn or the next.
      if (pid === 0 || pid === this.own || others.includes(pid)) return
      this.#ended(oneProcess, pid, 0)
    }
  }

  /** Returns the id of a child that has exited, or 0 if there is none. */
  #ended(kind: number, id: number, option: number): number {
    const information = Buffer.alloc(informationBytes)
    // Refused if this process has no children at all.
    unlessRefused(() => this.#waitid(kind, id, information, ended | noWaiting | option))
    return information.readInt32LE(pidOffset)
  }
}
