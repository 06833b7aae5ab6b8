/**
 * One run of a program that changes nothing, such as a monitor. Unlike an operation it needs no record, and
 * its caller does not wait for processes that survive the time limit.
 */
import { spawn } from "node:child_process"
import type { Readable } from "node:stream"
import { endings } from "../../../protocol/public-phrases.ts"
import { feed, type Limits, outcomeOf, statusOf } from "./outcome.ts"
import type { ProgramOutput } from "./output-file.ts"
import { endGroup, groupMembers, sendSignal } from "./processes.ts"

export interface Query extends Limits {
  readonly program: readonly string[]
  /** Added to the environment of this process. */
  readonly environment?: Readonly<Record<string, string>>
  /** For standard input. */
  readonly input?: string
  /** For programs of another user: inherits only PATH from this process, and runs in `/`. */
  readonly isBare?: boolean
  /** Output without a destination is returned in the answer. */
  readonly stdout?: ProgramOutput | undefined
  readonly stderr?: ProgramOutput | undefined
  /** The process groups that earlier runs have left. With it, their number is bounded (SPEC S37.2). */
  readonly lingering?: Set<number>
}

/** Beyond `kept` groups, the processes that a run leaves are killed. At `max`, even that has not helped. */
const lingeringGroups = { kept: 4, max: 16 }

export interface Answer {
  readonly status: number
  readonly stdout: string
  readonly stderr: string
}

/** Rejects if the program cannot be run, is killed, exceeds its time limit or is cancelled. */
export async function ask(query: Query): Promise<Answer> {
  if (query.signal?.aborted === true) throw new Error("cancelled")
  const { lingering = new Set() } = query
  for (const group of lingering)
    if (!sendSignal(-group, 0) || (lingering.size >= lingeringGroups.max && groupMembers(group).length === 0))
      lingering.delete(group)
  if (lingering.size >= lingeringGroups.max) throw new Error("its earlier runs cannot be killed")
  const [name = "", ...parameters] = query.program
  const inherited = query.isBare === true ? { PATH: process.env.PATH } : process.env
  const child = spawn(name, parameters, {
    detached: true,
    stdio: [query.input === undefined ? "ignore" : "pipe", query.stdout ?? "pipe", query.stderr ?? "pipe"],
    env: { ...inherited, ...query.environment },
    cwd: query.isBare === true ? "/" : undefined,
  })
  feed(child, query.input)
  const stdout = collect(child.stdout)
  const stderr = collect(child.stderr)
  const outcome = await outcomeOf(child, query)
  if (child.pid !== undefined && sendSignal(-child.pid, 0)) {
    lingering.add(child.pid)
    if (lingering.size > lingeringGroups.kept) sendSignal(-child.pid, "SIGKILL")
    else if (outcome.kind !== "exited") void endGroup(child.pid)
  }
  // A process that has left the group may hold the pipes open.
  child.stdout?.destroy()
  child.stderr?.destroy()
  return { status: statusOf(outcome), stdout: stdout(), stderr: stderr() }
}

/** The standard output of a program that has succeeded. Otherwise throws its status and error output. */
export function outputOf({ status, stdout, stderr }: Answer): string {
  if (status === 0) return stdout
  throw new Error([endings.exited(status), stderr.trim()].filter((part) => part !== "").join(": "))
}

/** Maximum characters kept per stream. The largest outputs are the meta-data of OCF agents. */
const outputMax = 1 << 20

function collect(stream: Readable | null): () => string {
  let text = ""
  stream?.setEncoding("utf8").on("data", (chunk: string) => {
    if (text.length < outputMax) text += chunk
  })
  return () => text
}
