/**
 * Finds what this machine lacks to use a fence device: the agent, its interpreter, its action `status`, its
 * parameters, or a readable secrets file.
 */
import { execFile } from "node:child_process"
import { accessSync, constants } from "node:fs"
import type { FenceDevice } from "../../../../protocol/configuration/cluster.ts"
import { unfencingAgents, unfencingRefusal } from "../../../../protocol/configuration/unfencing.ts"
import { interpreterProblem } from "../resources/interpreter.ts"
import { parseOcfMetadata } from "../resources/ocf/metadata.ts"
import { fenceProgram, readSecrets } from "./agent.ts"

/** Problems in words for the operator. Empty if there are none. Does not contact the device. */
export async function fenceProblemsHere(device: FenceDevice): Promise<readonly string[]> {
  const program = fenceProgram(device.agent)
  try {
    accessSync(program, constants.X_OK)
  } catch {
    return [`${program} is not there or cannot be run`]
  }
  const unreadable = interpreterProblem(program)
  if (unreadable !== undefined) return [unreadable]
  const secrets = readSecrets(device)
  if (secrets.kind === "error") return [secrets.error]
  const given = [...Object.keys(device.parameters), ...Object.keys(secrets.value)]
  return problemsOfAgent(device.agent, given, await metadataOf(program))
}

/** `given` are the names of the configured parameters, `xml` is the agent's description of itself. */
export function problemsOfAgent(agent: string, given: readonly string[], xml: string): readonly string[] {
  const described = parseOcfMetadata(xml)
  if (described.kind === "failed") return [`${agent}: ${described.reason}`]
  const { parameters, timeouts, needsUnfencing } = described.metadata
  const unknown = given.filter((name) => !parameters.has(name))
  return [
    ...(needsUnfencing ? [unfencingRefusal(agent)] : []),
    ...(timeouts.has("status")
      ? []
      : [`${agent} has no action status, so it can never confirm that a node is off; use another agent`]),
    ...unknown.map((name) => `${agent}: no parameter ${name}; see \`${fenceProgram(agent)} --help\``),
  ]
}

/** Why this agent must never be used. An agent without metadata is judged by its answers alone. */
export async function refusalOfAgent(agent: string): Promise<string | undefined> {
  if (unfencingAgents.includes(agent)) return unfencingRefusal(agent)
  const described = parseOcfMetadata(await metadataOf(fenceProgram(agent)))
  return described.kind === "read" && described.metadata.needsUnfencing ? unfencingRefusal(agent) : undefined
}

/** The agent's description in XML, in the format of OCF agents. Empty if the agent does not print it. */
function metadataOf(program: string): Promise<string> {
  return new Promise((resolve) => {
    const { stdin } = execFile(program, { timeout: 20_000, maxBuffer: 1 << 20 }, (_cause, printed) => {
      resolve(printed)
    })
    // An agent that ends before it has read the action has printed no description.
    stdin?.on("error", () => undefined).end("action=metadata\n")
  })
}
