/** Faults for copies of a service that should not run, and for changes during maintenance (SPEC S39). */
import { command, remedy } from "../../../../protocol/remedy.ts"
import type { ServiceFinding } from "../../../core/service/strays/findings.ts"
import type { NodeStatus } from "../../report/status.ts"
import type { Problem } from "../verdict.ts"

export function findingProblems({
  name,
  findings = [],
  dual_active,
  unstopped_at: site,
}: NodeStatus["services"][number]): readonly Problem[] {
  const problems = findings.map((finding) => problemOf(name, finding))
  if (site !== undefined)
    problems.push({
      text: `service ${name} has not stopped at site ${site}, and may still run there`,
      fix: `At site ${site}: quorumbeat status`,
    })
  if (dual_active !== true) return problems
  const text = `service ${name} is active on two nodes (split brain)`
  return [{ text, ...command("quorumbeat explain dual-active"), critical: true }, ...problems]
}

function problemOf(service: string, { node, kind, detail }: ServiceFinding): Problem {
  switch (kind) {
    case "stop-failed":
      return {
        text: `service ${service} failed to stop on ${node}, and may still run there`,
        ...remedy`On ${node}, read ${command("journalctl -u quorumbeat")}.`,
        critical: true,
      }
    case "came-back":
      return {
        text: `service ${service} was active again on ${node} after its stop`,
        ...remedy`Find out what starts it there. Then run ${command(`quorumbeat service cleanup ${service}`)}.`,
        critical: true,
      }
    case "active":
      return { text: `service ${service} is active on ${node}, whose agent did not start it`, fix: undefined }
    case "unconfirmed":
      return {
        text: `service ${service} may be active on ${node}, where ${detail ?? 'its monitor does not report "not running"'}`,
        ...remedy`Make sure that it is stopped on ${node}, and that the monitor checks only the local copy. To accept a remaining process, run ${command(`quorumbeat service cleanup ${service}`)} there.`,
      }
    case "not-running":
      return { text: `service ${service} was found stopped or failed on ${node}`, fix: undefined }
  }
}
