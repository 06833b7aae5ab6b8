/**
 * Agents before 0.3.0 send reasons only as sentences, and may still be running after an upgrade. Their
 * sentences can no longer change, so this is the one place that recovers codes from them. Any other sentence
 * gets no code and is only shown.
 */
import type { Threat } from "../core/outlook.ts"
import { type Reason, releasedWords } from "../core/service/coordinator/reasons.ts"
import type { NodeStatus, ServiceEntry } from "../core/status.ts"

export function withReasonCodes(status: NodeStatus): NodeStatus {
  const services = status.services.map((each) => ({ ...excludedIn(each), ...each, ...codeOf(each) }))
  const outlook = status.outlook?.map((each) => ({ ...each, threats: each.threats.map(withStandby) }))
  return { ...status, services, ...(outlook && { outlook }) }
}

function codeOf({ reason, reason_code }: ServiceEntry): Pick<ServiceEntry, "reason_code" | "reason_nodes"> {
  if (reason === undefined || reason_code !== undefined) return {}
  const [, unfenced] = /^no proof that (.+) stopped: quorumbeat fence confirm$/.exec(reason) ?? []
  if (unfenced !== undefined) return { reason_code: "needs-confirmation", reason_nodes: unfenced.split(", ") }
  if (reason.includes("is not the only node with data")) return { reason_code: "conflicting-data" }
  const codes = Object.keys(releasedWords) as Reason["code"][]
  return { reason_code: codes.find((code) => releasedWords[code] === reason) }
}

const inStandby = /\S+(?= is in standby)/g

function excludedIn({ reason }: ServiceEntry): Pick<ServiceEntry, "excluded"> {
  const nodes = reason?.match(inStandby)
  return nodes ? { excluded: nodes.map((node) => ({ node, code: "standby" })) } : {}
}

function withStandby(threat: Threat): Threat {
  const standby = threat.reason.match(inStandby)
  return standby === null ? threat : { standby, ...threat }
}

/** Whether an error of the agent's socket says that the agent is too old for the command. */
export function isUnknownCommand(error: string): boolean {
  return error === "not a command"
}

/** Whether the error of `askNode` says that the agent is too old for the question. */
export function isUnknownQuestion(error: string): boolean {
  return error.endsWith("this agent does not know the question")
}

/** Agents before 0.4.0 refuse to leave without a code. */
export function codeOfAnswer(error: string): string | undefined {
  return error === "it is not in standby, or still runs a service" ? "not-idle" : undefined
}
