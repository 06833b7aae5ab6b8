/** Converts the node's status, as shown by `quorumbeat status`, to the pager's input. Pure. */

import { never } from "../../protocol/assert.ts"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import type { EventKind } from "../../protocol/events/catalogue.ts"
import { nodeId, wallTime } from "../../protocol/units.ts"
import type { ReportedEvent } from "../../protocol/witness/summaries.ts"
import { newEvent } from "../../worker/portable/alerts/new-event.ts"
import { ofNode, placed } from "../../worker/portable/alerts/places.ts"
import { isMachineRefused } from "../core/quorum/witness-trouble.ts"
import { mayLackPreferred } from "../core/step/obstacle.ts"
import type { NodeStatus } from "../status/report/status.ts"
import { whereaboutsIn } from "../status/verdict/whereabouts.ts"
import type { DirectProblems } from "./listing.ts"
import { leavesWitnessToPeer } from "./lost-witness.ts"
import type { Observation } from "./pager.ts"

export function observationOf(
  status: NodeStatus,
  config: ClusterConfig,
  problems?: DirectProblems,
): Observation {
  const { node: self, rights, events } = status
  const places = { nodes: config.nodes.map(({ id, name, site }) => ({ node: id, name, site })) }
  const node = nodeId(self.id)
  const site = config.nodes.find(({ id }) => id === node)?.site
  const place = (all: NodeStatus["events"]): Observation["events"] =>
    all.map(({ at_ms: at, ...event }) => placed(ofNode({ ...event, at }, node), places, site))
  return {
    witness: witnessOf(status),
    isWitnessUntried: status.witness.state === "unknown",
    ring: { self: self.name, members: status.ring?.members ?? [self.name] },
    isMachineRefused: isMachineRefused(status.witness.reason ?? ""),
    hasVoice: rights.voice.held,
    leavesWitnessToPeer: leavesWitnessToPeer(status),
    recoveries: recoveriesIn(status).map((event) => placed(event, places, site)),
    events: place(events),
    unstored: place(status.witness.shedding?.events ?? []),
    ...(problems &&
      site && {
        listed: {
          ...problems,
          node,
          incarnation: self.incarnation,
          site,
          places,
          soundLinks: soundLinksIn(status),
          idleServices: namesOf(
            whereaboutsIn(status).filter(({ runs }) => runs !== "here" && runs !== "elsewhere"),
          ),
        },
      }),
  }
}

/** Members, running services, reachable sites, and the witness if it responds. */
function recoveriesIn({ ring, services, sites, witness, node: self }: NodeStatus): readonly ReportedEvent[] {
  const well = (kind: EventKind, subjects: readonly string[]): readonly ReportedEvent[] =>
    subjects.map((subject) => newEvent(kind, subject, { subject, at: wallTime(0), detail: "" }))
  const running = services.filter(({ state }) => state === "running")
  return [
    ...well("node-up", ring?.members ?? []),
    ...well("service-started", namesOf(running)),
    ...well("service-complete", namesOf(running.filter(({ impairment }) => !mayLackPreferred(impairment)))),
    ...well("site-reachable", namesOf(sites.filter(({ state }) => state === "alive"))),
    ...well("witness-reachable", witness.state === "ok" ? [self.name] : []),
  ]
}

/** Named as in this node's events about them. */
function soundLinksIn({ node: self, peers }: NodeStatus): readonly string[] {
  return peers.flatMap(({ name, state, links }) =>
    links
      .filter((link) => state === "alive" && link.state === "up")
      .map(({ link }) => `${self.name}-${name} link ${link}`),
  )
}

function namesOf(all: readonly { readonly name: string }[]): readonly string[] {
  return all.map(({ name }) => name)
}

function witnessOf({ witness }: NodeStatus): Observation["witness"] {
  switch (witness.state) {
    case "none":
      return "none"
    case "ok":
    case "unknown":
      return witness.shedding === undefined || witness.shedding.level === "history" ? "reachable" : "away"
    case "unreachable":
    // The witness responds, but the cluster does not trust it, so it may not handle events.
    case "quarantined":
      return "away"
    default:
      return never(witness.state)
  }
}
