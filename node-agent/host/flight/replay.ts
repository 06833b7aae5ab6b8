/**
 * Replays a flight record: feeds the recorded state and events to the current core and compares the resulting
 * effects.
 *
 * Cryptography is stubbed: opening returns the recorded result, and sealed bodies are compared as plaintext.
 */

import { sealTagBytes } from "../../../protocol/frames/datagram.ts"
import { reasonOf } from "../../../protocol/result.ts"
import type { Cryptography, SealingKey } from "../../core/link/cryptography.ts"
import { step } from "../../core/node.ts"
import type { NodeState } from "../../core/state.ts"
import type { NodeEffect } from "../../core/step/effects.ts"
import { kinds } from "../../resources/kinds.ts"
import { readDocument } from "../files/configuration-document.ts"
import type { FlightRecord, RecordSegment } from "./record.ts"
import { keptHeaderBytes, type LoggedStep } from "./step-log.ts"

export interface Replay {
  readonly steps: number
  readonly differences: readonly Difference[]
}

/** One way in which this version behaves differently, in one or more steps. */
export interface Difference {
  /** Describes the difference without field values, so that repeated differences are grouped. */
  readonly what: string
  readonly steps: number
  /** The first step that differs, numbered from 1 in its segment, with both values of the field. */
  readonly first: { readonly step: number; readonly recorded?: string; readonly found?: string }
}

/**
 * Continues after a difference, because most differences change no decision. Abandons a segment if the core
 * throws.
 */
export function replay(record: FlightRecord): Replay {
  const differences = new Map<string, Difference>()
  let steps = 0
  for (const segment of record.segments) {
    for (const { what, ...first } of replaySegment(segment)) {
      const known = differences.get(what)
      differences.set(what, { what, steps: (known?.steps ?? 0) + 1, first: known?.first ?? first })
    }
    steps += segment.steps.length
  }
  return { steps, differences: [...differences.values()] }
}

type StepDifference = Pick<Difference, "what"> & Difference["first"]

function* replaySegment(segment: RecordSegment): Generator<StepDifference> {
  let number = 1
  for (const { recorded, effects, sealed } of playSteps(segment)) {
    if ("broken" in effects) {
      yield { what: `${recorded.event.kind} breaks the core: ${effects.broken}`, step: number }
      return
    }
    for (const difference of differencesOf(recorded, effects.done, sealed))
      yield { step: number, ...difference }
    number += 1
  }
}

/** One replayed step. `node` is the state after it, and is mutated by the next step. */
export interface PlayedStep {
  readonly node: NodeState
  readonly recorded: LoggedStep
  readonly effects: { readonly done: readonly NodeEffect[] } | { readonly broken: string }
  readonly sealed: readonly Uint8Array[]
}

/** Feeds the recorded events to the core in order, until one makes it throw. */
export function* playSteps(segment: RecordSegment): Generator<PlayedStep> {
  const player = new Player()
  const state = segment.state()
  const node: NodeState = {
    ...state,
    kinds,
    readConfiguration: (document) => readDocument(document)?.config,
    sessions: { ...state.sessions, cryptography: player.cryptography },
  }
  for (const recorded of segment.steps) {
    player.load(recorded)
    const effects = stepOf(node, recorded)
    yield { node, recorded, effects, sealed: player.sealed }
    if ("broken" in effects) return
  }
}

function stepOf(node: NodeState, { event, at }: LoggedStep): PlayedStep["effects"] {
  try {
    return { done: step(node, event, at) }
  } catch (cause) {
    return { broken: reasonOf(cause) }
  }
}

const key: SealingKey = { kind: "sealing-key" }

class Player {
  sealed: Uint8Array[] = []
  #opened: (Uint8Array | undefined)[] = []
  readonly cryptography: Cryptography = {
    deriveKey: () => key,
    open: () => this.#opened.shift(),
    seal: (_key, _nonce, _header, body) => {
      this.sealed.push(body)
      return new Uint8Array(body.length + sealTagBytes)
    },
  }

  load(recorded: LoggedStep): void {
    this.#opened = [...recorded.opened]
    this.sealed = []
  }
}

type Found = Omit<StepDifference, "step">

function differencesOf(
  recorded: LoggedStep,
  effects: readonly NodeEffect[],
  sealed: readonly Uint8Array[],
): readonly Found[] {
  const then = decisionsIn(recorded.effects)
  const now = decisionsIn(effects)
  const kinds = (list: readonly { readonly kind: string }[]): string =>
    list.map(({ kind }) => kind).join(", ") || "nothing"
  if (kinds(then) !== kinds(now))
    return [{ what: `${recorded.event.kind} gives ${kinds(now)} instead of ${kinds(then)}` }]
  const fields = then
    .flatMap((effect, index) => fieldDifferences(effect.kind, effect, now[index]))
    // Most slots are missing in 0.2.0 records. A slot follows from the frame kind, which is compared below.
    .filter(({ what, recorded: value }) => what !== "send.slot" || value !== "nothing")
    // Records before 0.4.0 have no remarks. The message repeats them.
    .filter(({ what }) => what !== "answer-operator.result.remarks")
  const frames = (bodies: readonly Uint8Array[]): string =>
    bodies.map((body) => Buffer.from(body).toString("hex")).join(" ")
  const sealedThen = frames(recorded.sealed)
  const sealedNow = frames(sealed)
  if (sealedThen === sealedNow) return fields
  return [...fields, { what: "content of datagrams", recorded: sealedThen, found: sealedNow }]
}

/** Hints decide nothing, and records of 0.2.0 have none. */
function decisionsIn(effects: readonly NodeEffect[]): readonly { readonly kind: string }[] {
  return effects.filter(({ kind }) => kind !== "prepare-service").map(comparable)
}

/** Compares a datagram by its header and length, because the rest is sealed. */
function comparable(effect: NodeEffect): { readonly kind: string } {
  if (effect.kind !== "send") return JSON.parse(JSON.stringify(effect))
  const header = Buffer.from(effect.bytes.subarray(0, keptHeaderBytes)).toString("hex")
  const described = { ...effect, bytes: `${effect.bytes.length} ${header}` }
  return described
}

/** Lists are compared entry by entry, and their entries share one path. */
function fieldDifferences(path: string, then: unknown, now: unknown): readonly Found[] {
  if (isNested(then) && isNested(now) && Array.isArray(then) === Array.isArray(now)) {
    return [...new Set([...Object.keys(then), ...Object.keys(now)])].flatMap((name) =>
      fieldDifferences(Array.isArray(then) ? `${path}[]` : `${path}.${name}`, then[name], now[name]),
    )
  }
  const recorded = JSON.stringify(then) ?? "nothing"
  const found = JSON.stringify(now) ?? "nothing"
  return recorded === found ? [] : [{ what: path, recorded, found }]
}

function isNested(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null
}
