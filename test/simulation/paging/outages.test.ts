/** A service that serves no clients gets a critical page, also during and after planned work. */
import { describe, expect, test } from "vitest"
import type { OperatorCommand } from "../../../node-agent/core/step/events.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmVotes } from "../../support/calm.ts"
import { type Plain, service } from "../../support/config-builder.ts"
import { configOf, type LayoutName, selfLease } from "../../support/layouts.ts"
import { WitnessedWorld } from "../../support/witnessed-world.ts"
import { ledger, moveTicket } from "../replicas/setup.ts"
import { holdOperations } from "./slow-services.ts"

function started(layout: LayoutName, more: Plain = {}): WitnessedWorld {
  const config = configOf(layout, { profile: "relaxed", timings: calmVotes, ...more })
  const cluster = new WitnessedWorld(config, { pagesDirectly: true, healthEvery: 2_000 })
  cluster.world.start()
  cluster.run(45)
  expect(cluster.oracle.troubles).toEqual([])
  return cluster
}

const paged = "trigger: service-down service ledger"
const resolved = "resolve: service-down service ledger"

function aboutLedger({ told }: WitnessedWorld): readonly string[] {
  return told.filter((page) => page.includes("service ledger"))
}

function switchOver({ world }: WitnessedWorld): void {
  if (world.config.sites.length > 1) moveTicket(world, 1, "south")
  else world.command(1, { kind: "service-move", service: ledger, to: nodeId(2) })
}

describe.each(["2x1", "1x3"] as const)("[A23] a switchover in a cluster of %s", (layout) => {
  test.each(["start-service", "stop-service"] as const)("is paged if %s takes long", (operation) => {
    const cluster = started(layout)
    const finish = holdOperations(cluster.world, operation)
    switchOver(cluster)
    cluster.run(90)
    expect(aboutLedger(cluster)).toEqual([paged])
    finish()
    cluster.finish()
    expect(aboutLedger(cluster)).toEqual([paged, resolved])
    expect(cluster.violations).toEqual([])
  })

  test("pages nobody if the start takes 25 s", () => {
    const cluster = started(layout)
    const finish = holdOperations(cluster.world, "start-service")
    switchOver(cluster)
    cluster.run(25)
    finish()
    cluster.run(60)
    expect(cluster.world.active("ledger")).toEqual([2])
    expect(cluster.told).toEqual([])
  })
})

describe("[A23] a manual service that is slow to stop on a node in standby", () => {
  function stopping(...commands: readonly OperatorCommand[]): WitnessedWorld {
    const cluster = started("1x3")
    cluster.world.command(1, { kind: "service-manual", service: ledger })
    cluster.run(5)
    holdOperations(cluster.world, "stop-service")
    for (const command of commands) {
      cluster.world.command(1, command)
      cluster.run(1)
    }
    cluster.run(90)
    return cluster
  }
  const standby: OperatorCommand = { kind: "node-standby", node: nodeId(1) }

  test("is not paged, because it is meant to stay stopped", () => {
    expect(aboutLedger(stopping(standby))).toEqual([])
  })

  test("is paged if it is being moved", () => {
    expect(aboutLedger(stopping({ kind: "service-move", service: ledger, to: nodeId(2) }, standby))).toEqual([
      paged,
    ])
  })
})

test("[A23] the incident of another service does not hide a slow start", () => {
  const cluster = started("2x1", { service: [service("ledger", selfLease), service("web", selfLease)] })
  const { world } = cluster
  world.obstruct(1, "web", 3_600_000)
  world.obstruct(2, "web", 3_600_000)
  cluster.run(60)
  expect(cluster.told).toContain("trigger: service-down service web")
  holdOperations(world, "start-service")
  world.command(1, { kind: "service-stop", service: ledger })
  cluster.run(5)
  world.command(1, { kind: "service-start", service: ledger })
  cluster.run(90)
  expect(aboutLedger(cluster)).toEqual([paged])
})

const pauses: Readonly<Record<string, readonly [OperatorCommand, OperatorCommand]>> = {
  "the site's maintenance": [
    { kind: "maintenance-on", service: undefined },
    { kind: "maintenance-off", service: undefined },
  ],
  "its own maintenance": [
    { kind: "maintenance-on", service: ledger },
    { kind: "maintenance-off", service: ledger },
  ],
  "an operator's stop": [
    { kind: "service-stop", service: ledger },
    { kind: "service-start", service: ledger },
  ],
}

describe.each(["1x2", "1x3"] as const)(
  "[S23] a service that a check keeps down in a cluster of %s",
  (layout) => {
    test.each(Object.entries(pauses))("is reported again after %s", (_, [pause, resume]) => {
      const cluster = started(layout, {
        check: [{ name: "proxy", run: ["/usr/bin/check"] }],
        service: [service("ledger", { ...selfLease, require: ["proxy"] })],
      })
      const { world } = cluster
      for (const id of world.hosts.keys()) world.services.checks.troubles.set(`${id}:proxy`, "fails")
      cluster.run(60)
      world.command(1, pause)
      cluster.run(200)
      expect(aboutLedger(cluster)).toEqual([paged, resolved])
      world.command(1, resume)
      // The list of problems alone would page only after 40 s.
      cluster.run(35)
      expect(aboutLedger(cluster)).toEqual([paged, resolved, paged])
      const reports = world.core(1).recent.filter(({ kind }) => kind === "service-down")
      expect(reports).toHaveLength(2)
    })
  },
)
