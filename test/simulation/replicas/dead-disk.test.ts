/** The host's rule for a dead disk, applied to simulated nodes whose database is taken for a mirror. */
import { expect, test } from "vitest"
import type { NodeState } from "../../../node-agent/core/state.ts"
import { DeadDiskWatch, isMirrorStopping } from "../../../node-agent/realtime/dead-disk.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { probeUplinks } from "../services/forecast-trials.ts"
import { World } from "../world/world.ts"
import { replicated } from "./chaos.ts"

function withMirror(node: NodeState): NodeState {
  const resources = [{ kind: "directory", images: "/images" }]
  const services = node.config.services.map((service) => ({ ...service, resources }))
  return { ...node, config: { ...node.config, services } } as never
}

test.each([
  ["the primary's disk is dead", [1], true, [1], [2]],
  ["the standby's disk is dead", [2], true, [2], [1]],
  ["both disks are dead", [1, 2], true, [], [1]],
  ["a node without a mirror has a dead disk", [1], false, [], [1]],
])("[MD7] %s", (_, failing, isMirror, ending, owners) => {
  const world = new World(replicated(calmConfigOf("1x2")), { seed: 1 })
  world.start()
  world.run(25_000)
  probeUplinks(world)
  for (const id of failing) {
    world.host(id).diskFull = true
    world.event(nodeId(id), { kind: "persist-failed", write: 1, reason: "input/output error" })
  }
  world.run(3_000)
  const ended: number[] = []
  for (const id of [1, 2]) {
    const watch = new DeadDiskWatch(() => ended.push(id))
    for (let second = 0; second < 3; second += 1)
      watch.check(isMirror ? withMirror(world.core(id)) : world.core(id))
  }
  expect(ended).toEqual(ending)
  for (const id of ended) world.powerOff(id)
  world.run(60_000)
  expect(world.active("ledger")).toEqual(owners)
})

test("[MD7] the disk is tried early during a stop, and after one that has failed", () => {
  const world = new World(replicated(calmConfigOf("1x2")), { seed: 1 })
  world.start()
  const inPhase = (phase: string): boolean =>
    isMirrorStopping({ ...withMirror(world.core(1)), activations: new Map([["ledger", { phase }]]) } as never)
  expect(["running", "stopping", "failed", "stopped"].map(inPhase)).toEqual([false, true, true, false])
})

test.each([
  ["unknown", "ok", true],
  ["failing", "ok", true],
  ["ok", "unknown", true],
  ["ok", "failing", false],
  ["unknown", "unknown", false],
] as const)(
  "[MD7] with its own uplink %s and the other's %s, an agent gives up: %s",
  (own, other, givesUp) => {
    const world = new World(replicated(calmConfigOf("1x2")), { seed: 1 })
    world.start()
    world.run(25_000)
    const node = withMirror(world.core(2))
    Object.assign(node.peers.get(nodeId(1))?.health ?? {}, { uplink: other })
    Object.assign(node.health, { disk: "failing", uplink: own })
    let hasEnded = false
    const watch = new DeadDiskWatch(() => {
      hasEnded = true
    })
    for (let second = 0; second < 3; second += 1) watch.check(node)
    expect(hasEnded).toBe(givesUp)
  },
)
