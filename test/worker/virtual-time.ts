/**
 * Virtual time for an object in the real runtime. The Worker's clock, timers and waits advance only in `run`,
 * which also fires the alarm when it is due. Storage, requests and streams work as usual.
 */
import { runDurableObjectAlarm, runInDurableObject } from "cloudflare:test"
import { vi } from "vitest"
import type { TestCluster } from "./witness-client.ts"

/** Real time that the runtime gets in each step of virtual time. */
const settleMs = 4
/** Shorter timers stay real, because the runtime and the tests use them. */
const virtualFromMs = 50

const real = {
  wait: scheduler.wait.bind(scheduler),
  setTimeout: globalThis.setTimeout,
  clearTimeout: globalThis.clearTimeout,
}

export class VirtualTime {
  readonly #cluster: TestCluster
  readonly #alarms = new Set<Promise<unknown>>()

  constructor(cluster: TestCluster) {
    this.#cluster = cluster
  }

  /** Starts virtual time, which ends with `vi.useRealTimers()`. Tests catch requests by a spy on `fetch`. */
  static begin(start: number): void {
    vi.useFakeTimers({ toFake: ["Date"], now: start })
    vi.spyOn(scheduler, "wait").mockImplementation((delay, options) =>
      waitUntil(Date.now() + delay, options?.signal),
    )
    const stops = new Map<unknown, AbortController>()
    vi.spyOn(globalThis, "setTimeout").mockImplementation(((run: () => void, delay = 0, ...rest: []) => {
      if (delay < virtualFromMs) return real.setTimeout(run, delay, ...rest)
      const stop = new AbortController()
      const timer = { virtual: true }
      stops.set(timer, stop)
      waitUntil(Date.now() + delay, stop.signal).then(run, () => undefined)
      return timer
    }) as never)
    vi.spyOn(globalThis, "clearTimeout").mockImplementation(((timer: never) => {
      const stop = stops.get(timer)
      if (stop === undefined) real.clearTimeout(timer)
      else stop.abort()
      stops.delete(timer)
    }) as never)
  }

  /** Advances the time in steps, in which everything that is due happens. */
  async run(milliseconds: number, stepMs = 250): Promise<void> {
    for (const end = Date.now() + milliseconds; Date.now() < end;) {
      vi.setSystemTime(Date.now() + Math.min(stepMs, end - Date.now()))
      await this.#fireAlarm()
      await real.wait(settleMs)
    }
  }

  async #fireAlarm(): Promise<void> {
    const at = await runInDurableObject(this.#cluster.stub, (_instance, { storage }) => storage.getAlarm())
    if (at === null || at > Date.now() || this.#alarms.size > 0) return
    const alarm = runDurableObjectAlarm(this.#cluster.stub).finally(() => this.#alarms.delete(alarm))
    this.#alarms.add(alarm)
  }
}

/**
 * Polls the virtual clock, so that the code after the wait runs in the context of the caller. What still waits
 * when virtual time ends is due then.
 */
async function waitUntil(at: number, signal: AbortSignal | undefined): Promise<void> {
  while (Date.now() < at && vi.isFakeTimers()) {
    if (signal?.aborted) throw new Error("aborted")
    await real.wait(1)
  }
}

/** The answer of a service that hangs. It fails only when the caller gives up. */
export function hanging(init: RequestInit | undefined): Promise<Response> {
  return new Promise((_, reject) => {
    init?.signal?.addEventListener("abort", () => reject(init.signal?.reason))
  })
}
