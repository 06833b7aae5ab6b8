/** What a standby or a move would do to the services of a site. Pure. */

import type { NodeConfig } from "../../../protocol/configuration/cluster.ts"
import type { ServiceName } from "../../../protocol/units.ts"
import { isInMaintenance } from "../../core/replicated/apply.ts"
import { flawText } from "../../core/service/checks/status.ts"
import { missingOn } from "../../core/service/clones.ts"
import { reasonClause } from "../../core/service/coordinator/reasons.ts"
import { failingStop } from "../../core/service/plan/failing-stops.ts"
import { assignmentIn, type Hypothesis } from "../../core/service/plan/hypothesis.ts"
import { planOf, strandedBy } from "../../core/service/plan/plan.ts"
import { lostToClients, obstacleOnNode } from "../../core/service/plan/targets.ts"

/** Why a standby of the node would stop a service, or leave one where it is. */
export function evacuationObstacle(model: Hypothesis, node: NodeConfig): string | undefined {
  const command = { kind: "node-standby", node: node.id } as const
  const failing = failingStop(model.node, command)
  if (failing !== undefined) return failing
  for (const [name, reason] of strandedBy(model, command)) {
    const runs = `${name} runs on ${node.name}`
    if (reason.code === "manual")
      return `${runs} in manual mode: first run quorumbeat service move ${name} NODE`
    return "excluded" in reason && reason.excluded.some(({ code }) => code === "not-in-sync")
      ? `${runs}, and no node that could take it is in sync: repeat the command when quorumbeat status shows one`
      : `${runs}, and no other node of the site can take it (${reasonClause(reason)}): see quorumbeat explain ${name}, or stop it`
  }
  const { outcomes, after } = planOf(model, [{ kind: "command", command }])
  for (const [name, outcome] of outcomes)
    if (outcome.kind === "starts" && (outcome.unreachable ?? outcome.doubt) !== undefined)
      return `${name} has to move, but ${outcome.unreachable ?? outcome.doubt}`
  const staying = after.node.config.services.filter(
    ({ name }) => assignmentIn(after, name)?.owner === node.id,
  )
  const cause = staying.find(({ name }) => isInMaintenance(after.node.ordered, name)) ?? staying[0]
  return cause && `${cause.name} runs on ${node.name} and is in maintenance: end that first`
}

/** The other members that are eligible for the service and pass its checks. A replica may still catch up. */
export function moveTargets({ node, now }: Hypothesis, name: ServiceName): readonly NodeConfig[] {
  const owner = node.ordered.services.find(({ service }) => service === name)?.assignment?.owner
  return node.config.nodes.filter(
    ({ id }) =>
      id !== owner &&
      (obstacleOnNode(node, name, id, now) ??
        flawText(node, name, id) ??
        lostToClients(node, { kind: "service-move", service: name, to: id }, now)) === undefined,
  )
}

export interface MovePreview {
  /** The running services that would restart. */
  readonly moving: readonly ServiceName[]
  /** Why the service would not arrive, or another one would be left behind. */
  readonly obstacle: string | undefined
}

export function previewMove(model: Hypothesis, service: ServiceName, to: NodeConfig): MovePreview {
  const command = { kind: "service-move", service, to: to.id, once: true } as const
  const { outcomes, after } = planOf(model, [{ kind: "command", command }])
  const running = model.node.config.services.filter(({ name }) => assignmentIn(model, name) !== undefined)
  const moving = running.map(({ name }) => name).filter((name) => outcomes.has(name))
  const whyNotThere = (name: ServiceName): string =>
    obstacleOnNode(after.node, name, to.id, after.now) ??
    flawText(after.node, name, to.id) ??
    lostToClients(after.node, command, after.now) ??
    (after.dataObstacle(name, to.id)
      ? `the replica on ${to.name} is not in sync and may lack writes`
      : `it would not start on ${to.name}`)
  if (assignmentIn(after, service)?.owner !== to.id) return { moving, obstacle: whyNotThere(service) }
  const behind = running.find((each) => {
    const owner = assignmentIn(after, each.name)?.owner
    return owner === undefined || missingOn(each, after.node.view, owner) !== undefined
  })
  return { moving, obstacle: behind && `${behind.name} could not follow: ${whyNotThere(behind.name)}` }
}

/** The services that would run elsewhere after a standby of their node, which needs no fencing. */
export function switchingOver(model: Hypothesis): readonly string[] {
  const { services } = model.node.config
  return [...Map.groupBy(services, ({ name }) => assignmentIn(model, name)?.owner)].flatMap(
    ([node, owned]) => {
      const stranded = node && strandedBy(model, { kind: "node-standby", node })
      return owned.flatMap(({ name }) => (stranded && !stranded.has(name) ? name : []))
    },
  )
}
