/**
 * Checks that this machine has what a fence device needs: the agent, its interpreter, its `status` action,
 * its parameters and a readable secrets file.
 */
import { execFile } from "node:child_process"
import { accessSync, constants } from "node:fs"
import { unfencingAgents, unfencingRefusal } from "../../../../protocol/configuration/checks/unfencing.ts"
import type { FenceDevice } from "../../../../protocol/configuration/cluster.ts"
import { interpreterProblem } from "../../../resources/interpreter.ts"
import { parseOcfMetadata } from "../../../resources/ocf/metadata.ts"
import { fenceProgram, readSecrets } from "./agent.ts"

/** Returns messages for the operator, or none if all is well. Does not contact the device. */
export async function fenceProblemsHere(device: FenceDevice): Promise<readonly string[]> {
  const program = fenceProgram(device.agent)
  try {
    accessSync(program, constants.X_OK)
  } catch {
    return [`${program} is missing or not executable`]
  }
  const unreadable = interpreterProblem(program)
  if (unreadable !== undefined) return [unreadable]
  const secrets = readSecrets(device)
  if (secrets.kind === "error") return [secrets.error]
  const given = [...Object.keys(device.parameters), ...Object.keys(secrets.value)]
  const xml = await metadataOf(program)
  const ignored = ignoredPlugs(device, given, xml)
  return [...problemsOfAgent(device.agent, given, xml), ...(ignored === undefined ? [] : [ignored])]
}

/** `given` lists the names of the configured parameters. `xml` is the agent's metadata. */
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

/** Why this device must not be used. An agent without metadata is judged by its answers alone. */
export async function refusalOfDevice(device: FenceDevice): Promise<string | undefined> {
  const { agent } = device
  if (unfencingAgents.includes(agent)) return unfencingRefusal(agent)
  const xml = await metadataOf(fenceProgram(agent))
  const described = parseOcfMetadata(xml)
  if (described.kind === "read" && described.metadata.needsUnfencing) return unfencingRefusal(agent)
  const secrets = readSecrets(device)
  if (secrets.kind === "error") return secrets.error
  return ignoredPlugs(device, Object.keys({ ...device.parameters, ...secrets.value }), xml)
}

/**
 * An agent for a single machine's BMC, such as `fence_ipmilan`, has the parameter `port_as_ip`. Unless that
 * is set, the agent accepts any plug and turns off the machine at `ip`.
 */
function ignoredPlugs(
  { agent, nodes }: FenceDevice,
  given: readonly string[],
  xml: string,
): string | undefined {
  const described = parseOcfMetadata(xml)
  if (described.kind === "failed" || !described.metadata.parameters.has("port_as_ip")) return undefined
  if (given.includes("port_as_ip") || new Set(nodes.map(({ plug }) => plug)).size < 2) return undefined
  return `${agent} ignores plugs, so it would turn off the same machine for each node; give each node its own device`
}

/** The agent's description in XML, in the format of OCF agents. Empty if the agent does not print it. */
function metadataOf(program: string): Promise<string> {
  return new Promise((resolve) => {
    const { stdin } = execFile(program, { timeout: 20_000, maxBuffer: 1 << 20 }, (_cause, printed) => {
      resolve(printed)
    })
    // An agent that exits before it has read the action has printed no metadata.
    stdin?.on("error", () => undefined).end("action=metadata\n")
  })
}
