/**
 * A resource that runs the operator's own programs. Exit status of `monitor` as in OCF: 0 running, 7 not
 * running.
 */

import { missingProgram, type ProgramAction, ProgramResource } from "../program.ts"
import type { Driver, Finding } from "../resource.ts"
import type { CommandResource } from "./description.ts"
import { CommandReplica } from "./replica.ts"

export const commandDriver: Driver<CommandResource> = {
  create(config, context) {
    const line = (action: ProgramAction) => config[action]
    const programs = { line, environment: () => config.environment, finding, failure, unavailable: [] }
    return new ProgramResource(config, programs, context)
  },
  replica: (config, context) => new CommandReplica(config, context),
  async checkMachine({ start, stop, monitor, replica = start }) {
    const programs = new Set([start[0], stop[0], monitor[0], replica[0]])
    return { problems: [...programs].flatMap((each) => missingProgram(each)?.detail ?? []), warnings: [] }
  },
}

const notRunningStatus = 7

function finding(status: number): Finding {
  if (status === 0) return { kind: "running" }
  if (status === notRunningStatus) return { kind: "stopped" }
  return { kind: "failed", reason: `monitor: exit status ${status}` }
}

function failure(_action: ProgramAction, status: number): string | undefined {
  return status === 0 ? undefined : `exit status ${status}`
}
