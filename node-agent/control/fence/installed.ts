/**
 * Checks that this machine has what a fence device needs: the agent, its interpreter, its `status` action,
 * its parameters and a readable secrets file.
 */

import { unfencingAgents, unfencingRefusal } from "../../../protocol/configuration/checks/unfencing.ts"
import type { FenceDevice } from "../../../protocol/configuration/cluster.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { millis, type NodeId } from "../../../protocol/units.ts"
import { canRun, interpreterProblem } from "../../resources/interpreter.ts"
import { missingParameters, parseOcfMetadata } from "../../resources/ocf/metadata.ts"
import { callAgent, fenceProgram, readSecrets, type Target } from "./agent.ts"

export type NamedNodes = readonly { readonly id: NodeId; readonly name: string; readonly site?: string }[]

/** Returns messages for the operator, or none if all is well. Does not contact the device. */
export async function fenceProblemsHere(device: FenceDevice, nodes: NamedNodes): Promise<readonly string[]> {
  const program = fenceProgram(device.agent)
  if (!canRun(program)) return [`${program} is missing or not executable`]
  const unreadable = interpreterProblem(program)
  if (unreadable !== undefined) return [unreadable]
  const secrets = readSecrets(device)
  if (secrets.kind === "error") return [secrets.error]
  const given = [...Object.keys(device.parameters), ...Object.keys(secrets.value)]
  const xml = await metadataOf(device)
  if (xml.kind === "error") return [xml.error]
  const addressing = addressingIn(device, nodes, secrets.value, xml.value)
  return [
    ...problemsOfAgent(device.agent, given, xml.value),
    ...(addressing.kind === "ok" ? [] : [addressing.error]),
  ]
}

/** `given` lists the names of the configured parameters. `xml` is the agent's metadata. */
export function problemsOfAgent(agent: string, given: readonly string[], xml: string): readonly string[] {
  const described = parseOcfMetadata(xml)
  if (described.kind === "failed") return [`${agent}: ${described.reason}`]
  const { parameters, timeouts, needsUnfencing } = described.metadata
  const unknown = given.filter((name) => !parameters.has(name))
  const missing = missingParameters(described.metadata, [...given, "action", "plug", "port", "nodename"])
  return [
    ...missing.map((name) => `${agent}: parameter ${name} is required`),
    ...(needsUnfencing ? [unfencingRefusal(agent)] : []),
    ...(timeouts.has("status")
      ? []
      : [`${agent} has no action status, so it can never confirm that a node is off; use another agent`]),
    ...unknown.map((name) => `${agent}: no parameter ${name}; see \`${fenceProgram(agent)} --help\``),
  ]
}

export interface Addressing {
  readonly targets: ReadonlyMap<NodeId, Target>
  /** Each plug is the address of a BMC, so there is no device that `monitor` could ask. */
  readonly isPlugAddress: boolean
}

/** The error says why this device must not be used. An agent without metadata is judged by its answers. */
export async function addressingOf(
  device: FenceDevice,
  nodes: NamedNodes,
): Promise<Result<Addressing, string>> {
  const { agent } = device
  if (unfencingAgents.includes(agent)) return err(unfencingRefusal(agent))
  const xml = await metadataOf(device)
  if (xml.kind === "error") return xml
  const described = parseOcfMetadata(xml.value)
  if (described.kind === "read" && described.metadata.needsUnfencing) return err(unfencingRefusal(agent))
  const secrets = readSecrets(device)
  return secrets.kind === "error" ? secrets : addressingIn(device, nodes, secrets.value, xml.value)
}

/** Parameters that select the machine. */
const plugName = /^(plug|port|uuid|domain)$/
const addressName = /^ip(addr)?$/

/**
 * SPEC S42.3, S42.4. An agent for a single machine's BMC, such as `fence_ipmilan`, has the parameter
 * `port_as_ip`. Unless that is set, the agent accepts any plug and turns off the machine at `ip`.
 */
export function addressingIn(
  device: FenceDevice,
  nodes: NamedNodes,
  secrets: Readonly<Record<string, string>>,
  xml: string,
): Result<Addressing, string> {
  const described = parseOcfMetadata(xml)
  const parameter = (name: string) =>
    described.kind === "read" ? described.metadata.parameters.get(name) : undefined
  const given = { ...device.parameters, ...secrets }
  const isBmc = parameter("port_as_ip") !== undefined
  const isPlugAddress = isBmc && /^(1|yes|on|true)$/i.test(given.port_as_ip ?? "")
  const isFixed = isBmc || Object.keys(given).some((name) => plugName.test(name))
  const plugs = device.nodes.map(({ plug }) => plug)
  if (isBmc && !isPlugAddress && new Set(plugs).size > 1)
    return err(`${device.agent} ignores plugs, so ${sameMachine}; give each node its own device`)
  // In a pair, each node's secrets may name the other machine.
  const namesPeer =
    nodes.length === 2 && Object.keys(secrets).some((name) => plugName.test(name) || addressName.test(name))
  if (isFixed && !namesPeer && plugs.filter((plug) => plug === undefined).length > 1)
    return err(
      `${device.agent} has no plugs, so ${sameMachine}; give each node its own ${isBmc ? "device" : "plug"}`,
    )
  const needsPlug =
    !isFixed && parameter("plug") !== undefined && (parameter("plug")?.isRequired || plugs.length > 1)
  const takesName = parameter("nodename") !== undefined && !("nodename" in given)
  const targets = device.nodes.map(({ node, plug: own }): [NodeId, Target] => {
    const nodename = nodes.find(({ id }) => id === node)?.name ?? ""
    const plug = own ?? (needsPlug ? nodename : undefined)
    return [node, { ...(takesName && { nodename }), ...(plug !== undefined && { plug }) }]
  })
  return ok({ targets: new Map(targets), isPlugAddress })
}

const sameMachine = "it would turn off the same machine for each node"

/** The agent's description in XML, in the format of OCF agents. Empty if the agent exits without one. */
async function metadataOf({ agent, timeout }: FenceDevice): Promise<Result<string, string>> {
  const patient = { agent, timeout: millis(Math.max(timeout, 20_000)) }
  const { status, stdout, stderr } = await callAgent(patient, { action: "metadata" })
  return status === undefined ? err(`${agent} metadata: ${stderr}`) : ok(stdout)
}
