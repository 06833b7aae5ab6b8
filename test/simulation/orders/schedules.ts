/** Directed schedules for standing orders, and the rules that each of them needs (SPEC OR). */

import { calmRing } from "../../support/calm.ts"
import type { LayoutName } from "../../support/layouts.ts"
import { patch } from "../../support/removed-rules.ts"
import type { Mutation } from "../mutations.ts"
import type { Schedule } from "../schedules.ts"
import { Operated, start, stop } from "./operated.ts"

function on(layout: LayoutName, play: (world: Operated) => string | undefined): Schedule {
  return { layout, config: { timings: calmRing }, play: (config) => play(new Operated(config).up()) }
}

/** The node gets no answer when it asks for orders, until it has been in charge for 2 s. */
function withholdOrders(world: Operated, id: number): void {
  const deliver = world.event.bind(world)
  let until = Number.POSITIVE_INFINITY
  world.event = (to, event) => {
    const isList =
      to === id && event.kind === "datagram-received" && Buffer.from(event.bytes).includes('{"kind":"orders"')
    if (isList && world.isInCharge(id)) until = Math.min(until, world.now + 2_000)
    if (!isList || world.now > until) deliver(to, event)
  }
}

export const orderSchedules = {
  /** The power fails in the moment of the answer. */
  "order-power-cut": on("1x3", (world) => {
    world.give(2, stop)
    world.powerOff(1, 2, 3)
    world.start()
    return world.keepsOff(1)
  }),
  /** The next coordinator has missed the order, and only the other member has it. */
  "order-at-member": on("1x3", (world) => {
    world.powerOff(1)
    world.takesOver(2)
    world.give(2, stop)
    world.powerOff(2, 3)
    withholdOrders(world, 1)
    world.start()
    return world.keepsOff(1)
  }),
  /** The other site is off during the order, and never meets the site that took it. */
  "order-at-witness": on("2x1", (world) => {
    world.powerOff(2)
    world.run(10_000)
    // The first post with the order is lost.
    world.witnessUp = false
    world.after(100, () => {
      world.witnessUp = true
    })
    world.give(1, stop)
    world.powerOff(1)
    world.start(2)
    return world.keepsOff(2)
  }),
  /** The next holder has missed the order, and only a site that votes for it has it. */
  "order-at-voter": on("3x1", (world) => {
    world.give(3, { kind: "maintenance-on", service: undefined, isLocal: true })
    world.witnessUp = false
    world.powerOff(2)
    world.run(5_000)
    world.give(1, stop)
    world.powerOff(1)
    world.run(30_000)
    withholdOrders(world, 2)
    world.start(2)
    return world.keepsOff(2)
  }),
  /** A stop is in the memo, and a node whose clock is a day behind cancels it. */
  "order-cancelled": on("1x2", (world) => {
    world.powerOff(2)
    world.takesOver(1)
    world.give(1, stop)
    world.host(2).wallOffset = -86_400_000
    world.start(2)
    world.run(10_000)
    world.give(2, start)
    world.powerOff(1, 2)
    world.start(1)
    return world.runs() ? world.violations[0] : "OR: a cancelled order has returned"
  }),
} satisfies Record<string, Schedule>

const core = "node-agent/core"

export const orderMutations: readonly Mutation[] = (
  [
    [
      "OR1",
      "an order is stored",
      "order-power-cut",
      patch(
        `${core}/step/start.ts`,
        "...moved, incarnation: started,",
        "...moved, orders: undefined, incarnation: started,",
      ),
    ],
    [
      "OR2",
      "an order outnumbers the earlier ones",
      "order-cancelled",
      patch(`${core}/service/orders/learning.ts`, "each.number + 2", "0"),
    ],
    [
      "OR3",
      "the witness brings orders",
      "order-at-witness",
      patch(`${core}/witness.ts`, "noteWitnessOrders(step, reply)", ""),
    ],
    [
      "OR4",
      "a coordinator waits for its members' orders",
      "order-at-member",
      patch(`${core}/recovery/install.ts`, '?? "", true)', '?? "", false)'),
    ],
    [
      "OR4",
      "a new holder waits for its voters' orders",
      "order-at-voter",
      patch(`${core}/ticket/announcements.ts`, "node.orders.digest || undefined", "undefined"),
    ],
    [
      "OR5",
      "the answer waits until the order is stored",
      "order-at-witness",
      patch(`${core}/service/commands.ts`, "reach?.isPending && !isOverdue", "false"),
    ],
  ] as const
).map(([rule, what, schedule, each]) => ({
  name: `${schedule}-${rule}`,
  rule: `[${rule}] ${what}`,
  patches: [each],
  shown: { by: "schedule", schedule },
}))
