/** All sites lose their state directories, while the witness remembers the ticket's epochs (SPEC M6.7). */
import { describe, expect, test } from "vitest"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { type Plain, service } from "../../support/config-builder.ts"
import { configOf, selfLease } from "../../support/layouts.ts"
import { everywhere } from "../replicas/chaos.ts"
import { isActive, ledger, moveTicket, singles, started } from "../replicas/setup.ts"
import { answerAt } from "../world/status.ts"
import { World } from "../world/world.ts"

const database = (): World => started(everywhere(configOf("2x1", singles.config)), { sharesNetwork: true })

function program(fencing: Plain = selfLease): World {
  const world = new World(configOf("2x1", { ...singles.config, service: [service(ledger, fencing)] }))
  world.start()
  return world
}

function move(world: World, from: number, to: string): void {
  moveTicket(world, from, to)
  world.run(30_000)
}

function recovered(world: World, witness: "up" | "down"): World {
  world.run(20_000)
  move(world, 1, "south")
  move(world, 2, "north")
  world.powerOff(1, 2)
  for (const id of [1, 2]) world.loseDisk(id)
  world.witnessUp = witness === "up"
  world.start(1, 2)
  expect(world.runUntil(() => isActive(world, 1), 40_000)).toBe(true)
  world.witnessUp = true
  world.run(40_000)
  for (const id of [1, 2]) world.command(id, { kind: "witness-accept" })
  world.run(60_000)
  return world
}

function expectToSurviveCut(world: World, owner: number): void {
  world.cut(1, 2)
  expect(world.runUntil(() => !isActive(world, owner), 60_000)).toBe(false)
  expect(world.violations).toEqual([])
}

describe.each(Object.entries({ database, program }))("a %s", (_, create) => {
  test("[M6] survives a WAN outage once the witness is accepted", () => {
    expectToSurviveCut(recovered(create(), "up"), 1)
  })

  test("that started without the witness needs a ticket move, and the status says so", () => {
    const world = recovered(create(), "down")
    const verdict = judge(answerAt(world, 1))
    expect(verdict.next_failure?.outcome).not.toBe("survived")
    expect(JSON.stringify(verdict)).toContain("move the ticket to another site once")
    expect(verdict.state).toBe("degraded")
    expect(verdict.faults).toMatchObject([{ finding: { code: "witness-ahead", ticket: "main" } }])
    move(world, 1, "south")
    for (const id of [1, 2]) expect(judge(answerAt(world, id)).state).toBe("healthy")
    expectToSurviveCut(world, 2)
  })
})

test("[M6] the other site takes the database over once the witness is accepted", () => {
  const world = recovered(database(), "up")
  expect(judge(answerAt(world, 1)).state).toBe("healthy")
  world.powerOff(1)
  expect(world.runUntil(() => isActive(world, 2), 60_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[M6] the higher epoch needs no confirmation of fencing while all nodes are up", () => {
  expectToSurviveCut(recovered(program({ proof: "operator" }), "up"), 1)
})

test("a program that started without the witness only restarts in a WAN outage", () => {
  const world = recovered(program(), "down")
  world.cut(1, 2)
  expect(world.runUntil(() => !isActive(world, 1), 30_000)).toBe(true)
  expect(world.runUntil(() => isActive(world, 1, 2), 30_000)).toBe(true)
  expect(world.violations).toEqual([])
})
