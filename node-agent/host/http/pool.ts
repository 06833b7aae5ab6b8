/**
 * The connections to one server. A connection that opens too late for its request is kept for the next one.
 */
import { err, ok, type Result } from "../../../protocol/result.ts"
import { type AdjustedInstant, elapsed } from "../../../protocol/units.ts"
import type { PostFault } from "../../status/report/witness-faults.ts"
import { monotonicNow } from "../kernel/clock.ts"
import type { Connection, Dialer } from "./dialer.ts"

// All times are in ms.
const openingTimeout = 20_000
const refreshInterval = 30_000
/** TCP keepalives hold the entries of NAT routers, and detect a connection that has silently died. */
const keepAliveAfter = 5_000
/** The pause before a spare connection is opened doubles while spares fail or are closed at once. */
const sparePause = { min: 500, max: 30_000 }
const shortLife = 4_000
/** The caller's own timer would report a plain timeout, so a missing address is reported before it. */
const lookupMargin = 100
const idleMax = 2

/** `wasIdle`: the server may have closed the connection without this side knowing. */
type Taken = Result<Connection & { readonly wasIdle: boolean }, PostFault>

interface Idle {
  readonly connection: Connection
  readonly since: AdjustedInstant
  readonly discard: () => void
}

export class Pool {
  readonly #url: URL
  readonly #dialer: Dialer
  readonly #all = new Set<Connection["socket"]>()
  readonly #openings = new Set<AbortController>()
  readonly #waiting = new Set<(taken: Taken) => void>()
  #idle: readonly Idle[] = []
  #refreshedAt = monotonicNow()
  #keepsSpare = false
  #spareTimer: NodeJS.Timeout | undefined
  #sparePause = sparePause.min

  constructor(url: URL, dialer: Dialer) {
    this.#url = url
    this.#dialer = dialer
  }

  /** An idle connection, or the first that becomes available. The caller releases or destroys it. */
  take(timeout: AdjustedInstant, signal?: AbortSignal): Promise<Taken> {
    if (elapsed(this.#refreshedAt, monotonicNow()) >= refreshInterval) {
      this.#refreshedAt = monotonicNow()
      this.#dialer.refresh(this.#url)
    }
    const idle = this.#idle.findLast(({ connection }) => connection.socket.writable)
    if (idle !== undefined) {
      this.#remove(idle)
      return Promise.resolve(ok({ ...idle.connection, wasIdle: true }))
    }
    return this.#wait(timeout, signal, (settle) => {
      this.#waiting.add(settle)
      void this.#open().then((fault) => fault && settle(err(fault)))
    })
  }

  /** Opens a new connection, which replaces the idle ones. Returns it only for its addresses. */
  renew(timeout: AdjustedInstant): Promise<Taken> {
    const began = monotonicNow()
    return this.#wait(timeout, undefined, (settle) => {
      const opened = (connection: Connection): void => {
        this.discardIdle(began)
        settle(ok({ ...connection, wasIdle: false }))
      }
      void this.#open(opened).then((fault) => fault && settle(err(fault)))
    })
  }

  release(connection: Connection, wasIdle = true): void {
    const { socket } = connection
    if (!socket.writable) return void socket.destroy()
    const [waiting] = this.#waiting
    if (waiting !== undefined) return waiting(ok({ ...connection, wasIdle }))
    const discard = (): void => {
      const isShort = elapsed(idle.since, monotonicNow()) < shortLife
      this.#sparePause = isShort ? Math.min(2 * this.#sparePause, sparePause.max) : sparePause.min
      this.#discard(idle)
    }
    const idle: Idle = { connection, since: monotonicNow(), discard }
    // Unrequested data, such as a 408 response, would be taken for the next response.
    socket.on("data", discard).on("end", discard).on("close", discard).unref()
    this.#idle = [...this.#idle, idle]
    for (const oldest of this.#idle.slice(0, -idleMax)) this.#discard(oldest)
  }

  /** Whatever broke one connection has probably broken those that were idle at the time. */
  discardIdle(before: AdjustedInstant): void {
    for (const idle of this.#idle) if (idle.since <= before) this.#discard(idle)
  }

  /** From now on there is an idle connection whenever the server allows it. Opening one sends no request. */
  keepSpare(isWanted: boolean): void {
    this.#keepsSpare = isWanted
    this.#planSpare()
  }

  close(): void {
    this.keepSpare(false)
    for (const opening of this.#openings) opening.abort()
    for (const socket of this.#all) socket.destroy()
  }

  #wait(
    timeout: AdjustedInstant,
    signal: AbortSignal | undefined,
    begin: (settle: (taken: Taken) => void) => void,
  ): Promise<Taken> {
    return new Promise((resolve) => {
      const settle = (taken: Taken): void => {
        for (const timer of timers) clearTimeout(timer)
        signal?.removeEventListener("abort", abort)
        this.#waiting.delete(settle)
        resolve(taken)
      }
      const abort = (): void => settle(err("network-abort_err"))
      const checkLookup = (): void => {
        const fault = this.#dialer.lookupFault(this.#url)
        if (fault !== undefined) settle(err(fault))
      }
      const left = timeLeft(timeout)
      const timers = [
        setTimeout(checkLookup, Math.max(left - lookupMargin, left / 2)),
        setTimeout(() => settle(err("timeout")), left),
      ]
      signal?.addEventListener("abort", abort)
      if (signal?.aborted) abort()
      else begin(settle)
    })
  }

  async #open(onOpen?: (connection: Connection) => void): Promise<PostFault | undefined> {
    const opening = new AbortController()
    const timer = setTimeout(() => opening.abort(), openingTimeout)
    this.#openings.add(opening)
    const opened = await this.#dialer.open(this.#url, opening.signal)
    this.#openings.delete(opening)
    clearTimeout(timer)
    if (opened.kind === "error")
      return opened.error === "timeout" ? (this.#dialer.lookupFault(this.#url) ?? "timeout") : opened.error
    const { socket } = opened.value
    this.#all.add(socket)
    socket.setKeepAlive(true, keepAliveAfter).once("close", () => this.#all.delete(socket))
    onOpen?.(opened.value)
    this.release(opened.value, false)
    return undefined
  }

  #remove(idle: Idle): void {
    const { connection, discard } = idle
    connection.socket.off("data", discard).off("end", discard).off("close", discard).ref()
    this.#idle = this.#idle.filter((each) => each !== idle)
    this.#planSpare()
  }

  #discard(idle: Idle): void {
    this.#remove(idle)
    idle.connection.socket.destroy()
  }

  #planSpare(): void {
    clearTimeout(this.#spareTimer)
    if (!this.#keepsSpare || this.#idle.length > 0) return
    this.#spareTimer = setTimeout(async () => {
      if (this.#idle.length > 0) return
      const fault = await this.#open()
      if (fault !== undefined) this.#sparePause = Math.min(2 * this.#sparePause, sparePause.max)
      this.#planSpare()
    }, this.#sparePause).unref()
  }
}

/** In ms, for a timer. */
export function timeLeft(timeout: AdjustedInstant): number {
  return Math.max(Math.ceil(elapsed(monotonicNow(), timeout)), 0)
}
