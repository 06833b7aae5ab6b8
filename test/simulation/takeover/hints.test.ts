/** The successor of an owner is told to prepare the start, and no other node is. */
import { expect, test } from "vitest"
import type { NodeEffect } from "../../../node-agent/core/step/effects.ts"
import type { Host } from "../../../node-agent/simulation/machine.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { service } from "../../support/config-builder.ts"
import { configOf, ipService } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

const web = serviceName("web")

class Watched extends World {
  seen: string[] = []
  showsCommits = false

  protected override effect(host: Host, effect: NodeEffect): void {
    if (effect.kind === "prepare-service") this.seen.push(`n${host.id} prepares, from n${effect.from}`)
    if (effect.kind === "log" && effect.event === "commit" && this.showsCommits) this.seen.push("commit")
    if (effect.kind === "stop-service") this.seen.push(`n${host.id} stops`)
    if (effect.kind === "start-service") this.seen.push(`n${host.id} starts`)
    super.effect(host, effect)
  }
}

function effectsOf(cause: (world: Watched) => unknown): readonly string[] {
  const world = new Watched(configOf("1x3", { service: [service("web", ipService)] }), { seed: 1 })
  world.start()
  world.run(3_000)
  expect(world.seen).toEqual(["n1 starts"])
  world.seen = []
  cause(world)
  world.run(3_000)
  expect(world.violations).toEqual([])
  return [...new Set(world.seen)]
}

test.each([1, 2, 3])(
  "[S32] the successor of the lost owner n%i prepares before the next ring forms",
  (owner) => {
    const seen = effectsOf((world) => {
      world.command(1, { kind: "service-move", service: web, to: nodeId(owner) })
      world.run(3_000)
      Object.assign(world, { seen: [], showsCommits: true })
      world.kill(owner)
    })
    const successor = owner === 1 ? 2 : 1
    expect(seen).toEqual([`n${successor} prepares, from n${owner}`, "commit", `n${successor} starts`])
  },
)

test.each<[string, number, (world: World) => unknown]>([
  ["move", 3, (world) => world.command(1, { kind: "service-move", service: web, to: nodeId(3) })],
  ["standby", 2, (world) => world.command(3, { kind: "node-standby", node: nodeId(1) })],
  ["departure", 2, (world) => world.event(nodeId(1), { kind: "stop-requested" })],
])("[S32] the target of a %s prepares the start before the owner stops", (_, to, cause) => {
  expect(effectsOf(cause)).toEqual([`n${to} prepares, from n1`, "n1 stops", `n${to} starts`])
})

test("[S32] nothing is prepared for a stop, or for the loss of a node that owns nothing", () => {
  expect(effectsOf((world) => world.command(2, { kind: "service-stop", service: web }))).toEqual(["n1 stops"])
  expect(effectsOf((world) => world.kill(3))).toEqual([])
})
