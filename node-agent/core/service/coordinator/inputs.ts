/**
 * What the placement of services depends on: parts of the state, and instants.
 *
 * Placing costs nodes times services, so an idle cluster must not repeat it. But each heartbeat of another
 * site, each renewed vote and each health sample replaces a part of the state. The inputs here stay the same
 * through all of these.
 */

import type { HealthEntry } from "../../../../protocol/frames/health.ts"
import { earliest, type Instant } from "../../../../protocol/units.ts"
import { ringVersion } from "../../ring/token.ts"
import { countingChanges, type Derivation, memoized } from "../../step/derived.ts"
import { timedMoves } from "../../ticket/moving.ts"
import { awaitedCompanions } from "../clones.ts"
import { awaitedReplicas } from "../replicas/moves.ts"
import { timedConditionsOfReplicas } from "../replicas/next-set.ts"
import { preparations } from "../replicas/preparation.ts"
import { lastedAt, type TimedCondition } from "../since.ts"
import type { ServiceState } from "../state.ts"
import { agingFailures, endsOfPauses } from "./failures.ts"
import { pendingMoves } from "./placement.ts"
import { unplugged } from "./unplugged.ts"
import { condemned, condemnedFor } from "./unstoppable.ts"

/** Enough to decide what happens to each service. The numbers in an order need the exact state. */
export function placementInputs(node: ServiceState): readonly unknown[] {
  return [
    changesBesideRenewals(node),
    validVotes(node, node.steppedAt),
    healthFacts(node, node.steppedAt),
    condemned(node, node.steppedAt),
    ringVersion(node),
    node.forced,
    node.config,
    node.kinds,
    node.self,
    node.pauses,
    node.startId,
    node.addedServices,
    node.highWater,
    node.durable.state.beforeForce,
    node.durable.state.openForce,
    node.fenceCalls,
    node.witness.failures > 0,
  ]
}

/** The next instant at which a condition has lasted long enough, or a pause after a failure ends. */
export function nextTimedChange(node: ServiceState, now: Instant): Instant | undefined {
  const instants = [...lastingOf(node, now).map((each) => lastedAt(node, each)), ...endsOfPauses(node)]
  return earliest(...instants.filter((each) => each !== undefined && each > now))
}

/** Any field that is not listed counts as a change. When a site is first heard, `heardSince` changes too. */
const changesBesideRenewals = countingChanges({
  wall: true,
  configuration: {},
  view: { voice: { deadline: true } },
  ordered: { number: true },
  sites: { heard: true, bound: { until: true }, replicas: { readiness: { at: true } } },
  tickets: {
    otherSeen: true,
    nextClaim: true,
    requests: true,
    ordering: true,
    pledgeNumber: true,
    pledge: { number: true, until: true, uncontestedUntil: true },
    votes: { until: true },
    words: { until: true },
  },
})

/** The unexpired votes for this site, as one comparable value. They decide whether it holds a ticket. */
const validVotes = memoized<ServiceState, string>({
  parts: ({ tickets }) => [tickets],
  derive: ({ tickets }, now) => {
    const valid = [...tickets.values()].flatMap(({ ticket, votes }) =>
      [...votes].flatMap(([voter, { until }]) => (until > now ? { name: `${ticket} ${voter}`, until } : [])),
    )
    return {
      value: valid.map(({ name }) => name).join(),
      until: earliest(...valid.map(({ until }) => until)),
    }
  },
})

/**
 * What the coordinator reads of its own health and of its peers, as one comparable value. Both parts are
 * replaced with each measurement, which must not place all services again.
 */
const healthFacts = memoized<ServiceState, string>({
  parts: ({ health, peers }) => [health, peers],
  derive: ({ health, peers }) => {
    let value = factsOf(health)
    for (const peer of peers.values()) value += `;${factsOf(peer.health)} ${peer.configuration?.checksum}`
    return { value, until: undefined }
  },
})

function factsOf(health: HealthEntry | undefined): string {
  return `${health?.configChecksum} ${health?.uplink} ${health?.disk}`
}

const lasting: Derivation<ServiceState, readonly TimedCondition[]> = {
  parts: placementInputs,
  derive: (node, now) => ({
    value: [
      ...agingFailures(node),
      ...pendingMoves(node, now),
      ...condemnedFor(node, now),
      ...timedConditionsOfReplicas(node),
      ...preparations(node),
      ...awaitedReplicas(node),
      ...timedMoves(node),
      ...awaitedCompanions(node),
      ...unplugged(node),
    ],
    until: undefined,
  }),
}

export const lastingOf = memoized(lasting)
