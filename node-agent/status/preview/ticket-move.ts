/**
 * Explains why this site would not start the services of a ticket that another site hands over (SPEC O7).
 * Only this site knows whether it is in maintenance, or its nodes are in standby or unable to run them.
 */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { sitesWithNodes } from "../../../protocol/proof-sheet/site-loss.ts"
import { siteId, ticketName } from "../../../protocol/units.ts"
import { reasonClause } from "../../core/service/coordinator/reasons.ts"
import { planOf, reasonWithout } from "../../core/service/plan/plan.ts"
import type { NodeStatus } from "../report/status.ts"
import { modelOfStatus } from "./site-model.ts"

/** One sentence for each service. None if one of them would start, because the ticket may move for it. */
export function ticketObstacles(
  status: NodeStatus,
  config: ClusterConfig,
  ticket: string,
): readonly string[] {
  const site = siteId(status.node.site)
  if (status.maintenance) return [`site ${site} is in maintenance`]
  // The holder judges the data and the prechecks, and only warns of a service that is stopped here.
  const services = status.services.map(({ replicas: _, reason_code: __, ...each }) => ({
    ...each,
    unable: each.unable.filter(({ expected }) => expected !== true),
  }))
  const { outcomes } = planOf(modelOfStatus(config, { ...status, services }), [
    { kind: "gain-tickets", tickets: [ticketName(ticket)] },
  ])
  const here = config.services.filter(
    (each) => each.ticket === ticket && sitesWithNodes(config, each).includes(site),
  )
  const sentences = here.flatMap(({ name }) => {
    const outcome = outcomes.get(name)
    if (outcome?.kind !== "stays-down") return []
    return outcome.reason.code === "maintenance"
      ? `${name} is in maintenance at site ${site}`
      : `no node of site ${site} is able to run ${name}: ${reasonClause(reasonWithout(outcome.reason, []))}`
  })
  return sentences.length < here.length ? [] : sentences
}
