/** Checks that the path to a voter does not depend on what the vote protects (SPEC W25). */
import { CommandFailure } from "../../../host/output.ts"
import { pathRemedy } from "../../../status/verdict/advice/advice.ts"
import { type Check, type Finding, fail, faultsOr, unknown, warn, withAgent } from "../check.ts"
import type { Machine } from "../machine.ts"

export const witnessRouteCheck: Check = {
  id: "witness-route",
  why: "A node needs the other voters just when another node, with all its services and guests, has failed.",
  find: (machine) => (machine.corosync === undefined ? ofAgent(machine) : ofCorosync(machine)),
}

function ofAgent(machine: Machine): ReturnType<Check["find"]> {
  const { witness, sites = [] } = machine.node?.config ?? {}
  if (witness === undefined && sites.length < 2) return []
  return withAgent(machine, ({ status }) => {
    if (status.path_risks === undefined)
      return [
        unknown("the agent has not read its routes", "upgrade the agent, or read journalctl -u quorumbeat"),
      ]
    // The witness's addresses are stored, and its vote can replace that of a site.
    const findings = status.path_risks
      .filter(({ to, has_alternative }) => to !== "name-servers" || !has_alternative)
      .map(({ to, text, has_alternative }) =>
        (to === "witness" && !has_alternative ? fail : warn)(text, pathRemedy(to)),
      )
    if (findings.length === 0 && status.witness.uplink === "unreachable")
      return [unknown("this node cannot reach the witness", "quorumbeat status")]
    return faultsOr(findings, "found no route to a voter that fails when its vote is needed")
  })
}

async function ofCorosync({ corosync, witnessRoute }: Machine): Promise<readonly Finding[]> {
  if (corosync === undefined || corosync instanceof CommandFailure) return []
  const findingsOf = async (url: string) => {
    const warnings = await witnessRoute?.(url)
    if (warnings === undefined)
      return [unknown(`found no route to ${url}`, "check the name servers and `ip route`")]
    const findings = warnings.map((text) => warn(text, "use a route and a name server outside the cluster"))
    return faultsOr(findings, `found no node or guest of the cluster on the way to ${url}`)
  }
  return (await Promise.all([...new Set(corosync.map(({ url }) => url))].map(findingsOf))).flat()
}
