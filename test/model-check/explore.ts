/**
 * Breadth-first exploration of all runs with a bounded number of faults within a bounded number of quanta. Equivalent
 * states are explored once for each budget that no other covers.
 */

import { headerBytes, sealTagBytes } from "../../protocol/frames/datagram.ts"
import { decodeFrame } from "../../protocol/frames/frames.ts"
import { keyOf } from "./canonical.ts"
import { activationsToExceed, overlapLeft, stoppedByForce } from "./forced.ts"
import { fallenEpochs, violationsAfter, votesBeyondEntry } from "./invariants.ts"
import {
  type Deviation,
  type Disturbance,
  Endless,
  type Machine,
  type Model,
  type Point,
  Quantum,
} from "./model.ts"

/** The faults left in a run: of packets and writes, and of processes and paths. */
export interface Budget {
  readonly packets: number
  readonly disturbances: number
}

export interface Bounds {
  /** Quanta from the first state on. */
  readonly depth: number
  /** The first fault happens within this many quanta. Default: at any time. */
  readonly firstWithin?: number
  readonly budget: Budget
  /** Quanta for which a packet may be late, or a process be frozen. */
  readonly delays: readonly number[]
  readonly stands: readonly number[]
  readonly kinds: readonly Disturbance["kind"][]
  /** Paths that may be cut together. */
  readonly cuts: readonly (readonly string[])[]
  readonly statesMax: number
  /** In larger levels, runs without a fault left are followed to their end at once, to bound the memory. */
  readonly levelMax?: number
}

export interface Exploration {
  readonly states: number
  /** Quanta run, those that led to a known state included. */
  readonly transitions: number
  readonly depth: number
  /** States in which another node than before has the right to the service. */
  readonly takeovers: number
  /** Why it stopped early; `undefined` if everything was explored. */
  readonly stopped: "violation" | "states-max" | undefined
  readonly violation: { readonly what: string; readonly path: readonly string[] } | undefined
}

interface Found {
  readonly model: Model
  readonly left: Budget
  readonly path: Path | undefined
}

/** How much is left to explore from a state. */
interface Remainder extends Budget {
  readonly quanta: number
}

/** The faults so far, latest first. */
interface Path {
  readonly what: string
  readonly before: Path | undefined
}

export function explore(start: Model, bounds: Bounds): Exploration {
  return new Explorer(start, bounds).run()
}

class Explorer {
  readonly #start: Model
  readonly #bounds: Bounds
  /** By state: budgets with which it was reached, none covered by another. */
  readonly #seen = new Map<string, readonly Remainder[]>()
  #next: Found[] = []
  /** Quanta that led to the states that are examined now. */
  #depth = 0
  #states = 0
  #transitions = 0
  #takeovers = 0
  #violation: Exploration["violation"]

  constructor(start: Model, bounds: Bounds) {
    this.#start = start
    this.#bounds = bounds
  }

  run(): Exploration {
    this.#next = [{ model: this.#start, left: this.#bounds.budget, path: undefined }]
    const { levelMax = 10_000 } = this.#bounds
    let depth = 0
    for (; depth < this.#bounds.depth && this.#next.length > 0; depth++) {
      this.#depth = depth
      const level = this.#next
      this.#next = []
      for (const found of level) {
        if (level.length > levelMax && found.left.packets + found.left.disturbances === 0) this.#runOut(found)
        else this.#expand(found)
        if (this.#violation !== undefined) return this.#result(depth + 1, "violation")
        if (this.#states > this.#bounds.statesMax) return this.#result(depth + 1, "states-max")
      }
    }
    return this.#result(depth, undefined)
  }

  #result(depth: number, stopped: Exploration["stopped"]): Exploration {
    return {
      ...{ states: this.#states, transitions: this.#transitions, depth, takeovers: this.#takeovers },
      ...{ stopped, violation: this.#violation },
    }
  }

  #runOut(found: Found): void {
    const [next, depth] = [this.#next, this.#depth]
    this.#next = [found]
    for (; this.#depth < this.#bounds.depth; this.#depth++) {
      const only = this.#next.pop()
      if (only === undefined) break
      this.#expand(only)
    }
    this.#next = next
    this.#depth = depth
  }

  #expand(found: Found): void {
    const { firstWithin = Number.POSITIVE_INFINITY } = this.#bounds
    if (found.path === undefined && this.#depth >= firstWithin) return
    this.#branch(found, undefined, new Map(), 0)
    if (found.left.disturbances === 0) return
    for (const disturbance of this.#disturbances(found.model)) this.#branch(found, disturbance, new Map(), 0)
  }

  /** Runs the quantum once as given, and once more for each possible fault after the last given one. */
  #branch(
    found: Found,
    disturbance: Disturbance | undefined,
    deviations: ReadonlyMap<number, Deviation>,
    from: number,
  ): void {
    if (this.#violation !== undefined) return
    const left = {
      packets: found.left.packets - deviations.size,
      disturbances: found.left.disturbances - (disturbance === undefined ? 0 : 1),
    }
    const violations: string[] = []
    const stepped = (machine: Machine, machines: readonly Machine[], now: number) => {
      if (violations.length > 0) return
      for (const what of violationsAfter(machine, machines, now))
        if (overlapLeft(this.#start, now) === 0 || !/^(I1|I2|S33) /.test(what)) violations.push(what)
    }
    const quantum = new Quantum(found.model, stepped)
    if (disturbance !== undefined) quantum.disturb(disturbance)
    try {
      quantum.run(deviations)
    } catch (cause) {
      violations.push(brokenBy(cause))
    }
    this.#transitions += 1
    const { model, points } = quantum
    violations.push(
      ...fallenEpochs(activationsToExceed(this.#start, found.model, model), model.activations),
      ...stoppedByForce(this.#start, model),
      ...votesBeyondEntry(model),
    )
    const path = () => pathOf(found, model, disturbance, deviations, points)
    const [first] = violations
    if (first !== undefined) {
      this.#violation = { what: `${first} at ${model.now} ms`, path: namesOf(path()) }
      return
    }
    this.#meet(found, model, left, path, quantum.isEventful)
    if (left.packets === 0) return
    for (const [index, point] of points.entries()) {
      if (index < from) continue
      for (const deviation of this.#deviationsAt(point))
        this.#branch(found, disturbance, new Map(deviations).set(index, deviation), index + 1)
    }
  }

  #meet(before: Found, model: Model, left: Budget, path: () => Path | undefined, isEventful: boolean): void {
    // An overlap that does not end must not be taken for a known state.
    const key = () => `${keyOf(model)}.${overlapLeft(this.#start, model.now)}`
    // Without further branches, a state that is known already is noticed early enough after the next event.
    if ((isEventful || left.packets + left.disturbances > 0) && !this.#isNew(key(), left)) return
    this.#states += 1
    for (const [service, { node }] of model.activations)
      if (before.model.activations.get(service)?.node !== node) this.#takeovers += 1
    this.#next.push({ model, left, path: path() })
  }

  #isNew(key: string, { packets, disturbances }: Budget): boolean {
    const left = { packets, disturbances, quanta: this.#bounds.depth - this.#depth }
    const known = this.#seen.get(key) ?? []
    if (known.some((budget) => covers(budget, left))) return false
    this.#seen.set(key, [...known.filter((budget) => !covers(left, budget)), left])
    return true
  }

  #disturbances({ machines, cuts }: Model): readonly Disturbance[] {
    const { stands } = this.#bounds
    const byNode = machines.flatMap(({ id, node, standsUntil }): readonly Disturbance[] => {
      if (node === undefined) return [{ kind: "start", node: id }]
      const still = standsUntil > 0 ? [] : stands
      return [
        { kind: "crash", node: id },
        ...still.map((quanta) => ({ kind: "stand" as const, node: id, quanta })),
      ]
    })
    const ways = this.#bounds.cuts.filter((cut) => cut.some((way) => !cuts.has(way)))
    const all: readonly Disturbance[] = [
      ...byNode,
      ...ways.map((cut) => ({ kind: "cut" as const, ways: cut })),
      ...ways.map((cut) => ({ kind: "swing" as const, ways: cut })),
      ...(cuts.size > 0 ? [{ kind: "heal" as const }] : []),
    ]
    return all.filter(({ kind }) => this.#bounds.kinds.includes(kind))
  }

  #deviationsAt({ packet, bytes }: Point): readonly Deviation[] {
    if (bytes !== undefined && isGreeting(bytes)) return []
    const delays = this.#bounds.delays.map((quanta) => ({ kind: "delay" as const, quanta }))
    if (packet === "written") return [{ kind: "crash-receiver" }, ...delays]
    return packet === "post"
      ? [{ kind: "lose" }, ...delays]
      : [{ kind: "lose" }, { kind: "crash-receiver" }, ...delays]
  }
}

function covers(a: Remainder, b: Remainder): boolean {
  return a.packets >= b.packets && a.disturbances >= b.disturbances && a.quanta >= b.quanta
}

/** Hellos and probes carry no right and no promise; without them a peer is not heard, which a cut does as well. */
function isGreeting(bytes: Uint8Array): boolean {
  const isHello = bytes[3] === 1
  if (isHello) return true
  const frame = decodeFrame(bytes.subarray(headerBytes, bytes.length - sealTagBytes))
  return frame.kind === "ok" && (frame.value.kind === "probe" || frame.value.kind === "probe-ack")
}

function pathOf(
  found: Found,
  { now }: Model,
  disturbance: Disturbance | undefined,
  deviations: ReadonlyMap<number, Deviation>,
  points: readonly Point[],
): Path | undefined {
  let path = found.path
  if (disturbance !== undefined) path = { what: `${now} ms: ${textOf(disturbance)}`, before: path }
  for (const [index, deviation] of deviations) {
    const what = `${now} ms: ${points[index]?.what}: ${textOf(deviation)}`
    path = { what, before: path }
  }
  return path
}

function namesOf(path: Path | undefined): readonly string[] {
  return path === undefined ? [] : [...namesOf(path.before), path.what]
}

function textOf({ kind, ...more }: Deviation | Disturbance): string {
  const details = Object.entries(more).map(([key, value]) => ` ${key} ${String(value)}`)
  return `${kind}${details.join("")}`
}

/** The core's own assertions are treated as violations. Anything else is a bug in the checker. */
function brokenBy(cause: unknown): string {
  if (cause instanceof Endless) return cause.message
  // By name, because a core with a rule removed is bundled with a class of its own.
  if (cause instanceof Error && cause.name === "BrokenInvariant") return `assertion: ${cause.message}`
  throw cause
}
