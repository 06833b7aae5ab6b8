/** The hidden command `quorumbeat realtime LAUNCH-FILE`: the second stage of `quorumbeat agent`. */

import { complain, exitStatus } from "../host/output.ts"
import { LaunchFailure, runRealtime } from "../realtime/launch.ts"

export async function realtime([file = ""]: readonly string[]): Promise<number> {
  try {
    await runRealtime(file)
  } catch (cause) {
    if (cause instanceof LaunchFailure) return complain(exitStatus.failed, cause.message)
    throw cause
  }
  // Open sockets and timers would otherwise keep the process alive.
  process.exit(exitStatus.done)
}
