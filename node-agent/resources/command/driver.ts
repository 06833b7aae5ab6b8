/**
 * A resource that runs the operator's own programs. Exit status of `monitor` as in OCF: 0 running, 7 not
 * running.
 */

import { endings } from "../../../protocol/public-phrases.ts"
import { kindOf } from "../kinds.ts"
import { missingProgram, type ProgramAction, ProgramResource, type Programs } from "../program.ts"
import { probeNotes, programPointer, programQuota } from "../program-pointer.ts"
import type { Driver, Finding, PointerDriver } from "../resource.ts"
import type { CommandResource } from "./description.ts"
import { notifyResource } from "./notify.ts"
import { CommandReplica } from "./replica.ts"
import { wrappedProblems } from "./wrapped.ts"

export const commandDriver: Driver<CommandResource> & PointerDriver<CommandResource> = {
  create: (config, context) =>
    config.notify
      ? notifyResource(config, programsOf(config), context)
      : new ProgramResource(config, programsOf(config), context),
  pointer: (config, context) => programPointer(config, programsOf(config), context),
  quota: (config) => programQuota(config, config.start[0] ?? ""),
  replica: (config, context) => new CommandReplica(config, context),
  async checkMachine(config, service) {
    const { start, stop, monitor, replica, fault, shutdown, probe } = config
    const lines = [start, stop, monitor, replica, fault, shutdown, probe].filter((line) => line !== undefined)
    const programs = new Set(lines.map(([program]) => program))
    const problems = [...programs].flatMap((each) => missingProgram(each)?.detail ?? [])
    const hidden = [...new Set(lines.flatMap(wrappedProblems))]
    // A wrapped program may be on a disk that an earlier resource mounts.
    const mayAppear =
      hidden.length > 0 &&
      service.resources.slice(0, service.resources.indexOf(config)).some((each) => kindOf(each).providesFiles)
    const found = mayAppear
      ? { problems, warnings: hidden }
      : { problems: [...problems, ...hidden], warnings: [] }
    const changes = probeNotes(config)
    return changes.length > 0 ? { ...found, changes } : found
  },
}

/** A pointer has no `stop`, and other resources may have no `monitor`. */
function programsOf(config: CommandResource): Programs {
  const line = (action: ProgramAction) => config[action] ?? []
  return { line, environment: () => config.environment, finding, failure, unavailable: [] }
}

const notRunningStatus = 7

function finding(status: number): Finding {
  if (status === 0) return { kind: "running" }
  if (status === notRunningStatus) return { kind: "stopped" }
  return { kind: "failed", reason: `monitor: ${endings.exited(status)}` }
}

function failure(_action: ProgramAction, status: number): string | undefined {
  return status === 0 ? undefined : endings.exited(status)
}
