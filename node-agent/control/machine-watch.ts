/**
 * Periodically runs the checks of `quorumbeat doctor` for things that wear out or fill up: optics, cables,
 * memory, cooling, disks and load. Reports a fault once two checks in a row have found it, and reports when
 * all faults have cleared.
 */

import { parseJson } from "../../protocol/json.ts"
import type { ControlEvent } from "./messages.ts"

export const watchedChecks = [
  "optical-power",
  "interface-errors",
  "memory-errors",
  "cpu-throttling",
  "cpu-pressure",
  "memory-pressure",
  "io-pressure",
  "disk-space",
]

/** In ms. Each run takes about half a second of CPU time. */
const interval = 300_000

export interface MachineWatchOptions {
  /** Runs the checks and returns their JSON output, which is empty if they failed. */
  readonly check: () => Promise<string>
  readonly emit: (event: ControlEvent) => void
  readonly interval?: number
}

interface Row {
  readonly id: string
  readonly verdict: string
  readonly unknown?: boolean
  readonly found: string
}

export class MachineWatch {
  readonly #options: MachineWatchOptions
  readonly #timer: NodeJS.Timeout
  /** Faults that the last run found, by check. */
  #seen: ReadonlySet<string> = new Set()
  /** Checks whose faults were reported and are still there. */
  faults: ReadonlySet<string> = new Set()

  constructor(options: MachineWatchOptions) {
    this.#options = options
    this.#timer = setInterval(() => void this.#look(), options.interval ?? interval)
    this.#timer.unref()
  }

  close(): void {
    clearInterval(this.#timer)
  }

  async #look(): Promise<void> {
    const rows = parseJson<readonly Row[]>(await this.#options.check())
    if (rows === undefined) return
    // A check that could not tell neither raises a fault nor clears one.
    const wrong = rows.filter(({ id, verdict, unknown }) =>
      unknown ? this.faults.has(id) : verdict !== "pass",
    )
    const now = new Set(wrong.map(({ id }) => id))
    const lasting = new Set([...now].filter((id) => this.#seen.has(id)))
    for (const id of lasting) {
      if (this.faults.has(id)) continue
      const found = wrong.flatMap((row) => (row.id === id ? [row.found] : [])).join("; ")
      this.#options.emit({ kind: "machine-checked", fault: `${id}: ${found}` })
    }
    if (this.faults.size > 0 && now.size === 0)
      this.#options.emit({ kind: "machine-checked", fault: undefined })
    this.#seen = now
    this.faults = new Set([...this.faults, ...lasting].filter((id) => now.has(id)))
  }
}
