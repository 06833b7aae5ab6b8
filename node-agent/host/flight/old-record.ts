/**
 * Reads the binary flight records of agents before 0.2.0. Each segment has its state, followed by the
 * instant, event, bodies and effects of each step. Every item is prefixed with its length.
 */
import { deserialize } from "node:v8"
import { err, ok, type Result, reasonOf } from "../../../protocol/result.ts"
import { instant, nodeId } from "../../../protocol/units.ts"
import type { NodeEffect } from "../../core/step/effects.ts"
import type { LinkId, NodeEvent } from "../../core/step/events.ts"
import { convertState } from "./old-state.ts"
import type { FlightRecord, RecordSegment } from "./record.ts"
import type { RecordHeading } from "./recorder.ts"
import { keptHeaderBytes, type LoggedStep } from "./step-log.ts"

const magic = "quorumbeat flight record 1\n"
const refusedLength = 0xffff
const wanLink = 0xff

export function isOldRecord(bytes: Buffer): boolean {
  return bytes.subarray(0, magic.length).equals(Buffer.from(magic))
}

export function parseOldRecord(bytes: Buffer): Result<FlightRecord, string> {
  const end = bytes.indexOf(10, magic.length)
  if (end === -1) return err("truncated in its header")
  try {
    const heading: RecordHeading = JSON.parse(bytes.toString("utf8", magic.length, end))
    const segments: RecordSegment[] = []
    const reader = new Reader(bytes.subarray(end + 1))
    while (!reader.atEnd) {
      const state = reader.block()
      const steps = new Reader(reader.block())
      const read: LoggedStep[] = []
      while (!steps.atEnd) read.push(readStep(new Reader(steps.block())))
      deserialize(state)
      segments.push({ state: () => convertState(deserialize(state)), steps: read })
    }
    return ok({ heading, segments })
  } catch (cause) {
    return err(`damaged, or written by another version: ${reasonOf(cause)}`)
  }
}

function readStep(reader: Reader): LoggedStep {
  const at = instant(reader.double())
  const event = reader.byte() === 1 ? received(reader) : (reader.json() as NodeEvent)
  const opened = reader.bodies()
  const sealed = reader.bodies().map((body) => body ?? new Uint8Array())
  const effects = Array.from({ length: reader.short() }, () =>
    reader.byte() === 1 ? sent(reader) : (reader.json() as NodeEffect),
  )
  return { at, event, opened, sealed, effects }
}

function received(reader: Reader): NodeEvent {
  return { kind: "datagram-received", ...reader.datagram() }
}

function sent(reader: Reader): NodeEffect {
  const to = nodeId(reader.short())
  return { kind: "send", to, ...reader.datagram() }
}

class Reader {
  readonly #bytes: Buffer
  #offset = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  get atEnd(): boolean {
    return this.#offset === this.#bytes.length
  }

  byte(): number {
    return this.#bytes.readUInt8(this.#moved(1))
  }

  short(): number {
    return this.#bytes.readUInt16LE(this.#moved(2))
  }

  double(): number {
    return this.#bytes.readDoubleLE(this.#moved(8))
  }

  block(): Buffer {
    const length = this.#bytes.readUInt32LE(this.#moved(4))
    return this.#take(length)
  }

  json(): unknown {
    return JSON.parse(this.block().toString("utf8"))
  }

  bodies(): readonly (Uint8Array | undefined)[] {
    return Array.from({ length: this.short() }, () => {
      const length = this.short()
      return length === refusedLength ? undefined : new Uint8Array(this.#take(length))
    })
  }

  datagram(): { readonly link: LinkId; readonly bytes: Uint8Array } {
    const link = this.byte()
    const bytes = new Uint8Array(this.short())
    bytes.set(this.#take(Math.min(bytes.length, keptHeaderBytes)))
    return { link: link === wanLink ? "wan" : link, bytes }
  }

  #take(length: number): Buffer {
    const start = this.#moved(length)
    return this.#bytes.subarray(start, start + length)
  }

  #moved(length: number): number {
    const start = this.#offset
    if (start + length > this.#bytes.length) throw new Error("unexpected end of file")
    this.#offset += length
    return start
  }
}
