/** New TCP connections to the virtual IPs of a stage, and how each of them ended. */
import { join } from "node:path"
import type { Child } from "../cluster/child.ts"
import { NewLines } from "../new-lines.ts"
import { greeterPort } from "./ports.ts"
import type { Stage } from "./stage.ts"

export const outcomes = ["answered", "slow", "refused", "reset", "unreachable", "unanswered"] as const
export type Outcome = (typeof outcomes)[number]

export interface Connection {
  readonly began: number
  readonly ended: number
  readonly address: string
  readonly outcome: Outcome
  /** The node that answered, or an error code. */
  readonly result: string
}

/** In ms. A connection that takes longer has retransmitted something. */
const slowMin = 200

const failures: Readonly<Record<string, Outcome>> = {
  ECONNREFUSED: "refused",
  ECONNRESET: "reset",
  EPIPE: "reset",
  EOF: "reset",
  ETIMEDOUT: "unanswered",
}

/** The command that serves connections on `node`. */
export function greeter(node: string): readonly string[] {
  return [
    process.execPath,
    "--single-threaded-gc",
    join(import.meta.dirname, "greeter.ts"),
    node,
    `${greeterPort}`,
  ]
}

interface Pace {
  /** Between two connections to each address, in ms. */
  readonly interval: number
  /** Between the handshake and the request, in ms. */
  readonly pause?: number
  /** A command prefix. */
  readonly before?: readonly string[]
}

export class Connections {
  readonly #lines: NewLines
  readonly #client: Child
  readonly #all: Connection[] = []

  /** Starts the client. */
  constructor(stage: Stage, addresses: readonly string[], { interval, pause = 0, before = [] }: Pace) {
    const file = join(stage.directory, "connections.log")
    const script = [process.execPath, "--single-threaded-gc", join(import.meta.dirname, "connector.ts")]
    const program = [...before, ...script, `${interval}`, `${pause}`, `${greeterPort}`, ...addresses]
    this.#client = stage.machines.of("client").startOnNetwork("connector", program, file)
    this.#lines = new NewLines(file)
  }

  /** Opens no more connections, and resolves when all have ended. */
  async end(): Promise<void> {
    this.#client.signal("SIGTERM")
    await this.#client.ended
  }

  /** Those that began at or after `from` and have ended, in the order of their ends. */
  since(from: number): readonly Connection[] {
    for (const line of this.#lines.next()) {
      const [began, ended, address, result] = line.split(" ")
      if (address === undefined || result === undefined) continue
      const outcome = outcomeOf(result, Number(ended) - Number(began))
      this.#all.push({ began: Number(began), ended: Number(ended), address, outcome, result })
    }
    return this.#all.filter(({ began }) => began >= from)
  }
}

function outcomeOf(result: string, duration: number): Outcome {
  if (/^E[A-Z]+$/.test(result)) return failures[result] ?? "unreachable"
  return duration < slowMin ? "answered" : "slow"
}
