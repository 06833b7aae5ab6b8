/** Finds out in which state a new control process meets the resources of a service. It changes nothing. */
import { isMinor } from "../../../protocol/configuration/services.ts"
import type { FoundService } from "../../core/step/events.ts"
import type { Finding } from "../../resources/resource.ts"
import type { Activation } from "./activation-file.ts"
import { inTurn } from "./first-checks.ts"
import type { Monitors } from "./monitors.ts"
import type { VerifiedResource } from "./sequence/verified-resource.ts"

export interface Probe {
  readonly found: Omit<FoundService, "service">
  /** One for each resource. */
  readonly findings: readonly Finding[]
}

export async function probe(
  members: readonly VerifiedResource[],
  monitors: Monitors,
  activation: Activation | undefined,
): Promise<Probe> {
  const findings = await Promise.all(
    members.map(({ resource }) =>
      inTurn(() => (activation === undefined ? monitors.finding(resource) : monitors.clearFinding(resource))),
    ),
  )
  if (activation === undefined)
    for (const [index, finding] of findings.entries()) members[index]?.noteProbe(finding)
  return { findings, found: judge(members, findings, activation?.epoch) }
}

/** `epoch` is undefined unless the service was started here. */
function judge(
  members: readonly VerifiedResource[],
  findings: readonly Finding[],
  epoch: string | undefined,
): Probe["found"] {
  const isActivated = epoch !== undefined
  const running = members.filter((_, index) => findings[index]?.kind === "running")
  const needed = members.filter(({ resource }) => !(isActivated && isMinor(resource.config)))
  // A service without resources runs only if it was started here.
  if ((members.length > 0 || isActivated) && needed.every((member) => running.includes(member)))
    return { state: "running", epoch, reason: undefined }
  if (findings.every(({ kind }) => kind === "stopped"))
    return members.some(({ hasProcesses }) => hasProcesses)
      ? { state: "unknown", epoch: undefined, reason: "processes of its start are still running" }
      : { state: "stopped", epoch: undefined, reason: undefined }
  const states = findings.map(
    (finding, index) =>
      `${members[index]?.resource.config.name}: ${"reason" in finding ? finding.reason : finding.kind}`,
  )
  const isStray = !isActivated && running.some(({ alwaysPasses }) => !alwaysPasses)
  return { state: "unknown", epoch, reason: states.join("; "), ...(isStray && { isStray }) }
}
