/**
 * `<state dir>/last-run.json` tells the next start how this run ended (SPEC A26). While the agent runs, the
 * file says that it has crashed, and a clean stop corrects that. Only an alert depends on the file, so
 * nothing waits for a write, and a missing or damaged file means that the end is unknown.
 */
import { readFileSync } from "node:fs"
import { rm } from "node:fs/promises"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import type { Incarnation } from "../../protocol/units.ts"
import { type LastRun, unknownRun } from "../core/step/blackout-state.ts"
import { replaceFile } from "../host/files/replace.ts"

/** In ms. A disk that hangs must not keep the agent from exiting. */
const finishTimeout = 5_000

export class LastRunFile {
  readonly #path: string
  #text: string | undefined
  /** The file says that this run has crashed. */
  #saysCrashed = false
  #writes: Promise<void> = Promise.resolve()

  constructor(directory: string) {
    this.#path = join(directory, "last-run.json")
  }

  /** `previous` is the incarnation in `state.json`. It differs from the file's after an older agent ran. */
  read(previous: Incarnation | undefined): LastRun {
    try {
      const { format, incarnation, ring, hasCrashed } = JSON.parse(readFileSync(this.#path, "utf8"))
      const isValid = format === 1 && incarnation === previous && Number.isSafeInteger(ring)
      return isValid ? { ring, hasCrashed: hasCrashed === true } : unknownRun
    } catch {
      return unknownRun
    }
  }

  /** Writes only a change, or after a failure. */
  write(incarnation: Incarnation, run: LastRun): void {
    const text = `${JSON.stringify({ format: 1, incarnation, ...run })}\n`
    if (text === this.#text) return
    this.#text = text
    this.#writes = this.#writes.then(() => this.#replace(text, run))
  }

  async finish(): Promise<void> {
    await Promise.race([this.#writes, sleep(finishTimeout, undefined, { ref: false })])
  }

  async #replace(text: string, { hasCrashed }: LastRun): Promise<void> {
    try {
      await replaceFile(this.#path, text, { mode: 0o600, survives: "replacement" })
      this.#saysCrashed = hasCrashed
    } catch {
      this.#text = undefined
      // The old content could turn a clean stop into a crash. The writer of `state.json` reports the disk.
      if (this.#saysCrashed && !hasCrashed) await rm(this.#path, { force: true }).catch(() => undefined)
    }
  }
}
