/** What `status` says about the next failure, for each state that a cluster can be in. */
import { describe, expect, test } from "vitest"
import {
  forecastStatus,
  type ServiceOutlook,
  type Threat,
} from "../../../node-agent/status/report/outlook.ts"
import { siteId } from "../../../protocol/units.ts"
import { oneSite, type Plain, service } from "../../support/config-builder.ts"
import { configOf, type LayoutName, selfLease } from "../../support/layouts.ts"
import { at, ids, main, nodeInView, type TestNode, ticketOf } from "../core/node-builder.ts"
import { mandate } from "../core/service/placement-situation.ts"

interface Situation {
  readonly layout: LayoutName
  readonly more?: Plain
  readonly members?: readonly number[]
  readonly change?: (node: TestNode) => void
}

/** Node 1 runs `ledger`, and knows the witness and the nodes of the other sites. */
function outlook({ layout, more = {}, members, change = () => undefined }: Situation): ServiceOutlook {
  const config = configOf(layout, more)
  const here = config.nodes.filter(({ site }) => site === config.nodes[0]?.site).map(({ id }) => Number(id))
  const node = nodeInView(config, members ?? here)
  const [one] = ids(1)
  const incarnation = node.view?.incarnations.get(ids(1)[0] ?? node.self.id)
  if (one === undefined || incarnation === undefined) throw new Error("node 1 is a member")
  const assignment = { owner: one, incarnation, epoch: "0.0.7.1", revoked: false }
  const services = node.ordered.services.map((record) =>
    record.service === "ledger" ? { ...record, assignment, wanted: "running" as const } : record,
  )
  node.ordered = { ...node.ordered, services }
  node.witness = { ...node.witness, pin: "w" }
  node.tickets = new Map([[main, { ...ticketOf(node), ...mandate(1) }]])
  node.sites = new Map(
    [...node.sites].map(([name, site]) => {
      const there = config.nodes.filter((each) => each.site === name).map(({ id }) => id)
      return [name, { ...site, heard: at(1100), silent: false, members: there }]
    }),
  )
  // The agents are past the wait that follows their start.
  node.runningSince = at(-60_000)
  change(node)
  const found = forecastStatus(node, at(1200)).outlook.find((each) => each.service === "ledger")
  if (found === undefined) throw new Error("the service has an outlook")
  // The cases compare the sentence, which is made from the cause.
  const worded = <T extends Pick<Threat, "cause">>({ cause: _, ...rest }: T) => rest
  return {
    ...found,
    threats: found.threats.map(worded),
    ...(found.doubts && { doubts: found.doubts.map(worded) }),
  }
}

const threat = (loss: string, reason: string): Threat => ({ loss, reason, by_design: false })
const limit = (loss: string, reason: string): Threat => ({ loss, reason, by_design: true })

const standby =
  (...nodes: readonly number[]) =>
  (node: TestNode) => {
    node.ordered = { ...node.ordered, standby: ids(...nodes) }
  }

const unreachable = (node: TestNode): void => {
  for (const peer of node.peers.values())
    Object.assign(peer, { health: { ...node.health, uplink: "failing" } })
  node.health = { ...node.health, uplink: "failing" }
}

const silent = (node: TestNode): void => {
  node.sites = new Map([...node.sites].map(([name, site]) => [name, { ...site, silent: true }]))
}

describe("a whole cluster survives the next failure", () => {
  test.each<[string, Situation, Partial<ServiceOutlook>]>([
    ["three nodes", { layout: "1x3" }, { next_node: "n2", takeover_ms: 513, needs_witness: false }],
    ["two nodes and a witness", { layout: "1x2" }, { next_node: "n2", needs_witness: true }],
    ["two sites", { layout: "2x2" }, { next_node: "n2", takeover_ms: 1143, needs_witness: true }],
    ["two sites of one node", { layout: "2x1" }, { next_node: undefined, next_site: siteId("south") }],
    ["three sites of one node", { layout: "3x1" }, { next_site: siteId("south") }],
    ["another node is left", { layout: "1x3", change: standby(2) }, { next_node: "n3" }],
  ])("%s", (_, situation, expected) => {
    expect(outlook(situation)).toMatchObject({ owner: "n1", fencing: "self-lease", ...expected, threats: [] })
  })
})

describe("a failure would stop a service", () => {
  const needed = "the witness's vote would be needed, but the witness"
  test.each<[string, Situation, readonly Threat[]]>([
    [
      "all other nodes are in standby",
      { layout: "1x3", change: standby(2, 3) },
      [{ ...threat("n1", "n2 is in standby, n3 is in standby"), standby: ["n2", "n3"] }],
    ],
    [
      "one of three nodes is down, so the next one ends the quorum",
      { layout: "1x3", members: [1, 2] },
      [threat("n1", "the other nodes have no quorum"), threat("n2", "the other nodes have no quorum")],
    ],
    [
      "the witness cannot be reached when it is needed",
      { layout: "1x2", change: unreachable },
      [threat("n1", `${needed} is unreachable`), threat("n2", `${needed} is unreachable`)],
    ],
    [
      "the witness does not know the configuration",
      {
        layout: "1x2",
        change: (node) => {
          node.witness = { ...node.witness, reason: "configuration-newer" }
        },
      },
      [
        threat("n1", `${needed} refuses this configuration`),
        threat("n2", `${needed} refuses this configuration`),
      ],
    ],
    [
      "the last node of two has quorum only with the witness",
      { layout: "1x2", members: [1] },
      [
        threat("n1", "no other node of the site is up"),
        threat("the witness", "the site has quorum only with its vote"),
      ],
    ],
    [
      "the site is in maintenance, in which nothing is started",
      {
        layout: "1x3",
        change: (node) => {
          node.ordered = { ...node.ordered, maintenance: true }
        },
      },
      [threat("n1", "it is in maintenance")],
    ],
    [
      "the other site is silent",
      { layout: "2x2", change: silent },
      [
        threat("the witness", "the site has ticket main only with its vote"),
        { ...threat("site north", "no node of south that may run it is reachable"), of_site: true },
      ],
    ],
  ])("%s", (_, situation, threats) => {
    expect(outlook(situation).threats).toEqual(threats)
  })
})

test("a fence device that does not answer is a fault, and one that is missing is a choice", () => {
  const agent = { name: "ipmi", agent: "fence_ipmilan", nodes: ["n1", "n2", "n3"] }
  const guarded = { service: [service("ledger", { proof: "operator" })], fence: [agent] }
  const dead = (node: TestNode): void => {
    node.deadDevices = new Map([["ipmi", "exit status 1"]])
  }
  expect(outlook({ layout: "1x3", more: guarded })).toMatchObject({ next_node: "n2", threats: [] })
  expect(outlook({ layout: "1x3", more: guarded, change: dead }).threats).toEqual([
    threat("n1", "an operator has to confirm that it is off"),
  ])
})

describe("a limit of the configuration is no fault", () => {
  const pair = oneSite(2, { tie_breaker: "n1" })
  const apart = [
    service("ledger", { ...selfLease, anti_affinity: ["web"] }),
    service("web", { ...selfLease, nodes: ["n2"] }),
  ]
  test.each<[string, Situation, readonly Threat[]]>([
    [
      "a service for one node",
      { layout: "1x3", more: { service: [service("ledger", { ...selfLease, nodes: ["n1"] })] } },
      [limit("n1", "no other node may run it")],
    ],
    [
      "a cluster of one node",
      { layout: "1x3", more: oneSite(1) },
      [limit("n1", "the site has no other node")],
    ],
    [
      "two nodes with a tie-breaker",
      { layout: "1x3", more: pair },
      [limit("n1", "the other nodes have no quorum")],
    ],
    [
      "the only other node has a service that it is kept apart from",
      {
        layout: "1x2",
        more: { service: apart },
        change: (node) => {
          const [owner, incarnation] = [ids(2)[0], node.view?.incarnations.get(ids(2)[0] ?? node.self.id)]
          if (owner === undefined || incarnation === undefined) throw new Error("n2 is a member")
          const assignment = { owner, incarnation, epoch: "0.0.7.2", revoked: false }
          const services = node.ordered.services.map((record) =>
            record.service === "web" ? { ...record, assignment } : record,
          )
          node.ordered = { ...node.ordered, services }
        },
      },
      [limit("n1", "n2 has web (anti-affinity)")],
    ],
    [
      "a service that an operator starts",
      { layout: "1x3", more: { service: [service("ledger", { ...selfLease, mode: "manual" })] } },
      [limit("n1", "an operator has to start it (mode manual)")],
    ],
    [
      "another site takes over only when a person has confirmed",
      { layout: "2x1", more: { service: [service("ledger", { proof: "operator" })] } },
      [
        limit("n1", "the site has no other node, and an operator has to confirm that it stopped here"),
        { ...limit("site north", "an operator has to confirm that it stopped here"), of_site: true },
      ],
    ],
    [
      "nothing proves that the owner stopped",
      { layout: "1x3", more: { service: [service("ledger", { proof: "operator" })] } },
      [limit("n1", "an operator has to confirm that it is off")],
    ],
  ])("%s", (_, situation, threats) => {
    expect(outlook(situation).threats).toEqual(threats)
  })
})
