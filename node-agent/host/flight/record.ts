/**
 * Reads flight records. Any input yields a record or an error. `recorder.ts` describes the lines of a record,
 * and `old-record.ts` reads those written by agents before 0.2.0.
 */
import { deserialize } from "node:v8"
import { err, ok, type Result, reasonOf } from "../../../protocol/result.ts"
import { instant } from "../../../protocol/units.ts"
import type { NodeState } from "../../core/state.ts"
import type { NodeEffect } from "../../core/step/effects.ts"
import type { NodeEvent } from "../../core/step/events.ts"
import { isOldRecord, parseOldRecord } from "./old-record.ts"
import { convertState } from "./old-state.ts"
import { type RecordHeading, recordFormat } from "./recorder.ts"
import type { LoggedStep } from "./step-log.ts"

export interface FlightRecord {
  readonly heading: RecordHeading
  readonly segments: readonly RecordSegment[]
}

export interface RecordSegment {
  /**
   * The state at the beginning of the segment, without keys and cryptography. Each call returns a new copy.
   */
  readonly state: () => NodeState
  readonly steps: readonly LoggedStep[]
}

export function parseFlightRecord(bytes: Buffer): Result<FlightRecord, string> {
  if (isOldRecord(bytes)) return parseOldRecord(bytes)
  const [first = "", ...lines] = bytes.toString("utf8").split("\n")
  if (!first.startsWith('{"record":')) return err("not a flight record")
  try {
    const { record, ...heading }: RecordHeading & { readonly record: number } = JSON.parse(first)
    if (record !== recordFormat) return err(`it has format ${record}, written by a newer version`)
    if (lines.at(-1) !== "" || lines.at(-2) !== '{"end":true}') return err("truncated")
    return ok({ heading, segments: segmentsOf(lines.slice(0, -2)) })
  } catch (cause) {
    return err(`damaged, or written by another version: ${reasonOf(cause)}`)
  }
}

function segmentsOf(lines: readonly string[]): readonly RecordSegment[] {
  const segments: { readonly state: () => NodeState; readonly steps: LoggedStep[] }[] = []
  for (const text of lines) {
    const line: { readonly state: string } | StepLine = JSON.parse(text)
    if ("state" in line) {
      const state = Buffer.from(line.state, "base64")
      deserialize(state)
      segments.push({ state: () => convertState(deserialize(state)), steps: [] })
    } else segments.at(-1)?.steps.push(readStep(line))
  }
  return segments
}

interface StepLine {
  readonly at: number
  readonly event: NodeEvent
  readonly effects: readonly NodeEffect[]
  readonly headers: readonly string[]
  readonly opened: readonly (string | null)[]
  readonly sealed: readonly string[]
}

function readStep({ at, event, effects, headers, opened, sealed }: StepLine): LoggedStep {
  const next = headers.values()
  const whole = <Each extends NodeEvent | NodeEffect>(each: Each): Each =>
    "bytes" in each ? { ...each, bytes: datagram(Number(each.bytes), next.next().value ?? "") } : each
  return {
    at: instant(at),
    event: whole(event),
    effects: effects.map(whole),
    opened: opened.map((body) => (body === null ? undefined : bytesOf(body))),
    sealed: sealed.map(bytesOf),
  }
}

function datagram(length: number, header: string): Uint8Array {
  const bytes = new Uint8Array(length)
  bytes.set(bytesOf(header))
  return bytes
}

function bytesOf(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text, "base64"))
}
