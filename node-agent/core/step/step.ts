/** One step in progress: the node, the instant, and the effects so far, in order. */

import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import type { HealthEntry } from "../../../protocol/frames/health.ts"
import type { NodeId } from "../../../protocol/units.ts"
import { earlier, type Instant, type WallTime } from "../../../protocol/units.ts"
import type { DurableRecord, DurableState } from "./durable.ts"
import type { CommandResult, LogFields, LogLevel, NodeEffect } from "./effects.ts"
import type { StepState } from "./state.ts"

export interface Step<State = StepState> {
  readonly node: State
  readonly now: Instant
  readonly effects: NodeEffect[]
}

export function log(step: Step, level: LogLevel, event: string, fields: LogFields = {}): void {
  step.effects.push({ kind: "log", level, event, fields })
}

/** Requests a write of the record. Returns its number, which `persisted` reports once it is on the disk. */
export function persist(step: Step, change: Partial<DurableState>): number {
  const { node } = step
  const write = node.durable.ordered + 1
  const state = { ...node.durable.state, ...change }
  node.durable = { ...node.durable, state, ordered: write }
  step.effects.push({ kind: "persist", write, state })
  return write
}

/** Returns a copy of `map` with `key` set to `value`. */
export function withEntry<K, V>(map: ReadonlyMap<K, V>, key: K, value: V): ReadonlyMap<K, V> {
  return new Map(map).set(key, value)
}

export function withoutEntry<K, V>(map: ReadonlyMap<K, V>, key: K): ReadonlyMap<K, V> {
  const copy = new Map(map)
  copy.delete(key)
  return copy
}

/** Returns the earliest instant after the latest step, because earlier ones have been dealt with. */
export function upcoming(node: StepState, instants: readonly (Instant | undefined)[]): Instant | undefined {
  let next: Instant | undefined
  for (const each of instants) if (each !== undefined && each > node.steppedAt) next = earlier(next, each)
  return next
}

/** Notes which kind of change the latest write contains, for decisions that wait for that kind. */
export function markWrite(
  node: StepState,
  marks: Partial<Omit<DurableRecord, "state" | "ordered" | "written">>,
): void {
  node.durable = { ...node.durable, ...marks }
}

/** The write and all earlier ones are on the disk. */
export function noteWritten(node: StepState, write: number): void {
  node.durable = { ...node.durable, written: Math.max(node.durable.written, write), problem: undefined }
}

/** The latest write failed. The host retries automatically. */
export function noteUnwritten(node: StepState, problem: string): void {
  node.durable = { ...node.durable, problem }
}

export function noteDisk(node: StepState, disk: HealthEntry["disk"]): void {
  if (node.health.disk !== disk) updateHealth(node, { disk })
}

/** `problem` is undefined if lease files can be written. */
export function noteLeaseFiles(node: StepState, problem: string | undefined): void {
  node.unwrittenLeases = problem
}

export function updateHealth(node: StepState, change: Partial<HealthEntry>): void {
  node.health = { ...node.health, ...change }
}

/** Makes `config` the configuration in use. */
export function useConfiguration(node: StepState, config: ClusterConfig, self: NodeConfig): void {
  node.config = config
  node.self = self
  updateHealth(node, { configChecksum: checksumMark(config) })
}

/** The first characters of the checksum, which members compare with each other. */
export function checksumMark({ checksum }: ClusterConfig): string {
  return checksum.slice(0, 8)
}

export function noteSample(node: StepState, sample: Partial<HealthEntry>, wall: WallTime): void {
  updateHealth(node, sample)
  node.wall = wall
}

export function beginStep(node: StepState, now: Instant): void {
  node.steppedAt = now
}

/** Returns the id as text if the node is no longer configured. */
export function nameOf({ config }: Pick<StepState, "config">, id: NodeId): string {
  return config.nodes.find((each) => each.id === id)?.name ?? String(id)
}

/** Answers an operator's request, if one waits. */
export function answer(step: Step, request: number | undefined, result: CommandResult): void {
  if (request !== undefined) step.effects.push({ kind: "answer-operator", request, result })
}
