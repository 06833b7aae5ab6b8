/**
 * The process of one course, which is its argument as JSON. `main.ts` runs it on a machine of its own, so the kernel
 * removes all its processes, networks and mounts when it exits.
 */
import { cpSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { run } from "../support/cluster/child.ts"
import { Finding } from "./check.ts"
import { started } from "./checks/recovery.ts"
import { type Course, planOf } from "./course.ts"
import { exitStatus } from "./outcome.ts"
import { runCourse } from "./run.ts"
import { Scene } from "./scene.ts"

const course: Course = JSON.parse(process.argv[2] ?? "")

function breakOff(cause: unknown): never {
  process.stdout.write(`THE TEST FAILED: ${cause instanceof Error ? cause.stack : cause}\n`)
  process.exit(exitStatus.broken)
}

process.on("uncaughtException", breakOff)
const scene = new Scene(planOf(course))

/** Saves what is in memory: each node's status, and its state directory with the flight record. */
async function keepEvidence(): Promise<void> {
  const saving = scene.cluster.agents.map(async ({ node }) => {
    const command = [process.execPath, scene.lab.program, "status", "--runtime-dir", node.runtimeDirectory]
    writeFileSync(join(node.directory, "status.txt"), await run(command, [0, 1, 2, 3]).catch(String))
    const filter = (path: string): boolean => !path.endsWith("/filling")
    cpSync(node.stateDirectory, join(node.directory, "last-state"), { recursive: true, filter })
  })
  await Promise.allSettled(saving)
}

try {
  await scene.open()
  await started(scene)
  await runCourse(scene, course)
  process.exit(exitStatus[scene.promisesKept > 0 ? "passed" : "no-promise"])
} catch (cause) {
  if (!(cause instanceof Finding)) breakOff(cause)
  scene.say([`FINDING: ${cause.message}`, ...cause.evidence].join("\n    "))
  await keepEvidence()
  process.exit(exitStatus.finding)
}
