/**
 * A resource that runs the operator's own programs. Exit status of `monitor` as in OCF: 0 running, 7 not
 * running.
 */

import { type ProgramAction, ProgramResource } from "../program.ts"
import type { Finding, Resource, ResourceContext } from "../resource.ts"
import type { CommandResource } from "./description.ts"

const notRunningStatus = 7

export function createCommand(config: CommandResource, context: ResourceContext): Resource {
  const programs = {
    line: (action: ProgramAction) => config[action],
    environment: () => config.environment,
    finding,
    failure,
    unavailable: [],
  }
  return new ProgramResource(config, programs, context)
}

function finding(status: number): Finding {
  if (status === 0) return { kind: "running" }
  if (status === notRunningStatus) return { kind: "stopped" }
  return { kind: "failed", reason: `monitor: exit status ${status}` }
}

function failure(_action: ProgramAction, status: number): string | undefined {
  return status === 0 ? undefined : `exit status ${status}`
}
