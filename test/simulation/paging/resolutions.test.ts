/** The page about a service that is down says that the service is back only once it runs, whoever sends it. */
import { describe, expect, test } from "vitest"
import { sentenceOf } from "../../../worker/portable/alerts/sentences.ts"
import { calmVotes } from "../../support/calm.ts"
import { configOf, type LayoutName } from "../../support/layouts.ts"
import { WitnessedWorld } from "../../support/witnessed-world.ts"
import { ledger } from "../replicas/setup.ts"
import { holdOperations } from "./slow-services.ts"

interface Case {
  readonly layout: LayoutName
  readonly eventLoss?: number
  readonly losesSender?: boolean
}

function pagedAsDown({ layout, eventLoss = 0, losesSender }: Case): WitnessedWorld {
  const config = configOf(layout, { profile: "relaxed", timings: calmVotes })
  const cluster = new WitnessedWorld(config, { pagesDirectly: true, healthEvery: 2_000 })
  const { world, receiver } = cluster
  const senders: number[] = []
  receiver.onDelivery = (sender) => senders.push(Number(sender.replace("node ", "")))
  world.start()
  cluster.run(45)
  cluster.eventLoss = eventLoss
  for (const id of world.hosts.keys()) world.services.failing.add(`${id}:ledger`)
  for (const id of world.active("ledger")) world.die(id, "ledger")
  cluster.run(120)
  expect(aboutService(cluster, "trigger")).toHaveLength(1)
  if (losesSender) {
    world.powerOff(senders[0] ?? 0)
    cluster.run(60)
  }
  return cluster
}

function aboutService({ receiver }: WitnessedWorld, action: string): readonly string[] {
  return receiver.received
    .filter((notification) => notification.action === action)
    .flatMap(({ incidents }) => incidents.filter(({ subject }) => subject === "service ledger"))
    .map(sentenceOf)
}

function anyRunning({ world }: WitnessedWorld): number {
  return [...world.hosts.values()].find(({ node }) => node !== undefined)?.id ?? 0
}

describe.each<[string, Case]>([
  ["the witness", { layout: "1x2" }],
  ["a node", { layout: "1x3" }],
  ["a node from its status", { layout: "1x3", eventLoss: 1 }],
  ["a node that is then lost", { layout: "1x3", losesSender: true }],
])("[A23] a down service that was paged by %s", (_, situation) => {
  test("stays paged during a slow start", () => {
    const cluster = pagedAsDown(situation)
    const { world } = cluster
    const finishStarts = holdOperations(world, "start-service")
    world.services.failing.clear()
    world.command(anyRunning(cluster), { kind: "service-cleanup", service: ledger })
    cluster.run(240)
    expect(world.active("ledger")).toEqual([])
    expect(aboutService(cluster, "resolve")).toEqual([])
    finishStarts()
    cluster.run(180)
    expect(world.active("ledger")).toHaveLength(1)
    expect(aboutService(cluster, "resolve")).toContainEqual(expect.stringContaining("is no longer"))
  })

  test("is closed without a claim of repair after an operator's stop", () => {
    const cluster = pagedAsDown(situation)
    cluster.world.command(anyRunning(cluster), { kind: "service-stop", service: ledger })
    cluster.run(180)
    expect(aboutService(cluster, "resolve")).toEqual([
      expect.stringContaining("closed, but the service is not known to run"),
    ])
  })
})
