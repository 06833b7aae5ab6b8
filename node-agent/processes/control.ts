/** The hidden command `quorumbeat control`: the second process of the agent, started by the first. */
import { fstatSync } from "node:fs"
import { tryOr } from "../../protocol/result.ts"
import { runControl } from "../control/run.ts"
import { controlDescriptor } from "../control/start.ts"
import { restoreEnvironment } from "../host/kernel/shell-parent.ts"
import { complain, exitStatus } from "../host/output.ts"

export async function control(): Promise<number> {
  if (!isSocket(controlDescriptor))
    return complain(exitStatus.usage, "this command is started by `quorumbeat agent`, not by hand")
  restoreEnvironment()
  runControl(controlDescriptor)
  return new Promise(() => undefined)
}

function isSocket(descriptor: number): boolean {
  // The descriptor need not be open.
  return tryOr(() => fstatSync(descriptor).isSocket(), false)
}
