/**
 * The durable record of a node (SPEC D). It is replaced atomically, outside the loop.
 *
 * The first line is the record and the second its digest, which reveals a torn or altered file. The reader
 * reports what it finds and never guesses.
 *
 * Only one write runs at a time. Each record replaces the previous one, so of several waiting records only
 * the newest is written. A write that fails is reported and repeated until one succeeds.
 */
import { createHash } from "node:crypto"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { parseJson } from "../../../protocol/json.ts"
import { codeOf, reasonOf } from "../../../protocol/result.ts"
import {
  elapsed,
  epoch,
  incarnation,
  type Millis,
  millis,
  type NodeId,
  type WallTime,
} from "../../../protocol/units.ts"
import type { DurableState } from "../../core/step/durable.ts"
import { monotonicNow } from "../kernel/clock.ts"
import { keepReserve, replaceFile, replaceFromReserve } from "./replace.ts"

export const stateFileName = "state.json"
/** After this long without a write, a test write warns operators early if the disk is not writable. */
const trialInterval = millis(30_000)
/** Retry delay in ms. It doubles from the minimum up to the maximum. */
const retryDelayMin = 200
const retryDelayMax = 5_000
/** The record can grow by this many bytes while the disk is full. */
const reserveMargin = 65_536

export type StateLoad =
  | { readonly kind: "ok"; readonly state: DurableState }
  /** Never written, or lost. The node starts without memory of its votes. */
  | { readonly kind: "missing" }
  /** Torn or altered. The node starts without memory of its votes, and an operator should know. */
  | { readonly kind: "torn"; readonly reason: string }
  /** A valid record of another node, so the installation is wrong. The agent must not start. */
  | { readonly kind: "foreign"; readonly cluster: string; readonly node: number }
  /**
   * The file exists but cannot be read (permissions, disk). Its content is unknown, so the agent must not
   * start.
   */
  | { readonly kind: "unreadable"; readonly reason: string }

export function loadState(directory: string, cluster: string, node: NodeId): StateLoad {
  const loaded = loadAnyState(directory)
  if (loaded.kind !== "ok") return loaded
  const { state } = loaded
  if (state.cluster === cluster && state.node === node) return loaded
  return { kind: "foreign", cluster: state.cluster, node: state.node }
}

/** Accepts the record of any node. */
export function loadAnyState(directory: string): StateLoad {
  let text: string
  try {
    text = readFileSync(join(directory, stateFileName), "utf8")
  } catch (cause) {
    if (codeOf(cause) === "ENOENT") return { kind: "missing" }
    return { kind: "unreadable", reason: reasonOf(cause) }
  }
  return readState(text)
}

/** A valid file has exactly two lines: the record and its digest. */
function readState(text: string): StateLoad {
  const [record, checksum, rest] = text.split("\n")
  if (record === undefined || checksum === undefined || rest !== "") {
    return { kind: "torn", reason: "not two whole lines" }
  }
  if (checksum !== digestLine(record)) return { kind: "torn", reason: "the digest does not match" }
  // The digest matches, so an agent wrote this text. It is only parsed, not checked.
  const state = parseJson<DurableState>(record)
  if (state === undefined) return { kind: "torn", reason: "not a record" }
  if (state.format !== 1) return { kind: "unreadable", reason: `format ${String(state.format)} is not known` }
  return { kind: "ok", state }
}

/** Spaces after the record pad the text to `bytes`. */
export function encodeState(state: DurableState, bytes = 0): string {
  const json = JSON.stringify(state)
  const record = json + " ".repeat(Math.max(0, bytes - Buffer.byteLength(`${json}\n${digestLine("")}\n`)))
  return `${record}\n${digestLine(record)}\n`
}

/**
 * The record of a new node. It has never voted, so it may vote immediately. Its incarnation must exceed that
 * of any earlier machine with this id that the witness may remember (SPEC D3).
 */
export function freshState(config: ClusterConfig, self: NodeConfig, now: WallTime): DurableState {
  return {
    format: 1,
    cluster: config.name,
    node: self.id,
    incarnation: incarnation(Math.floor(now / 1000)),
    ringSequence: 0,
    voiceEpoch: epoch(0),
    tickets: config.tickets.map((ticket) => {
      return { ticket: ticket.name, epoch: epoch(0), pledgeNumber: 0, releasedEpoch: epoch(0) }
    }),
    pledges: [],
    witness: undefined,
    fresh: true,
  }
}

/** Replaces the record. When the promise resolves, the new record survives a power failure. */
export function replaceState(directory: string, state: DurableState): Promise<void> {
  const path = join(directory, stateFileName)
  return replaceFile(path, encodeState(state), { mode: 0o600, survives: "replacement" })
}

/** Like `replaceState`, but also on a full disk (SPEC D7). Returns whether the disk is full. */
async function storeState(directory: string, state: DurableState): Promise<boolean> {
  const path = join(directory, stateFileName)
  try {
    await replaceState(directory, state)
  } catch (cause) {
    // An exceeded quota has no error code in Node, so the reserve is tried after any failure.
    await replaceFromReserve(path, (bytes) => encodeState(state, bytes)).catch(() => Promise.reject(cause))
    return true
  }
  // Rounded up, so that a write rarely has to extend the reserve.
  const bytes = (Math.ceil(Buffer.byteLength(encodeState(state)) / reserveMargin) + 1) * reserveMargin
  return await keepReserve(path, bytes, 0o600).then(
    () => false,
    () => true,
  )
}

const suspectInterval = 3_000

export interface StateWriterOptions {
  readonly directory: string
  /** This write and all earlier ones are on disk. */
  readonly persisted: (write: number, isFull: boolean) => void
  /** This write is not on disk. It, or a newer one, will be retried. */
  readonly failed: (write: number, reason: string) => void
  /** Defaults to 30 s. */
  readonly trialInterval?: Millis
}

interface Write {
  readonly write: number
  readonly state: DurableState
}

export class StateWriter {
  readonly #options: StateWriterOptions
  #waiting: Write | undefined
  #last: Write | undefined
  #lastAt = monotonicNow()
  #busy = false
  #delay = retryDelayMin
  #retry: NodeJS.Timeout | undefined

  constructor(options: StateWriterOptions) {
    this.#options = options
  }

  write(write: number, state: DurableState): void {
    this.#waiting = { write, state }
    if (this.#busy || this.#retry !== undefined) return
    void this.#run()
  }

  /** Call about once a second. A failing disk may never respond. `isSuspect` tries it sooner. */
  check(isSuspect = false): void {
    const last = this.#last
    const least = isSuspect && !this.#busy ? suspectInterval : (this.#options.trialInterval ?? trialInterval)
    if (last === undefined || elapsed(this.#lastAt, monotonicNow()) < least) return
    if (this.#busy) this.#options.failed(last.write, "a write is hanging")
    else if (this.#waiting === undefined) this.write(last.write, last.state)
  }

  async #run(): Promise<void> {
    this.#busy = true
    for (let next = this.#take(); next !== undefined; next = this.#take()) {
      this.#last = next
      this.#lastAt = monotonicNow()
      try {
        const isFull = await storeState(this.#options.directory, next.state)
        this.#delay = retryDelayMin
        this.#options.persisted(next.write, isFull)
      } catch (cause) {
        this.#waiting ??= next
        this.#retryLater()
        this.#options.failed(next.write, reasonOf(cause))
        break
      }
    }
    this.#busy = false
  }

  #take(): Write | undefined {
    const next = this.#waiting
    this.#waiting = undefined
    return next
  }

  #retryLater(): void {
    this.#retry = setTimeout(() => {
      this.#retry = undefined
      void this.#run()
    }, this.#delay)
    this.#delay = Math.min(this.#delay * 2, retryDelayMax)
  }
}

export function digestLine(record: string): string {
  return `sha256 ${createHash("sha256").update(record).digest("hex")}`
}
