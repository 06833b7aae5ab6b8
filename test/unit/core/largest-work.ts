/** What the real-time process computes from the configuration, for the largest valid ones. */

import { pendingMoves } from "../../../node-agent/core/service/coordinator/placement.ts"
import { placementOf } from "../../../node-agent/core/service/coordinator/round.ts"
import { documentOf, readDocument } from "../../../node-agent/host/files/configuration-document.ts"
import { kinds } from "../../../node-agent/resources/kinds.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { configChange } from "../../../protocol/configuration/change/change.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { incarnation } from "../../../protocol/units.ts"
import { accepted, parse, withValue } from "../../support/config-builder.ts"
import { inlineToml, largestConfig, type Relation, withManyVariables } from "../../support/largest-config.ts"
import { at, nodeInView, type TestNode } from "./node-builder.ts"

export function realTimeWork(relation: Relation): Readonly<Record<string, () => unknown>> {
  const plain = largestConfig(relation)
  const document = documentOf(inlineToml(plain))
  const longest = documentOf(inlineToml(withManyVariables(plain)))
  const config = accepted(parse(plain))
  const changed = withValue(largestConfig(relation, 2), ["node", 0, "links", 0], "[fd00:1::ffff]")
  const next = accepted(parse(withValue(changed, ["node", 0, "votes"], 3)))
  const [idle, busy] = [coordinator(config), running(coordinator(config), relation)]
  const place = (node: TestNode) => [
    config.services.map((service) => placementOf(node, service, at(1100))),
    pendingMoves(node, at(1100)),
  ]
  return {
    "read the file": () => readDocument(document),
    "read the longest file": () => readDocument(longest),
    "check a change": () => configChange(config, { ...next }, kinds),
    "place stopped services": () => place(idle),
    "place running services": () => place(busy),
    "status of stopped services": () => statusOf(idle, at(1100)),
    "status of running services": () => statusOf(busy, at(1100)),
  }
}

/** Of the whole first site, which needs no ticket because the other sites are left out of it. */
function coordinator(config: ClusterConfig): TestNode {
  const members = config.nodes.filter(({ site }) => site === "site1").map(({ id }) => id)
  const tickets = config.tickets.map((ticket) => ({ ...ticket, sites: ticket.sites.slice(0, 1) }))
  return nodeInView({ ...config, tickets }, members)
}

/** Each service runs on the last member that it can have, so that every search for a better one is long. */
function running(node: TestNode, relation: Relation): TestNode {
  const { view } = node
  if (view === undefined) throw new Error("the node has no view")
  const phases = new Map([...view.phases].map(([id, reported]) => [id, new Map(reported)]))
  const services = node.ordered.services.map((record, index) => {
    const owner = view.members.at(relation === "anti_affinity" ? -1 - index : -1)
    if (owner === undefined) return record
    const epoch = "0.0.7.3"
    phases.get(owner)?.set(record.service, { phase: "running", epoch, reason: "" })
    return { ...record, assignment: { owner, incarnation: incarnation(1), epoch, revoked: false } }
  })
  node.view = { ...view, phases }
  node.ordered = { ...node.ordered, services }
  return node
}
