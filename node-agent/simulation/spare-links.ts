/** Simulated serial lines and disks, as slow as real ones, with the agent's send queue for each line. */
import type { SpareLink } from "../../protocol/configuration/cluster.ts"
import { draw, type Random } from "../core/step/random.ts"

/** Overhead of a serial line per frame, and per fragment. */
const framing = 4
const pieceBytes = 128
const lineDelay = 1
/** Time to write and read a block, and the poll intervals when the ring does and does not need the disk. */
const diskTime = 4
const diskLooks = { busy: 10, idle: 50 } as const
const diskBusyFor = 1_000

interface Waiting {
  readonly slot: number | undefined
  readonly deliver: () => void
  readonly isStarted: boolean
  readonly left: number
}

interface Scheduler {
  now(): number
  after(delay: number, run: () => void): void
}

export class SpareLinks {
  /** The queue of each line. No entry: the line is free. */
  readonly #lines = new Map<string, readonly Waiting[]>()
  readonly #random: Random
  readonly #around: Scheduler
  #diskBusyUntil = 0

  constructor(random: Random, around: Scheduler) {
    this.#random = random
    this.#around = around
  }

  /** Calls `deliver` when the frame has arrived, and `replaced` if it takes the place of a queued one. */
  carry(
    spare: SpareLink,
    way: string,
    { bytes, slot }: { readonly bytes: Uint8Array; readonly slot?: number },
    { deliver, replaced }: { readonly deliver: () => void; readonly replaced: (slot: number) => void },
  ): void {
    if (spare.kind !== "serial") return this.#around.after(this.#diskDelay(slot), deliver)
    const waiting = this.#lines.get(way)
    const others = (waiting ?? []).filter(
      (each) => slot === undefined || each.slot !== slot || each.isStarted,
    )
    if (slot !== undefined && others.length < (waiting ?? []).length)
      this.#around.after(0, () => replaced(slot))
    this.#lines.set(way, [...others, { slot, deliver, isStarted: false, left: bytes.length + framing }])
    if (waiting === undefined) this.#sendPiece(way, spare.baud)
  }

  #diskDelay(slot: number | undefined): number {
    const now = this.#around.now()
    const looks = this.#diskBusyUntil > now ? diskLooks.busy : diskLooks.idle
    if (slot !== undefined) this.#diskBusyUntil = now + diskBusyFor
    return diskTime + looks * draw(this.#random)
  }

  #sendPiece(way: string, baud: number): void {
    const waiting = this.#lines.get(way) ?? []
    const urgent = waiting.filter(({ slot }) => slot !== undefined)
    const [first, ...others] = urgent.length > 0 ? urgent : waiting
    if (first === undefined) {
      this.#lines.delete(way)
      return
    }
    const next = others.reduce((best, each) => (each.left < best.left ? each : best), first)
    const length = Math.min(next.left, pieceBytes)
    const rest = { ...next, isStarted: true, left: next.left - length }
    this.#lines.set(
      way,
      waiting.map((each) => (each === next ? rest : each)),
    )
    this.#around.after(((length + framing) * 10_000) / baud, () => {
      if (rest.left === 0) {
        this.#lines.set(
          way,
          (this.#lines.get(way) ?? []).filter((each) => each !== rest),
        )
        this.#around.after(lineDelay, next.deliver)
      }
      this.#sendPiece(way, baud)
    })
  }
}
