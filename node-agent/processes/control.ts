/** The hidden command `quorumbeat control`: the second process of the agent, started by the first. */
import { fstatSync } from "node:fs"
import { complain, exitStatus } from "../cli/command.ts"
import { overviewOf } from "../cli/dashboard/overview.ts"
import { reportedOverview } from "../cli/dashboard/reported.ts"
import { judge } from "../cli/status/verdict.ts"
import { whereaboutsIn } from "../cli/status/whereabouts.ts"
import { runControl } from "../host/control/run.ts"
import { controlDescriptor } from "../host/control/start.ts"

export async function control(): Promise<number> {
  if (!isSocket(controlDescriptor))
    return complain(exitStatus.usage, "this command is started by `quorumbeat agent`, not by hand")
  runControl(controlDescriptor, {
    judge,
    depict: (...inputs) => reportedOverview(overviewOf(...inputs)),
    whereabouts: whereaboutsIn,
  })
  return new Promise(() => undefined)
}

function isSocket(descriptor: number): boolean {
  try {
    return fstatSync(descriptor).isSocket()
  } catch {
    // The descriptor is not open.
    return false
  }
}
