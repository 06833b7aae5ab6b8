/**
 * A resource with replicas (SPEC RS) that an OCF agent runs as it does under Pacemaker. The agent cannot say
 * how far the data are and who receives them. A script in Bash does what is missing, and answers like the
 * program in the key `replica` of a `command`.
 */
import type { CommandResource } from "../command/description.ts"
import type { DriverContext } from "../context.ts"
import { ocfVariables } from "./agent.ts"
import type { OcfResource } from "./description.ts"
import { ocfProgram } from "./metadata.ts"
import { createStandIns } from "./stand-ins.ts"

export interface Script {
  /**
   * Finds the action in `verb`, which can be `start`, `stop` and `monitor` too. Has to define `beside NAME`:
   * the path of a file that belongs to the data.
   */
  readonly text: string
  /** Functions of Bash that the agent calls in place of programs. */
  readonly standIns: string
  /** Asked for each action, because nodes change while agents run. */
  readonly variables: () => Readonly<Record<string, string>>
}

/** Files beside the data: the epoch that was written or received last, and the nodes of the last wait-for. */
export const commonScript = `
agent() { BASH_ENV=$QUORUMBEAT_STAND_INS "$QUORUMBEAT_AGENT" "$1"; }
note() {
  local file
  file=$(beside "$1")
  echo "$2" > "$file.new" && mv "$file.new" "$file" && sync "$file"
}
verb=$1
shift
`

export function scriptedAgent(config: OcfResource, script: Script, context: DriverContext): CommandResource {
  const { agent, parameters: _, ...limits } = config
  const line = (...words: readonly string[]) => [
    "/bin/bash",
    "-c",
    `${commonScript}${script.text}`,
    config.name,
    ...words,
  ]
  const action = { action: "monitor", timeout: config.startTimeout, interval: config.monitorInterval }
  const variables = {
    ...ocfVariables(config, context.service, action),
    ...createStandIns(context.runtimeDirectory, `${context.service}~${config.name}`, script.standIns),
    ...promotableVariables,
    QUORUMBEAT_AGENT: ocfProgram(agent),
  }
  return {
    ...limits,
    kind: "command",
    start: line("start"),
    stop: line("stop"),
    monitor: line("monitor"),
    replica: line(),
    get environment() {
      return { ...variables, ...script.variables() }
    },
  }
}

/** What Pacemaker tells an agent of a resource with roles. */
export const promotableVariables = {
  OCF_RESKEY_crm_feature_set: "3.16.2",
  OCF_RESKEY_CRM_meta_promotable: "true",
  OCF_RESKEY_CRM_meta_notify: "true",
}
