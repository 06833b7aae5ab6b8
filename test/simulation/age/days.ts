/**
 * Two sites for days in one run, with the timings that `init` writes and a fault now and then. The oracle checks
 * each step. Between the faults, the service must not stop and no membership may change.
 *
 * Each site has one node, because a second one triples the steps and adds no counter that needs days. The
 * first two thirds of the run spare the first holder's agent, so that one process gets old.
 */

import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import { timingsOfNewClusters } from "../../../protocol/configuration/profiles.ts"
import type { NodeId } from "../../../protocol/units.ts"
import { configOf } from "../../support/layouts.ts"
import { whatBreaks } from "../faults/run.ts"
import { World } from "../world/world.ts"
import { ageing, agesOf, day } from "./ages.ts"
import { counterAt } from "./counters.ts"
import { ask, awaitOwner, demand, subjectsOf } from "./routines.ts"
import { highestOf, readNumbers } from "./walk.ts"

export interface DaysOptions {
  readonly days: number
  readonly seed: number
  /** Called with a line after each fault. */
  readonly report: (line: string) => void
  /** In ms; two hours by default. */
  readonly faultEvery?: number
}

/** Begins a fault for a node or its site. */
type Fault = (world: World, id: NodeId) => void

const faults: Readonly<Record<string, Fault>> = {
  "agent killed": (world, id) => world.kill(id),
  "power lost": (world, id) => world.powerOff(id),
  "WAN cut": (world) => world.cut("north", "south"),
  "site cut off": (world, id) => {
    world.cut("north", "south")
    world.cut(world.host(id).site, "@witness")
  },
  "witness down": (world) => Object.assign(world, { witnessUp: false }),
  "datagrams lost": (world) => Object.assign(world, { loss: 0.05 }),
}

/** Returns what went wrong, if anything. */
export function runDays(options: DaysOptions): string | undefined {
  const { seed } = options
  const config = configOf("2x1", { timings: timingsOfNewClusters })
  // The counters begin at 0, so that they get as far as they do in a real cluster.
  const ages = { ...agesOf(seed), startOf: () => undefined }
  const world = new World(config, { seed, healthEvery: 2_000, ageing: ageing(ages) })
  const [broken] = whatBreaks(() => play(world, options))
  return world.violations[0] ?? broken
}

function play(world: World, { days, seed, report, faultEvery = 7_200_000 }: DaysOptions): void {
  const random = createRandom(Math.imul(seed, 0x2c1b3c6d))
  const end = days * day * 1_000
  const listed = Object.entries(faults)
  world.start()
  const spared = awaitOwner(world)
  for (let count = seed; world.now < end; count++) {
    stayHealthy(world, Math.min(faultEvery, end - world.now))
    const [name, fault] = listed[count % listed.length] ?? []
    const owner = awaitOwner(world)
    const victim = world.now < (2 / 3) * end ? otherThan(world, spared) : owner
    fault?.(world, victim)
    world.run(1_000 + 120_000 * draw(random))
    repair(world)
    checkBounds(world)
    const heap = Math.round(process.memoryUsage().heapUsed / 2 ** 20)
    const when = (world.now / day / 1_000).toFixed(2)
    report(`day ${when}: ${name} (node ${victim}), owner ${owner} -> ${awaitOwner(world)}, heap ${heap} MiB`)
  }
  report(`${days} days, ${world.steps} steps, nothing broke`)
}

function otherThan(world: World, id: NodeId): NodeId {
  return [...world.hosts.keys()].find((other) => other !== id) ?? id
}

function stayHealthy(world: World, duration: number): void {
  const owner = awaitOwner(world)
  world.log.length = 0
  world.answers.length = 0
  const lease = () => [...world.host(owner).leases.values()][0]?.until ?? 0
  const isDisturbed = world.runUntil(() => lease() <= world.now || world.violations.length > 0, duration)
  demand(world, !isDisturbed, "the service stopped without a fault")
  const change = world.log.find(({ event }) => event === "view-installed" || event === "service-running")
  demand(world, change === undefined, `${change?.event} without a fault`)
}

function repair(world: World): void {
  world.heal()
  Object.assign(world, { witnessUp: true, loss: 0 })
  for (const { id, node } of world.hosts.values()) if (node === undefined) world.start(id)
  world.run(60_000)
  const owner = awaitOwner(world)
  ask(world, owner, otherThan(world, owner))
  ask(world, otherThan(world, owner), owner)
}

/** Only a long run fills every list. */
function checkBounds(world: World): void {
  for (const [path, value] of highestOf(subjectsOf(world).map(readNumbers))) {
    const counter = counterAt(path)
    demand(world, counter?.kind !== "bounded" || value <= counter.most, `${path} has grown to ${value}`)
  }
}
