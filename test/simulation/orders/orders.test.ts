/** Standing orders: how long they hold, what the answer says, and what ends them (SPEC OR). */

import { expect, test } from "vitest"
import { orderLines } from "../../../node-agent/cli/status/orders.ts"
import { nextOrdersRequest } from "../../../node-agent/core/service/orders/exchange.ts"
import type { NodeEffect } from "../../../node-agent/core/step/effects.ts"
import { type Order, ordersOf } from "../../../node-agent/core/step/order-list.ts"
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import type { Host } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { nodeId, wallTime } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { accepted, parse, service, witness } from "../../support/config-builder.ts"
import { calmCluster, change, install } from "../../support/configurations.ts"
import type { LayoutName } from "../../support/layouts.ts"
import { selfLease } from "../../support/layouts.ts"
import { documentOf } from "../faults/documents.ts"
import { ledger, Operated, start, stop } from "./operated.ts"

const up = (layout: LayoutName) => new Operated(calmConfigOf(layout)).up()
const statusAt = (world: Operated, id: number) => statusOf(world.core(id), world.core(id).steppedAt)
const listed = (world: Operated, id: number) =>
  orderLines(statusAt(world, id)).map((line) => line.replace(/, [^,]*$/, ""))

test("[OR1] [OR3] every node lists all orders with their users, also after a power cut and a lost record", () => {
  const world = up("2x2")
  world.give(1, { kind: "service-move", service: ledger, to: nodeId(2), by: "root" })
  world.give(2, { kind: "service-manual", service: ledger, by: "backup" })
  world.give(3, { kind: "node-standby", node: nodeId(4), by: "\u{1F600}".repeat(200) })
  world.give(3, { kind: "maintenance-on", service: undefined, isLocal: true })
  world.give(1, { ...stop, by: "root" })
  world.powerOff(...world.ids)
  world.loseDisk(4)
  world.start()
  world.run(10_000)
  for (const id of world.ids)
    expect(listed(world, id).sort()).toEqual([
      "maintenance site south: by an unknown user",
      "manual ledger: by backup",
      "move ledger to n2: by root",
      `standby n4: by ${"\u{1F600}".repeat(16)}`,
      "stop ledger: by root",
    ])
  expect(world.ids.map((id) => statusAt(world, id).maintenance)).toEqual([false, false, true, true])
  expect(world.ids.map((id) => nextOrdersRequest(world.core(id)))).toEqual(world.ids.map(() => undefined))
})

test("maintenance holds at the other site, and can be ended there after the loss of the first", () => {
  const world = up("2x1")
  world.give(1, { kind: "maintenance-on", service: undefined })
  world.powerOff(1)
  world.run(60_000)
  expect(world.starts).toEqual([])
  world.give(2, { kind: "maintenance-off", service: undefined })
  expect(world.runs()).toBe(true)
  world.start(1)
  world.run(5_000)
  expect(listed(world, 1)).toEqual([])
})

test("[OR5] the answer says who has stored the order, and whether it can be lost", () => {
  const world = up("1x3")
  expect(world.give(2, stop)).toMatchObject({
    remarks: [],
    reach: { nodes: ["n1", "n2", "n3"], durable: true },
  })
  world.powerOff(3)
  world.run(5_000)
  expect(world.give(2, start)).toMatchObject({
    remarks: ["not stored on n3 (out of reach)", "no node can take over without getting it first"],
    reach: { durable: true },
  })
  expect(world.runs()).toBe(true)
  world.host(1).diskFull = true
  expect(world.give(2, stop)).toMatchObject({
    remarks: [
      "not stored on n1 (cannot write its state) and n3 (out of reach)",
      expect.stringContaining("can lose"),
    ],
    reach: { nodes: ["n2"], durable: false },
  })
  world.run(1_000)
  expect(world.active(ledger)).toEqual([])
})

const withMode = (version: number, mode: string) =>
  calmCluster(3, version, { service: [service("ledger", { ...selfLease, mode })] })

test("[OR6] a changed mode applies at once, and ends an order for that mode", () => {
  const world = new Operated(accepted(parse(withMode(1, "automatic")))).up()
  const modes = () => world.ids.map((id) => statusAt(world, id).services[0]?.mode).join()
  const changed = (version: number, mode: string) => {
    world.give(1, { kind: "configure", document: documentOf(withMode(version, mode)), stopsServices: true })
    world.run(8_000)
    expect(modes()).toBe([mode, mode, mode].join())
  }
  changed(2, "manual")
  world.give(1, { kind: "service-automatic", service: ledger })
  expect(modes()).toBe("automatic,automatic,automatic")
  changed(3, "automatic")
  changed(4, "manual")
  expect(world.active(ledger)).toEqual([1])
})

test.each([start, { kind: "service-move", service: ledger, to: nodeId(1) }] as const)(
  "[OR6] $kind of a manual service that runs there does not make it fail over",
  (command) => {
    const world = up("1x3")
    world.give(1, { kind: "service-manual", service: ledger })
    world.give(2, command)
    world.powerOff(1)
    expect(world.keepsOff(2)).toBeUndefined()
    world.give(2, start)
    expect(world.runs()).toBe(true)
  },
)

test("[OR6] the orders of a removed service or node do not hit its successor, although an absent node has them", () => {
  const other = { witness, service: [] }
  const world = new Operated(accepted(parse(calmCluster(5, 1)))).up()
  world.give(1, stop)
  world.give(1, { kind: "node-standby", node: nodeId(5) })
  world.run(2_000)
  world.powerOff(4, 5)
  for (const next of [
    calmCluster(5, 2, other),
    calmCluster(4, 3, other),
    calmCluster(4, 4),
    calmCluster(5, 5),
  ]) {
    world.run(5_000)
    expect(change(world, 1, next)).toContain("done")
  }
  install(world, calmCluster(5, 5), 5)
  world.start(4, 5)
  world.run(20_000)
  expect(world.active(ledger)).toHaveLength(1)
  expect(world.ids.flatMap((id) => listed(world, id))).toEqual([])
})

test("[OR7] an upgraded node takes the orders from older agents, and the answer names those", () => {
  const world = new Operated(calmConfigOf("1x3"))
  for (const id of world.ids) world.host(id).versions = { min: 2, max: 4 }
  world.up()
  world.powerOff(3)
  world.run(5_000)
  world.give(1, stop)
  world.host(3).versions = { min: 2, max: 5 }
  world.start(3)
  world.run(5_000)
  expect(listed(world, 3)).toEqual(["stop ledger: by an unknown user"])
  expect(world.give(3, stop)).toMatchObject({
    message: expect.stringContaining("n1, n2 (agent before 0.4.0"),
    reach: { durable: false },
  })
})

test("[OR7] beside an older coordinator, orders reach the other site, and maintenance stays at one", () => {
  const world = new Operated(calmConfigOf("2x2"))
  world.host(1).versions = { min: 2, max: 4 }
  world.up().give(1, stop)
  world.run(2_000)
  expect(listed(world, 3)).toEqual(["stop ledger: by an unknown user"])
  expect(world.give(2, { kind: "maintenance-on", service: undefined }).message).toContain(
    "only to site north",
  )
  expect(statusAt(world, 3).maintenance).toBe(false)
})

test("[OR7] a site follows the stops of an older holder", () => {
  const world = new Operated(calmConfigOf("2x1"))
  world.host(1).versions = { min: 2, max: 4 }
  world.up().cut(1, "@witness")
  for (const command of [stop, start, stop]) {
    world.give(1, command)
    world.run(3_000)
    expect(listed(world, 2)).toHaveLength(command === stop ? 1 : 0)
  }
  world.powerOff(1)
  expect(world.keepsOff(2)).toBeUndefined()
})

test("[OR4] a site that has missed a key rotation takes over only after `witness accept`", () => {
  const world = up("2x1")
  world.powerOff(2)
  world.run(15_000)
  world.give(1, { kind: "key-rotate" })
  world.run(1_000)
  world.give(1, { kind: "key-leave-out", node: nodeId(2) })
  world.run(30_000)
  world.give(1, stop)
  world.powerOff(1)
  // The world would copy the new key to a node that starts.
  world.ringKeys.prepare = () => undefined
  world.start(2)
  world.run(90_000)
  expect(world.starts).toEqual([])
  expect(statusAt(world, 2).witness.memo_refused).toBe(true)
  world.give(2, { kind: "witness-accept" })
  expect(world.runs()).toBe(true)
})

const seeds = Array.from(
  { length: Number(process.env.SEEDS ?? 1) },
  (_, index) => Number(process.env.FIRST ?? 1) + index,
)
const layouts = ["1x2", "1x3", "2x1", "2x2", "3x1"] as const

test.each(layouts.flatMap((layout) => seeds.map((seed) => [layout, seed] as const)))(
  "[I5] [OR2] [OR4] %s, seed %i: drawn orders outlast drawn power cuts",
  (layout, seed) => {
    const random = createRandom(seed * 7_919)
    const pick = <T>(all: readonly T[]) => all[Math.floor(draw(random) * all.length)] as T
    const world = new Operated(calmConfigOf(layout), seed)
    for (const id of world.ids) world.host(id).wallOffset = Math.round((draw(random) - 0.5) * 86_400_000)
    world.up().loss = pick([0, 0.02])
    const isUp = (id: number) => world.host(id).node !== undefined
    /** Undefined after an answer that promised nothing. */
    const holds = new Map<string, boolean | undefined>()
    for (let round = 0; round < 8; round++) {
      const id = pick(world.ids.filter(isUp))
      const [name, on, off] = pick([
        ["stop ledger", stop, start],
        [
          "maintenance ledger",
          { kind: "maintenance-on", service: ledger },
          { kind: "maintenance-off", service: ledger },
        ],
        [
          `standby ${world.core(id).self.name}`,
          { kind: "node-standby", node: nodeId(id) },
          { kind: "node-online", node: nodeId(id) },
        ],
      ] as const)
      const isOn = holds.get(name) !== true
      const result = world.give(id, isOn ? on : off)
      if (result.kind === "done") holds.set(name, result.reach?.durable ? isOn : undefined)
      else if (result.reason !== "no-quorum") holds.set(name, undefined)
      const isTotal = draw(random) < 0.5
      for (const each of world.ids) if (isUp(each) && (isTotal || draw(random) < 0.3)) world.powerOff(each)
      const away = pick([...world.ids, 0])
      for (const each of world.ids) if (!isUp(each) && each !== away) world.start(each)
      world.run(pick([3_000, 20_000, 60_000]))
      const isBarred = (each: number) =>
        ["stop ledger", "maintenance ledger", `standby ${world.core(each).self.name}`].some((key) =>
          holds.get(key),
        )
      expect(world.starts.filter(isBarred)).toEqual([])
    }
    for (const each of world.ids) if (!isUp(each)) world.start(each)
    world.run(15_000)
    const known = [...holds].filter(([, isOn]) => isOn !== undefined)
    expect(known).not.toEqual([])
    for (const id of world.ids)
      expect(
        known.map(([name]) => [name, listed(world, id).some((line) => line.startsWith(`${name}:`))]),
      ).toEqual(known)
    expect(world.violations).toEqual([])
  },
)

/** Its witness stops storing orders, as one of 0.4.0 does with a long list. */
class WithFullWitness extends Operated {
  isFull = false

  protected override effect(host: Host, effect: NodeEffect): void {
    const isDropped = this.isFull && effect.kind === "post-summary"
    super.effect(host, isDropped ? { ...effect, summary: { ...effect.summary, orders: undefined } } : effect)
  }
}

test("[OR3] a node reports once that the witness keeps an older list", () => {
  const world = new WithFullWitness(calmConfigOf("1x2")).up()
  const reports = () => world.core(1).recent.filter(({ kind }) => kind === "witness-orders-outdated")
  world.give(1, stop)
  world.run(5_000)
  expect(reports()).toEqual([])
  world.isFull = true
  world.give(1, start)
  // A node that depends on the witness's vote posts every few seconds.
  world.powerOff(2)
  world.run(30_000)
  expect(reports()).toHaveLength(1)
})

test("[OR2] [OR3] a cancellation in a long list reaches a returning node through the witness alone", () => {
  const world = up("2x1")
  world.give(1, stop)
  world.run(2_000)
  world.powerOff(2)
  const stamp = { number: 5, version: 1, by: "", at: wallTime(5) }
  const cancelled = Array.from(
    { length: 100 },
    (_, index): Order => ({ kind: "maintenance", subject: `other-${index}`, value: "", ...stamp }),
  )
  const { durable } = world.core(1)
  const orders = [...ordersOf({ durable }), ...cancelled]
  Object.assign(world.core(1), { durable: { ...durable, state: { ...durable.state, orders } } })
  world.give(1, start)
  world.run(2_000)
  world.powerOff(1)
  world.start(2)
  expect(world.runs(120_000)).toBe(true)
  expect(listed(world, 2)).toEqual([])
})
