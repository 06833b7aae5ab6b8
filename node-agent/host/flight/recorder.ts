/**
 * The flight recorder keeps the last minutes of a node's events and effects in bounded memory. They are
 * written to a file when a right is lost or an operator asks.
 *
 * A record can be read and replayed: the core has no clock and no random source of its own, so the same state
 * and events give the same effects (`replay.ts`).
 *
 * A record consists of JSON lines: `{"record","cluster","node",...}`, then segments, then `{"end":true}`.
 * Each segment starts with the node's complete state (`{"state"}`), followed by one trace line per step, so
 * it can be replayed on its own. Two segments are used alternately in memory. For a datagram, the recorder
 * stores the cleartext header and the decrypted body. A record can therefore be read without a key, and
 * contains none.
 */
import { serialize } from "node:v8"
import type { Instant, NodeId } from "../../../protocol/units.ts"
import type { Cryptography } from "../../core/link/cryptography.ts"
import { withoutKeys } from "../../core/link/session-state.ts"
import type { NodeState } from "../../core/state.ts"
import type { NodeEffect } from "../../core/step/effects.ts"
import type { NodeEvent } from "../../core/step/events.ts"
import { StepLog } from "./step-log.ts"

/**
 * Size of one segment. The two together hold a few minutes for a node with a few peers and the profile
 * `industrial`.
 */
const segmentBytes = 3 << 18
/** The last 1/reserveShare of a segment is held in reserve, so that nearly every step fits. */
const reserveShare = 8
export const recordFormat = 2

/** The first line of a record, apart from its format number. */
export interface RecordHeading {
  readonly cluster: string
  readonly node: string
  readonly reason: string
  /** Time of the record, by the wall clock and by the clock of the steps. */
  readonly wall: number
  readonly monotonic: number
}

interface Segment {
  state: Buffer | undefined
  readonly steps: StepLog
}

export class FlightRecorder {
  readonly #segments: readonly [Segment, Segment]
  #current: Segment
  readonly #reserve: number
  #node: NodeId | undefined
  readonly #opened: (Uint8Array | undefined)[] = []
  readonly #sealed: Uint8Array[] = []

  constructor(bytes = segmentBytes) {
    this.#reserve = bytes / reserveShare
    this.#segments = [emptySegment(bytes), emptySegment(bytes)]
    this.#current = this.#segments[0]
  }

  /** Wraps the functions to record what they open and seal. */
  listening(cryptography: Cryptography): Cryptography {
    return {
      deriveKey: (keyId, info) => cryptography.deriveKey(keyId, info),
      seal: (key, nonce, header, body) => {
        this.#sealed.push(body)
        return cryptography.seal(key, nonce, header, body)
      },
      open: (key, nonce, header, sealed) => {
        const body = cryptography.open(key, nonce, header, sealed)
        this.#opened.push(body)
        return body
      },
    }
  }

  /** Call before the first step. Earlier changes are part of the recorded state. */
  begin(node: NodeState): void {
    this.#node = node.self.id
    this.#current.state = snapshotOf(node)
    this.#forget()
  }

  /** Call after each step, when all its effects are done. */
  record(node: NodeState, event: NodeEvent, effects: readonly NodeEffect[], at: Instant): void {
    const { steps } = this.#current
    const step = { at, event, effects, opened: this.#opened, sealed: this.#sealed }
    // If a step does not fit, the next segment starts with the state after it.
    const isAdded = steps.add(node.self.id, step)
    this.#forget()
    if (!isAdded || steps.room < this.#reserve) this.#turn(node)
  }

  #forget(): void {
    this.#opened.length = 0
    this.#sealed.length = 0
  }

  #turn(node: NodeState): void {
    const [first, second] = this.#segments
    const next = this.#current === first ? second : first
    next.steps.clear()
    next.state = snapshotOf(node)
    this.#current = next
  }

  /** A copy of everything recorded, oldest first, in lazily generated chunks. */
  dump(heading: RecordHeading): Iterable<Buffer> {
    const [first, second] = this.#segments
    const older = this.#current === first ? second : first
    const node = this.#node
    const segments = [older, this.#current].flatMap(({ state, steps }) =>
      state === undefined || node === undefined ? [] : [{ state, lines: steps.lines(node) }],
    )
    return partsOf(heading, segments)
  }
}

function* partsOf(
  heading: RecordHeading,
  segments: readonly { readonly state: Buffer; readonly lines: Iterable<Buffer> }[],
): Iterable<Buffer> {
  yield lineOf({ record: recordFormat, ...heading })
  for (const { state, lines } of segments) {
    yield lineOf({ state: state.toString("base64") })
    yield* lines
  }
  yield lineOf({ end: true })
}

function emptySegment(bytes: number): Segment {
  return { state: undefined, steps: new StepLog(bytes) }
}

/** The whole state except keys and functions. */
function snapshotOf(node: NodeState): Buffer {
  return serialize({
    ...node,
    kinds: undefined,
    readConfiguration: undefined,
    sessions: withoutKeys(node.sessions),
  })
}

function lineOf(content: object): Buffer {
  return Buffer.from(`${JSON.stringify(content)}\n`)
}
