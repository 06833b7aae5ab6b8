/** The placement of services as the coordinator would decide it now. */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { Instant } from "../../../../protocol/units.ts"
import type { ServiceState } from "../state.ts"
import type { Round } from "./candidates.ts"
import { type Placement, placementIn } from "./placement.ts"
import { condemned } from "./unstoppable.ts"

export function currentRound(node: ServiceState, now: Instant): Round {
  return { now, planned: node.view?.assigning ?? new Map(), condemned: condemned(node, now) }
}

export function placementOf(node: ServiceState, service: ServiceConfig, now: Instant): Placement {
  return placementIn(node, service, currentRound(node, now))
}
