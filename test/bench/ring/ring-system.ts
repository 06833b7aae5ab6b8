/** A membership system on the machines of a ring, each in a network namespace at one switch: one interface for all. */
import { readdirSync, readFileSync } from "node:fs"

export interface RingSystem {
  /** As in the table. */
  readonly title: string
  readonly nodes: readonly string[]
  /** Starts all nodes. */
  start(): Promise<void>
  startOne(node: string): void
  /** kill -9 of all its processes on that node. */
  kill(node: string): void
  /** Processes of the node, by what they are. */
  processes(node: string): Readonly<Record<string, number>>
  /** The latest memberships that the node reported, oldest first. */
  views(node: string): readonly ViewSeen[]
  /** The node that runs the service; `undefined`: none yet, or there is no service. */
  owner?(): string | undefined
  /** When a successor that is not one of the previous owners had the service, at or after `from`. */
  successions?(from: number, previous: string): Succession | undefined
  close(): Promise<void>
}

export interface ViewSeen {
  /** Milliseconds of the wall clock of the machine that all nodes share. */
  readonly at: number
  /** Indices into `nodes`, from 1. */
  readonly members: readonly number[]
}

export interface Succession {
  readonly ordered: number
  readonly running: number
}

/** CPU time in milliseconds since the start, summed over all existing threads, from the scheduler's statistics. */
export function runTimeOf(pid: number): number {
  try {
    const nanoseconds = readdirSync(`/proc/${pid}/task`).map((thread) =>
      Number(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8").split(" ")[0]),
    )
    return nanoseconds.reduce((sum, each) => sum + each, 0) / 1e6
  } catch {
    // Gone.
    return 0
  }
}

/** The running nodes form one ring. */
export function isWhole(system: RingSystem, running: readonly string[] = system.nodes): boolean {
  const members = running.map((node) => system.nodes.indexOf(node) + 1).join()
  return running.every((node) => system.views(node).at(-1)?.members.join() === members)
}
