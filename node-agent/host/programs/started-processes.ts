/**
 * Finds the processes that the start of a resource has left running (SPEC S35.3).
 *
 * A daemon leaves its process group and may overwrite its environment, and the agent has no control group to
 * give it. So each start gets a random *mark* as its soft RLIMIT_LOCKS, which every descendant inherits and
 * Linux does not enforce. `su` resets limits, so the sessions and children of known processes count as well.
 */
import { randomInt } from "node:crypto"
import { readOptional } from "../kernel/optional-files.ts"
import { type ProcessStat, readStat, runningProcesses } from "./processes.ts"

export interface StartedProcesses {
  readonly mark: number
  /** The session of the start program. A daemon has *detached* itself if it has another one. */
  readonly session?: number | undefined
  /** The oldest process of each session, when the start had passed its check. */
  readonly main: readonly Pick<ProcessStat, "pid" | "startTime" | "session">[]
}

export const newMark = (): number => randomInt(2 ** 32, 2 ** 48)

/** Oldest first. Pass `session` only right after the start, because its number may be reused later. */
export function processesOf({ mark, main }: StartedProcesses, session?: number): readonly ProcessStat[] {
  // The agent may descend from the resource, as after a restart from a login under a managed sshd.
  const ownSession = readStat(process.pid)?.session
  const isMarkUnique = markOf(process.pid) !== mark
  const all = runningProcesses().filter((each) => each.session !== 0 && each.session !== ownSession)
  const found = new Set(
    all.filter(
      (each) =>
        each.session === session || isAmong(main, each) || (isMarkUnique && markOf(each.pid) === mark),
    ),
  )
  // The loop also visits the processes that it adds.
  for (const known of found)
    for (const each of all) if (each.parent === known.pid || each.session === known.session) found.add(each)
  return [...found].sort((a, b) => Number(a.startTime) - Number(b.startTime) || a.pid - b.pid)
}

export function mainOf(processes: readonly ProcessStat[]): StartedProcesses["main"] {
  return [...Map.groupBy(processes, ({ session }) => session).values()]
    .flatMap((members) => members.slice(0, 1))
    .map(({ pid, startTime, session }) => ({ pid, startTime, session }))
}

/** The processes whose session has lost its main process, such as the workers of a crashed server. */
export function orphansIn(processes: readonly ProcessStat[], started: StartedProcesses) {
  const hadMain = new Set(started.main.map(({ session }) => session))
  const hasMain = new Set(processes.filter((each) => isAmong(started.main, each)).map((each) => each.session))
  return processes.filter(({ session }) => hadMain.has(session) && !hasMain.has(session))
}

export function describeProcesses(processes: readonly ProcessStat[]): string {
  const named = processes.slice(0, 3).map(({ name, pid }) => `${name} (PID ${pid})`)
  return named.join(", ") + (processes.length > 3 ? ` and ${processes.length - 3} more` : "")
}

export function isAmong(known: StartedProcesses["main"], { pid, startTime }: ProcessStat): boolean {
  return known.some((each) => each.pid === pid && each.startTime === startTime)
}

export function markOf(pid: number): number | undefined {
  const limits = readOptional(`/proc/${pid}/limits`, "latin1")
  return limits === undefined ? undefined : Number(/\slocks +(\d+)/m.exec(limits)?.[1])
}
