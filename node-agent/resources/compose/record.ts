/**
 * What a node remembers of a stack until it boots. With it, a check and a stop need neither the engine nor
 * the Compose file, also in the next control process (SPEC CT4).
 */
import { parseJson } from "../../../protocol/json.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import type { Container } from "./engine.ts"
import { defaultGrace, type Stack, stopOrder } from "./stack.ts"

export interface StackRecord {
  /** `starting`: the engine may have an order to start containers. `started` lasts until a stop begins. */
  readonly phase: "stopped" | "starting" | "started"
  /** Of the last start. */
  readonly services: Readonly<Record<string, ServiceRecord>>
  /** As the engine last listed them. */
  readonly containers: readonly Container[]
  /** The ids of the running containers that the engine did not list then. */
  readonly others: readonly string[]
}

export interface ServiceRecord {
  /** It is no one-shot job, so it has failed even if it exits with 0. */
  readonly isLasting: boolean
  /** Lower numbers stop first. */
  readonly turn: number
  /** In ms. */
  readonly grace: number
}

export function serviceRecords({ services }: Stack): StackRecord["services"] {
  const entries = stopOrder(services).flatMap((together, turn) =>
    together.map(({ name, restart, ports, grace, isOptional }) => {
      const isLasting = !isOptional && (restart === "always" || ports.length > 0)
      return [name, { isLasting, turn, grace }] as const
    }),
  )
  return Object.fromEntries(entries)
}

/** Also for a container that the agent has not started. */
export function serviceRecordOf(container: Container, { services }: StackRecord): ServiceRecord {
  return services[container.service] ?? { isLasting: false, turn: 0, grace: defaultGrace }
}

export function readRecord(path: string): StackRecord {
  const stored = parseJson<StackRecord>(readOptional(path) ?? "")
  return stored ?? { phase: "stopped", services: {}, containers: [], others: [] }
}

export function writeRecord(path: string, record: StackRecord): void {
  replaceFileNow(path, JSON.stringify(record), { mode: 0o600, survives: "nothing" })
}
