/** Making, spreading and storing high-water marks (SPEC RS36, W29). The database is the model. */

import { describe, expect, test } from "vitest"
import { above } from "../../../node-agent/core/above.ts"
import { comparePositions } from "../../../node-agent/core/replicated/in-sync.ts"
import { highestMark, makeMark } from "../../../node-agent/core/service/replicas/marks.ts"
import { idle } from "../../../node-agent/core/service/replicas/state.ts"
import type { KnownMark } from "../../../node-agent/core/step/replica.ts"
import { instant, nodeId } from "../../../protocol/units.ts"
import { protocolVersions } from "../../../protocol/version.ts"
import type { Reply } from "../../../protocol/witness/summaries.ts"
import { calmRing } from "../../support/calm.ts"
import { configOf, type LayoutName } from "../../support/layouts.ts"
import type { World } from "../world/world.ts"
import { acceptLoss, isActive, ledger, setAt, settled, started } from "./setup.ts"

function running(layout: LayoutName): World {
  const world = started(configOf(layout, { timings: calmRing }))
  return settled(world, () => setAt(world, 1).length >= 2, 3_000)
}

function markAt(world: World, id: number): KnownMark | undefined {
  const service = world.core(id).config.services.find(({ name }) => name === ledger)
  return service && highestMark(world.core(id), service)
}

const dataOn = (world: World, id: number) => world.replicas.instance(nodeId(id), ledger).data
const lengthOn = (world: World, id: number): number => dataOn(world, id)?.length ?? 0
const storedOn = (world: World, id: number): number => world.host(id).marks?.[0]?.highest.offset ?? 0

function stop(world: World): void {
  world.command(1, { kind: "service-stop", service: ledger })
  world.run(4_000)
}

describe("[RS36] a mark", () => {
  test("is stored by each node of each site within seconds, and never exceeds the data of an in-sync node", () => {
    const world = running("2x2")
    const written = lengthOn(world, 1)
    const isAhead = (id: number): boolean => {
      const position = { epoch: dataOn(world, id)?.epoch ?? "0", offset: lengthOn(world, id) }
      return comparePositions(markAt(world, 1) ?? position, position) > 0
    }
    expect(world.runUntil(() => setAt(world, 1).some(isAhead), 4_000)).toBe(false)
    for (const id of [1, 2, 3, 4]) expect(storedOn(world, id)).toBeGreaterThanOrEqual(written)
    expect([1, 2, 3].map((id) => world.host(id).marks?.[0]?.own !== undefined)).toEqual([true, true, false])
    world.powerOff(2)
    expect(world.runUntil(() => setAt(world, 1).some(isAhead), 4_000)).toBe(false)
  })

  test.each([
    ["a member", [2], 1],
    ["the other site", [1, 2], 3],
  ])("comes back from %s after a restart of all nodes", (_, forgetful, source) => {
    const world = running("2x2")
    stop(world)
    const offset = storedOn(world, 1)
    world.witness.up = false
    world.powerOff(1, 2, 3, 4)
    for (const id of forgetful) world.host(id).marks = undefined
    world.start()
    expect(world.runUntil(() => markAt(world, 2) !== undefined, 20_000)).toBe(true)
    expect(markAt(world, 2)).toMatchObject({ offset, source })
  })

  test("ends with accept-loss, also when an absent node brings it", () => {
    const world = running("1x3")
    stop(world)
    world.powerOff(3)
    world.run(3_000)
    expect(markAt(world, 1)).toBeDefined()
    acceptLoss(world, 2)
    world.run(2_000)
    world.start(3)
    world.run(5_000)
    expect([1, 2, 3].map((id) => markAt(world, id))).toEqual([undefined, undefined, undefined])
  })

  test.each([
    ["a later history", { history: 4e9 }],
    ["a higher epoch", { epoch: "9.9.9.9" }],
  ])("of %s than the open primary's does not block the next failover", (_, change) => {
    const world = running("1x3")
    world.powerOff(3)
    world.run(3_000)
    world.host(3).marks = world.host(3).marks?.map(({ highest }) => ({ highest: { ...highest, ...change } }))
    world.start(3)
    world.run(12_000)
    expect(markAt(world, 3)?.epoch).toBe(world.epochOf(1, ledger))
    world.powerOff(1)
    expect(world.runUntil(() => isActive(world, 2, 3), 30_000)).toBe(true)
  })

  test("reaches only the newer members of a ring with an older agent", () => {
    const world = running("1x3")
    world.powerOff(3)
    world.host(3).versions = { ...protocolVersions, max: 4 }
    world.start(3)
    world.run(5_000)
    const [before, written] = [storedOn(world, 3), lengthOn(world, 1)]
    world.run(3_000)
    expect(storedOn(world, 3)).toBe(before)
    expect(storedOn(world, 2)).toBeGreaterThanOrEqual(written)
  })

  test("waits for the replica, rises under load, and covers the end of a burst", () => {
    const world = running("1x2")
    const node = world.core(1)
    const base = lengthOn(world, 1)
    let instance = { ...idle, waits: node.replicas.get(ledger)?.waits }
    const report = (ago: number, own: number, replica: number): number => {
      const step = { node, now: instant(node.steppedAt - ago), effects: [], above }
      const replicas = [{ node: nodeId(2), offset: base + replica }]
      const progress = { kind: "progress", offset: base + own, markable: base + own, replicas } as const
      instance = { ...instance, marking: makeMark(step, ledger, instance, progress) }
      return (markAt(world, 1)?.offset ?? 0) - base
    }
    expect(report(2_000, 100, 50)).toBeLessThanOrEqual(0)
    expect(report(1_800, 200, 150)).toBe(100)
    expect(report(1_600, 300, 300)).toBe(100)
    expect(report(0, 300, 300)).toBe(300)
  })
})

describe("[W29] the witness", () => {
  function reverted(): { readonly world: World; readonly offset: number } {
    const world = running("1x2")
    const snapshot = world.snapshot(2, ledger)
    world.run(3_000)
    stop(world)
    world.run(95_000)
    const offset = storedOn(world, 1)
    world.powerOff(1)
    world.revert(snapshot, "data-and-state")
    expect(storedOn(world, 2)).toBeLessThan(offset)
    return { world, offset }
  }

  test("has the last mark before a silence, and gives it to a reverted node before its vote", () => {
    const { world, offset } = reverted()
    world.start(2)
    expect(world.runUntil(() => world.core(2).view?.wasQuorate === true, 90_000)).toBe(true)
    expect(world.core(2).highWater.get(ledger)?.highest).toMatchObject({ offset, source: "witness" })
  })

  test("cannot forge a mark, and a node does not replace marks that it cannot open", () => {
    const { world } = reverted()
    const { witness } = world
    const [own, stored] = [world.host(2).marks?.[0]?.highest, witness.state.marks]
    const text = JSON.stringify([{ ...own, offset: 1e9 }])
    const forged = (reply: Reply): Reply => ({
      ...reply,
      marks: reply.marks?.map((each) => ({ ...each, text })),
    })
    const receive = witness.receive.bind(witness)
    witness.receive = (summary, answer) => receive(summary, (reply) => answer(forged(reply)))
    world.wipe(2, ledger)
    world.start(2)
    world.run(70_000)
    expect(world.core(2).highWater.get(ledger)?.highest).toEqual(own)
    expect(witness.state.marks).toEqual(stored)
  })
})
