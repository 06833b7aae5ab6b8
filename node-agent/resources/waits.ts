/**
 * Names what an instance is waiting for, in the log and in the status, once that has taken a second (SPEC
 * RS30.1). It only reports: whoever waits also has to see that the wait ends.
 */
import { elapsed } from "../../protocol/units.ts"
import type { InstanceNote } from "../core/step/replica.ts"
import { monotonicNow } from "../host/kernel/clock.ts"

/** Time in ms after which a wait is shown. */
export const shownAfter = 1_000

/** What follows "waiting for". A function is asked again whenever the name is shown. */
export type WaitName = string | (() => string)

interface Wait {
  readonly name: () => string
  isShown: boolean
}

export class Waits {
  /** Called when a wait appears in `notes` or leaves them. */
  changed: () => void = () => undefined
  readonly #log: (text: string) => void
  /** In the order in which they began. */
  readonly #open = new Set<Wait>()

  constructor(log: (text: string) => void) {
    this.#log = log
  }

  async during<T>(what: WaitName, work: () => Promise<T>): Promise<T> {
    const wait: Wait = { name: typeof what === "string" ? () => what : what, isShown: false }
    const from = monotonicNow()
    let logged = ""
    const timer = setTimeout(() => {
      wait.isShown = true
      logged = wait.name()
      this.#log(`waiting for ${logged}`)
      this.changed()
    }, shownAfter).unref()
    this.#open.add(wait)
    try {
      return await work()
    } finally {
      clearTimeout(timer)
      this.#open.delete(wait)
      if (wait.isShown) {
        this.#log(`waited ${(elapsed(from, monotonicNow()) / 1_000).toFixed(1)} s for ${logged}`)
        this.changed()
      }
    }
  }

  /** Of nested waits, the one that began last says most. */
  get notes(): readonly InstanceNote[] {
    const wait = [...this.#open].findLast(({ isShown }) => isShown)
    return wait === undefined
      ? []
      : [{ topic: "waiting", effect: "info", text: `waiting for ${wait.name()}` }]
  }
}
