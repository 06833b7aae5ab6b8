/** Runs one course in a process of its own, and removes what the kernel does not. */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { mkdtempSync, readdirSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { basename, join } from "node:path"
import { builtProgram } from "../support/cluster/workplace.ts"
import { removeControlGroup } from "../support/machines/systemd.ts"
import { throughOwnMachine } from "../support/runner/own-machine.ts"
import { withAgedClocks } from "./age.ts"
import { controlGroupVariable } from "./control-group.ts"
import type { Course } from "./course.ts"
import { exitStatus, type Outcome } from "./outcome.ts"

/** Time in ms that no round needs. A course that hangs has to fail, and name its logs. */
const roundLimit = 300_000

export interface Result {
  readonly outcome: Outcome
  /** The directory of the logs, unless the course passed or was interrupted. */
  readonly logs?: string
}

export async function launch(course: Course, program: string, interruption: AbortSignal): Promise<Result> {
  const folder = mkdtempSync(join(tmpdir(), "quorumbeat-chaos-"))
  const [command = "", ...before] = [...(course.isAged ? withAgedClocks() : []), ...throughOwnMachine]
  const own = [process.execPath, join(import.meta.dirname, "one-course.ts"), JSON.stringify(course)]
  const child = spawn(command, [...before, ...own], {
    detached: true,
    stdio: ["ignore", "inherit", "inherit"],
    env: {
      ...process.env,
      TMPDIR: folder,
      [builtProgram]: program,
      [controlGroupVariable]: basename(folder),
    },
    timeout: (course.rounds.length + 2) * roundLimit,
    killSignal: "SIGKILL",
  })
  const kill = (): void => void child.kill("SIGKILL")
  interruption.addEventListener("abort", kill)
  const [status] = await once(child, "exit")
  interruption.removeEventListener("abort", kill)
  removeControlGroup(basename(folder))
  const outcome =
    (Object.keys(exitStatus) as Outcome[]).find((each) => exitStatus[each] === status) ?? "broken"
  if ((outcome === "finding" || outcome === "broken") && !interruption.aborted)
    return { outcome, logs: join(folder, readdirSync(folder).find((name) => name.includes("chaos")) ?? "") }
  rmSync(folder, { recursive: true, force: true, maxRetries: 10 })
  return { outcome }
}
