/** With the reports of the other sites, each node draws the same cluster. Without them, nothing is green. */

import * as v from "valibot"
import { describe, expect, test } from "vitest"
import { reportAgeMax, withOtherSites } from "../../../node-agent/status/verdict/overview/all-sites.ts"
import { overviewOf } from "../../../node-agent/status/verdict/overview/overview.ts"
import {
  type SiteReport,
  siteReport,
  siteReportSchema,
} from "../../../node-agent/status/verdict/overview/site-report.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import {
  nodeActions,
  serviceActions,
  ticketMoves,
} from "../../../worker/portable/dashboard/diagram/actions.ts"
import type { Overview } from "../../../worker/portable/dashboard/overview.ts"
import { reported } from "./reporting.ts"

type Cluster = ReturnType<typeof reported>

function reportOf(cluster: Cluster, node: number): SiteReport {
  const report = siteReport(cluster.answerOf(node), cluster.world.config, 0)
  return v.parse(siteReportSchema, JSON.parse(JSON.stringify(report)))
}

function seen(cluster: Cluster, node: number, reports: Readonly<Record<string, SiteReport>>): Overview {
  const answer = cluster.answerOf(node)
  const own = overviewOf(answer, cluster.world.config, 0)
  return withOtherSites(own, answer.status, new Map(Object.entries(reports)))
}

const atNorth = (cluster: Cluster) => seen(cluster, 1, { south: reportOf(cluster, 3) })
const atSouth = (cluster: Cluster) => seen(cluster, 3, { north: reportOf(cluster, 1) })
const answers = ({ verdict }: Overview) => verdict.answers.map(({ about, answer }) => `${about}: ${answer}`)
const nodeIn = ({ nodes }: Overview, name: string) => nodes.find((each) => each.name === name)

function picture(overview: Overview): unknown {
  const { sites, nodes, services, witness, ballots } = overview
  const parts = (text = "") => text.split("; ").toSorted()
  return JSON.parse(
    JSON.stringify({
      answers: answers(overview),
      witness: [witness?.state, witness?.title],
      states: nodes.map(({ state, standby }) => [state, standby]),
      losses: [witness, ...sites, ...nodes].map((each) => each?.ifLost?.answer),
      texts: nodes.map(({ ifLost }) => parts(ifLost?.text)),
      services: services.map(({ state, owner, addresses, successors }) => [
        state,
        owner,
        addresses,
        successors,
      ]),
      ballots: ballots.map(({ title }) => title).toSorted(),
    }),
  )
}

function expectUnknown(shown: Overview): void {
  expect(answers(shown).slice(0, 2)).toEqual(["A node: unknown", "The witness: unknown"])
  const losses = [shown.witness, ...shown.nodes.filter(({ state }) => state === "up")]
  expect(new Set(losses.map((each) => each?.ifLost?.answer))).toEqual(new Set(["unknown"]))
  expect(shown.services.find(({ name }) => name === "web")?.owner).toBeUndefined()
}

describe("both sites draw the same", () => {
  test.each(["two sites", "two tickets", "standby site that is not ready"] as const)("%s", (name) => {
    const cluster = reported(name, 0)
    expect(picture(atSouth(cluster))).toEqual(picture(atNorth(cluster)))
    expect(answers(atSouth(cluster)).slice(0, 2)).toEqual(["A node: yes", "The witness: yes"])
  })

  test("when the active site depends on the witness, and the verdict stays that of the node", () => {
    const cluster = reported("two sites", 0)
    const earlier = reportOf(cluster, 1)
    cluster.world.powerOff(2)
    cluster.world.run(20_000)
    expectUnknown(seen(cluster, 3, { north: earlier }))
    const shown = atSouth(cluster)
    expect(picture(shown)).toEqual(picture(atNorth(cluster)))
    expect(shown.witness).toMatchObject({ title: "votes for north", ifLost: { answer: "no" } })
    expect(shown.verdict.problems.at(-1)?.text).toMatch(/^north reports: At risk\./)
    const { kind, condition, sentence, nextFailure } = seen(cluster, 3, {}).verdict
    expect(shown.verdict).toMatchObject({ kind, condition, sentence, nextFailure })
  })
})

describe("a standby site", () => {
  const cluster = reported("two sites", 0)
  const report = reportOf(cluster, 1)

  test("shows each service on its node", () => {
    expect(atSouth(cluster).services.map(({ owner }) => owner)).toEqual(["n1", "n1"])
  })

  test.each<readonly [string, Readonly<Record<string, SiteReport>>]>([
    ["no report", {}],
    ["an old report", { north: { ...report, age_ms: reportAgeMax + 1 } }],
    ["a report about another configuration", { north: { ...report, checksum: "other" } }],
  ])("does not know with %s", (_, reports) => expectUnknown(seen(cluster, 3, reports)))

  test("drops a report as soon as a heartbeat names other services", () => {
    cluster.world.command(1, { kind: "service-stop", service: serviceName("web") })
    cluster.world.run(20_000)
    expectUnknown(seen(cluster, 3, { north: report }))
  })

  test("drops the report of a silent site", () => {
    const last = reportOf(cluster, 1)
    cluster.world.cut("north", "south")
    cluster.world.run(20_000)
    expect(seen(cluster, 3, { north: last })).toEqual(seen(cluster, 3, {}))
  })
})

describe("the loss of a node at the standby site", () => {
  const readiness = (cluster: Cluster, node: number) =>
    cluster.answerOf(node).status.services.find(({ name }) => name === "web")?.standby_site?.readiness

  test.each([
    [undefined, { answer: "yes", text: "nothing moves; south stays ready for web" }, "ready"],
    [4, { answer: "partly", text: "nothing moves; south is no longer ready for web" }, "not-ready"],
  ])("is forecast as it then happens, with node %s in standby", (standby, ifLost, after) => {
    const cluster = reported("two sites", 0)
    if (standby !== undefined) cluster.world.command(3, { kind: "node-standby", node: nodeId(standby) })
    cluster.world.run(5_000)
    for (const shown of [atNorth(cluster), atSouth(cluster)]) {
      expect(nodeIn(shown, "n3")?.ifLost).toEqual(ifLost)
      expect(nodeIn(shown, "n4")?.standby).toBe(standby !== undefined)
    }
    cluster.world.powerOff(3)
    cluster.world.run(30_000)
    expect(readiness(cluster, 4)).toBe(after)
  })
})

describe("[O9] buttons", () => {
  const buttons = (shown: Overview) => [
    ...shown.nodes.toSorted((a, b) => a.id - b.id).flatMap((node) => nodeActions(node, shown)),
    ...shown.services
      .map((each) => serviceActions(each, shown))
      .flatMap(({ first, others }) => [first, ...others]),
    ...shown.ballots.flatMap((ballot) => ticketMoves(ballot, shown)),
  ]

  test.each(["two sites", "two tickets", "standby site that is not ready"] as const)(
    "are the same at both sites: %s",
    (name) => {
      const cluster = reported(name, 0)
      expect(buttons(atSouth(cluster))).toEqual(buttons(atNorth(cluster)))
      expect(buttons(atSouth(cluster))).toContainEqual(expect.objectContaining({ label: "Stop" }))
    },
  )

  test("are left out for a site of an older release", () => {
    const cluster = reported("two sites", 0)
    const shown = seen(cluster, 3, { north: { ...reportOf(cluster, 1), controls: undefined } })
    expect(buttons(shown)).not.toContainEqual(expect.objectContaining({ label: "Stop" }))
    expect(shown.verdict.notes?.join()).toContain("open the dashboard on a node of north")
  })
})
