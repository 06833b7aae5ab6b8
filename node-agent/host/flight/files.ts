/**
 * Flight records on disk: files in the state directory that only their owner can read.
 *
 * Only the newest records are kept, counted separately for requested and automatic ones. An automatic record
 * is skipped if the last one is only seconds old, because that one already shows what led to the event. A
 * record is not written if it would leave little free space, because the durable record needs it more.
 *
 * The ring runs in the same process, so nothing here blocks on the disk unless the process is exiting.
 */
import { mkdirSync, type StatsFs, statfsSync, writeFileSync } from "node:fs"
import { mkdir, readdir, rm, statfs, writeFile } from "node:fs/promises"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { reasonOf } from "../../../protocol/result.ts"
import { elapsed, type Instant, millis } from "../../../protocol/units.ts"
import type { CommandResult, NodeEffect } from "../../core/step/effects.ts"
import { wallNow } from "../kernel/clock.ts"
import type { FlightRecorder } from "./recorder.ts"

const filesMax = 8
const pause = millis(10_000)
/** In ms. */
const takeoverTimeout = 5_000
/**
 * Pauses in ms before an automatic record, and after each of its parts. Formatting takes a processor at
 * real-time priority, which would keep the control process from stopping or starting a service.
 */
const pauses = { before: 100, afterPart: 2 }
const suffix = ".flight"
const directoryMode = { recursive: true, mode: 0o700 } as const
/** The reason of a record that an operator requested. Such records do not evict the records of faults. */
export const asked = "asked"
/**
 * Free space in bytes that a record must leave. The durable record is a few KB and is written next to its old
 * version.
 */
const roomMin = 16 << 20
/** Approximate maximum size of a record. */
const recordMax = 8 << 20

export class FlightFiles {
  readonly #directory: string
  readonly #recorder: FlightRecorder
  readonly #names: { readonly cluster: string; readonly node: string }
  readonly #now: () => Instant
  #last: Instant | undefined

  constructor(
    stateDirectory: string,
    recorder: FlightRecorder,
    names: { readonly cluster: string; readonly node: string },
    now: () => Instant,
  ) {
    this.#directory = join(stateDirectory, "blackbox")
    this.#recorder = recorder
    this.#names = names
    this.#now = now
  }

  /** Calls `keep` shortly after a node is lost, so that the record also shows the failover. */
  noteEffects(effects: readonly NodeEffect[], keep: (reason: string) => void): void {
    const isLost = effects.some((effect) => effect.kind === "log" && effect.event === "node-down")
    if (isLost) setTimeout(() => keep("node-down"), takeoverTimeout).unref()
  }

  /** Writes a record at an operator's request. The result contains its path. */
  keepAsked(): Promise<CommandResult> {
    return this.keep(asked).then(
      (path) => ({ kind: "done", message: path }),
      (cause) => ({ kind: "refused", reason: "not-written", message: reasonOf(cause) }),
    )
  }

  /** Rejects if the record cannot be written. */
  async keep(reason: string): Promise<string> {
    await mkdir(this.#directory, directoryMode)
    this.#requireRoom(await statfs(this.#directory))
    const { path, parts } = this.#dump(reason)
    try {
      await writeFile(path, reason === asked ? parts : paced(parts), { mode: 0o600 })
    } catch (cause) {
      await rm(path, { force: true })
      throw cause
    }
    await this.#prune(reason === asked)
    return path
  }

  /** Writes a record shortly after an event. Returns `undefined` if another one was written just before. */
  async keepAfter(reason: string): Promise<string | undefined> {
    const now = this.#now()
    if (this.#last !== undefined && elapsed(this.#last, now) < pause) return undefined
    this.#last = now
    await sleep(pauses.before)
    return this.keep(reason)
  }

  /** Writes a record synchronously while the process is exiting. */
  keepSync(reason: string): string {
    mkdirSync(this.#directory, directoryMode)
    this.#requireRoom(statfsSync(this.#directory))
    const { path, parts } = this.#dump(reason)
    writeFileSync(path, Buffer.concat([...parts]), { mode: 0o600 })
    return path
  }

  #requireRoom({ bavail, bsize }: StatsFs): void {
    if (bavail * bsize < recordMax + roomMin)
      throw new Error(`${this.#directory}: less than ${roomMin >> 20} MiB would be left on its disk`)
  }

  #dump(reason: string): { readonly path: string; readonly parts: Iterable<Buffer> } {
    const wall = wallNow()
    const time = new Date(wall).toISOString().replaceAll(":", "-")
    const heading = { ...this.#names, reason, wall, monotonic: this.#now() }
    return { path: join(this.#directory, `${time}-${reason}${suffix}`), parts: this.#recorder.dump(heading) }
  }

  /** File names start with the time, so the oldest come first. */
  async #prune(isAsked: boolean): Promise<void> {
    const names = await readdir(this.#directory)
    const files = names.filter(
      (name) => name.endsWith(suffix) && name.endsWith(`-${asked}${suffix}`) === isAsked,
    )
    for (const name of files.sort().slice(0, -filesMax))
      await rm(join(this.#directory, name), { force: true })
  }
}

async function* paced(parts: Iterable<Buffer>): AsyncIterable<Buffer> {
  for (const part of parts) {
    yield part
    await sleep(pauses.afterPart)
  }
}
