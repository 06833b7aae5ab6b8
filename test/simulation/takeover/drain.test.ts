/** The drain before a planned stop ends early or at its limit, and never outlasts the lease. */
import { expect, test } from "vitest"
import type { NodeEffect } from "../../../node-agent/core/step/effects.ts"
import type { Host } from "../../../node-agent/simulation/machine.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { service } from "../../support/config-builder.ts"
import { configOf, ipService } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

class Watched extends World {
  /** The control process never finds the addresses drained. */
  isBusy = false
  readonly times = new Map<string, number>()

  protected override effect(host: Host, effect: NodeEffect): void {
    const isClosing = effect.kind === "write-lease" && effect.deadline === undefined
    const what = `n${host.id} ${isClosing ? "closes" : effect.kind}`
    if (!this.times.has(what)) this.times.set(what, this.now)
    if (effect.kind !== "drain-service" || !this.isBusy) super.effect(host, effect)
  }
}

/** Returns the time from the beginning of the drain until the gate closes. */
function drainOf(isBusy: boolean, cause: (world: World) => unknown, profile = "industrial"): number {
  const world = new Watched(configOf("1x3", { profile, service: [service("web", ipService)] }), { seed: 1 })
  world.isBusy = isBusy
  world.start()
  world.run(3_000)
  cause(world)
  world.run(3_000)
  expect(world.violations).toEqual([])
  const at = (what: string): number => world.times.get(what) ?? Number.NaN
  expect(at("n2 start-service")).toBeGreaterThan(at("n1 closes"))
  return Math.round(at("n1 closes") - at("n1 drain-service"))
}

const move = (world: World) =>
  world.command(1, { kind: "service-move", service: serviceName("web"), to: nodeId(2) })

test.each<[string, (world: World) => unknown]>([
  ["move", move],
  ["standby", (world) => world.command(3, { kind: "node-standby", node: nodeId(1) })],
  ["shutdown", (world) => world.event(nodeId(1), { kind: "stop-requested" })],
])("[G13] in a %s the owner drains until no new connection is left, for at most 100 ms", (_, cause) => {
  expect([drainOf(false, cause), drainOf(true, cause)]).toEqual([2, 100])
})

test("[G13] a drain takes at most half of a short lease", () => {
  expect(drainOf(true, move, "energy")).toBeLessThanOrEqual(90)
})
