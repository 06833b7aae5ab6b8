/** Failures of the `quorumbeat qnetd` actions. */
import type { Result } from "../../../protocol/result.ts"
import { CommandFailure, exitStatus } from "../../processes/output.ts"

export function failure(message: string): CommandFailure {
  return new CommandFailure(exitStatus.failed, message)
}

export function needed<T>(result: Result<T, string>): T {
  if (result.kind === "ok") return result.value
  throw failure(result.error)
}
