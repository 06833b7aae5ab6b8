/** A node that returns while it is being fenced (SPEC S40, S41), and the same without each rule. */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { service } from "../../support/config-builder.ts"
import { patch } from "../../support/removed-rules.ts"
import type { Mutation } from "../mutations.ts"
import type { Schedule } from "../schedules.ts"
import { World } from "../world/world.ts"

const fenceDelay = 20_000

const isOn = (world: World): boolean => world.host(1).node !== undefined
const runs = (world: World): boolean => world.host(1).running.size > 0

export const fencedJob = {
  timings: calmRing,
  service: [service("job", { proof: "operator", nodes: ["n1", "n3"] })],
  fence: [{ name: "power", agent: "fence_apc", nodes: ["n1", "n2", "n3"] }],
}

type Devices = Partial<Pick<World["fences"], "wait" | "failing">>

/** Node 2 has just asked to fence node 1, the owner. */
export function cutOffOwner(config: ClusterConfig, devices: Devices): World {
  const world = new World(config, { seed: 3, fenceDelay })
  Object.assign(world.fences, devices)
  world.start()
  if (!world.runUntil(() => runs(world), 30_000)) throw new Error("node 1 is not the owner")
  world.run(1_000)
  world.cut(1, 2)
  world.cut(1, 3)
  if (!world.runUntil(() => world.core(2).fencing.length > 0 && !runs(world), 30_000))
    throw new Error("node 2 has not asked its device")
  world.run(1_000)
  return world
}

function schedule(devices: Devices, play: (world: World) => string | undefined): Schedule {
  return {
    layout: "1x3",
    config: fencedJob,
    play(config) {
      const world = cutOffOwner(config, devices)
      const wrong = play(world)
      return world.violations[0] ?? wrong
    },
  }
}

function staysOn(world: World): string | undefined {
  world.run(3 * fenceDelay)
  return isOn(world) ? undefined : "node 1 was powered off by an obsolete request"
}

/** Node 1 becomes the coordinator when it returns, and would choose itself. */
function getsNoService(world: World): string | undefined {
  world.heal()
  world.runUntil(() => world.active("job").length > 0, fenceDelay)
  if (!isOn(world)) return "the service waited for the device"
  return runs(world) ? "node 1 got the service with a call in flight" : undefined
}

/** North is cut off until south has the ticket. Its owner cannot stop the job at first. */
const siteReturns: Schedule = {
  layout: "2x1",
  config: { timings: calmRing, service: [service("job", { proof: "operator" })] },
  play(config) {
    const world = new World(config, { seed: 3 })
    world.start()
    world.runUntil(() => runs(world), 30_000)
    world.run(5_000)
    world.services.stopFailing.add("1:job")
    world.cut(1, 2)
    world.cut(1, "@witness")
    world.run(60_000)
    world.kill(1)
    world.start(1)
    world.heal()
    world.run(30_000)
    // The confirmation contradicts north's reports, so it is refused (SPEC O3).
    world.command(2, { kind: "fence-confirm", node: nodeId(1) })
    world.run(5_000)
    if (world.host(2).running.size > 0) return "south started the job beside north's"
    world.services.stopFailing.clear()
    const isStarted = world.runUntil(() => world.active("job").join() === "2", 30_000)
    return world.violations[0] ?? (isStarted ? undefined : "the job stayed blocked")
  },
}

export const fenceSchedules = {
  "site-returns": siteReturns,
  "returns-during-fence-delay": schedule({ wait: fenceDelay }, (world) => {
    world.heal()
    return staysOn(world)
  }),
  "quorum-lost-during-fence-delay": schedule({ wait: fenceDelay }, (world) => {
    world.cut(2, 3)
    return staysOn(world)
  }),
  "returns-during-fence-call": schedule({}, (world) => {
    const wrong = getsNoService(world)
    world.run(1.5 * fenceDelay)
    return (
      wrong ?? (world.core(3).fenceCalls.length > 0 ? "the confirmation did not end the call" : undefined)
    )
  }),
  "fence-caller-dies": schedule({}, (world) => {
    world.powerOff(2)
    return getsNoService(world)
  }),
  "fence-call-fails": schedule({ failing: true }, (world) => {
    const wrong = getsNoService(world)
    world.run(3 * fenceDelay)
    return wrong ?? (world.core(1).fenceCalls.length > 0 ? "the call never expired" : undefined)
  }),
} satisfies Record<string, Schedule>

const coordinator = "node-agent/core/service/coordinator"

export const fenceMutations: readonly Mutation[] = [
  {
    name: "confirmed-while-active",
    rule: "[O3] no confirmation is accepted for a node whose site reports the service as active",
    patches: [
      patch("node-agent/core/service/commands.ts", "activeAtSiteOf(node, command.node)", "undefined"),
    ],
    shown: { by: "schedule", schedule: "site-returns" },
  },
  {
    name: "cleared-while-running",
    rule: "[S2] a site clears its nodes only when all have stopped the service",
    patches: [patch("node-agent/core/service/strays/cleared.ts", "isStoppedHere(node, service)", "true")],
    shown: { by: "schedule", schedule: "site-returns" },
  },
  {
    name: "fence-without-permit",
    rule: "[S40] a request to fence is dropped when its reason or its right has ended",
    patches: [patch(`${coordinator}/fencing.ts`, "deadline: undefined", "deadline: step.now + 1000")],
    shown: { by: "schedule", schedule: "returns-during-fence-delay" },
  },
  {
    name: "service-under-fence-call",
    rule: "[S41] a node with a call in flight gets no service",
    patches: [patch(`${coordinator}/candidates.ts`, "isBeingFenced(node, member)", "false")],
    shown: { by: "schedule", schedule: "returns-during-fence-call" },
  },
  {
    name: "fence-call-unreported",
    rule: "[S41] members bring the calls in flight into the next membership",
    patches: [patch("node-agent/core/recovery/report.ts", "reportedCalls(step)", "undefined")],
    shown: { by: "schedule", schedule: "fence-caller-dies" },
  },
]
