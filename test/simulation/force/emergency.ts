/**
 * One emergency in the simulator: the others fail or are cut off, an operator forces quorum, and everything returns
 * (SPEC FQ). The oracle stays on. It tolerates two active sides only while the network is as FQ11 states.
 */

import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import { contains, type Data } from "../../../node-agent/simulation/replicas/writes.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { type NodeId, nodeId } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { configOf } from "../../support/layouts.ts"
import { drawAges } from "../age/ages.ts"
import { ignoredTicket } from "../faults/ignored-tickets.ts"
import { acceptLoss, ledger, started } from "../replicas/setup.ts"
import { World } from "../world/world.ts"

/** The first survivor takes the command. */
export const shapes = {
  pair: { layout: "1x2", survivors: [2], needsWitness: true },
  "three nodes": { layout: "1x3", survivors: [3], needsWitness: false },
  "half of four": { layout: "1x4", survivors: [4, 3], needsWitness: true },
  "two sites": { layout: "2x1", survivors: [2], needsWitness: true },
  "two sites of two": { layout: "2x2", survivors: [4, 3], needsWitness: true },
  "one node of two sites": { layout: "2x2", survivors: [4], needsWitness: true },
  "three sites": { layout: "3x1", survivors: [3], needsWitness: false },
} as const

export type Shape = keyof typeof shapes

export interface Emergency {
  readonly shape: Shape
  /** The others keep running. */
  readonly isFalse?: boolean
  /** Whom the survivors reach at first, when the others return. */
  readonly reach: "all" | "nodes" | "witness" | "nobody"
  readonly database?: "loss-accepted" | "waits" | undefined
  /** The others continued alone before they failed, so they know later epochs. */
  readonly isBehind?: boolean
  /** The witness returns when the others are already asking for it. */
  readonly isWitnessLast?: boolean
  /** The others start together, and form a membership before the path to the survivors works. */
  readonly isPathLast?: boolean
  readonly reboot?: "only" | "and-repeat" | undefined
  /** Otherwise an agent reads the wall clock only at its start. */
  readonly hasWallClocks?: boolean
  /** The machines draw their ages. */
  readonly isAged?: boolean
  readonly seed?: number
}

export function drawEmergency(seed: number): Emergency {
  const random = createRandom(seed)
  const pick = <const T>(...from: readonly T[]) => from[Math.floor(draw(random) * from.length)] as T
  return {
    seed,
    shape: pick(...(Object.keys(shapes) as Shape[])),
    isFalse: pick(false, false, true),
    reach: pick("all", "nodes", "witness", "nobody"),
    database: pick(undefined, undefined, "loss-accepted", "loss-accepted", "waits"),
    isBehind: pick(false, true),
    reboot: pick(undefined, undefined, undefined, "only", "and-repeat"),
    isWitnessLast: pick(false, true),
  }
}

/** In ms from the first contact: a hello and a notice. The ring lease comes on top. */
const overlapEndsWithin = 1_000

class Broken extends Error {}

/** Returns what went wrong, if anything. */
export function playEmergency(emergency: Emergency): string | undefined {
  const run = new EmergencyRun(emergency)
  try {
    run.fail()
    run.force()
    if (emergency.reboot !== undefined) run.reboot()
    run.bringBack()
    run.checkEnd()
  } catch (cause) {
    if (!(cause instanceof Broken)) throw cause
    return run.world.violations[0] ?? cause.message
  }
  return run.world.violations[0]
}

export class EmergencyRun {
  readonly world: World
  readonly survivors: readonly NodeId[]
  readonly others: readonly NodeId[]
  readonly anchor: NodeId
  readonly #emergency: Emergency
  readonly #random
  #overlapUntil = 0
  /** Both sides may have acted, so tokens may fall and one side's writes are given up. */
  #hasForked = false
  /** The activation that nothing may interrupt. */
  #lasting: string | undefined
  #forcedWrites: Data

  constructor(emergency: Emergency) {
    const { shape, database, seed = 1 } = emergency
    // A calm lease would outlast the late path by itself.
    const config = configOf(shapes[shape].layout, emergency.isPathLast ? {} : { timings: calmRing })
    const ageing = emergency.isAged ? drawAges(seed) : undefined
    const options = { seed, ageing, ...(emergency.hasWallClocks && { healthEvery: 1_000 }) }
    const world = database ? started(config, { ...options, sharesNetwork: true }) : new World(config, options)
    if (!database) world.start()
    this.world = world
    this.#emergency = emergency
    this.#random = createRandom(seed)
    this.survivors = shapes[shape].survivors.map(nodeId)
    this.others = config.nodes.map(({ id }) => id).filter((id) => !this.survivors.includes(id))
    this.anchor = nodeId(shapes[shape].survivors[0])
    world.tolerate((rule, what) => {
      if (["I1", "I2", "S33"].includes(rule)) return world.now < this.#overlapUntil
      // The absent voters still have an older in-sync set.
      if (rule === "I6" && what.startsWith("set ") && this.#isForced()) return true
      return this.#hasForked && ["I3", "I5", "I6", "I7"].includes(rule)
    })
    world.run(10_000)
  }

  fail(): void {
    const { world } = this
    const { isFalse, isBehind } = this.#emergency
    if (isFalse || isBehind) this.cutOff("nobody")
    if (isBehind) {
      world.run(8_000)
      world.powerOff(...this.others)
      world.start(...this.others)
      this.#await("the others continue", () => world.active(ledger).length === 1)
      world.run(3_000)
    }
    if (!isFalse) {
      world.witnessUp = false
      world.powerOff(...this.others)
    }
    world.run(12_000)
    if (isFalse) this.#lasting = this.#activationOn(this.others) ?? "none"
  }

  force(): void {
    const { world, anchor } = this
    const { isFalse, database } = this.#emergency
    if (isFalse) this.allowOverlap()
    world.command(anchor, { kind: "quorum-force", off: this.others })
    const { result } = world.answers.at(-1) ?? {}
    this.#expect(result?.kind === "done", `refused: ${result?.message}`)
    if (database) {
      world.run(25_000)
      this.#expect(this.#activationOn(this.survivors) === undefined, "promoted without accept-loss")
      if (database === "waits") return
      acceptLoss(world, anchor)
    }
    this.#await("the survivors run the service", () => this.#activationOn(this.survivors) !== undefined)
    if (!isFalse) this.#lasting = this.#activationOn(this.survivors)
    if (database) {
      world.run(2_000)
      this.#forcedWrites = world.replicas.instance(anchor, ledger).data
    }
    world.run(3_000 + 2_000 * draw(this.#random))
  }

  reboot(): void {
    const { world, anchor } = this
    const { isFalse, reboot, database } = this.#emergency
    if (database === "loss-accepted" || reboot === "only") this.#hasForked = true
    world.powerOff(anchor)
    world.run(3_000 * draw(this.#random))
    world.start(anchor)
    world.run(15_000)
    this.#expect(this.#activationOn(this.survivors) === undefined, "the service runs after a reboot")
    if (!isFalse) this.#lasting = undefined
    if (reboot === "and-repeat") this.force()
  }

  bringBack(): void {
    const { world } = this
    const { reach, shape, isFalse } = this.#emergency
    const isHeard = reach === "all" || reach === "nodes"
    if (isFalse) {
      // The path returns in one direction first, so the forced side does not learn that it is refuted.
      for (const id of this.survivors) for (const other of this.others) world.cuts.delete(`${id}>${other}`)
      world.run(3_000)
    }
    this.cutOff(reach)
    if (isHeard) this.#endOverlap()
    else if (this.#isForced() && (reach === "nobody" || !shapes[shape].needsWitness)) this.allowOverlap()
    const delay = () => (draw(this.#random) < 0.5 ? 0 : 4_000 * draw(this.#random))
    world.after(delay() + (this.#emergency.isWitnessLast ? 6_000 : 0), () => {
      world.witnessUp = true
      // The others get there first.
      if (reach !== "witness" || !this.#emergency.isWitnessLast) return
      this.cutOff("nobody")
      world.after(400, () => this.cutOff(reach))
    })
    if (this.#emergency.isPathLast) {
      this.cutOff("nobody")
      world.start(...this.others)
      world.after(900, () => this.cutOff(reach))
    } else if (!isFalse) for (const id of this.others) world.after(delay(), () => world.start(id))
    world.run(isHeard ? 11_000 : 11_000 + 50_000 * draw(this.#random))
    world.heal()
    this.#endOverlap()
  }

  checkEnd(): void {
    const { world, anchor } = this
    const { database, reboot, isFalse } = this.#emergency
    const all = [...this.survivors, ...this.others]
    this.#await("the force ends", () => !this.#isForced())
    world.run(20_000)
    if (database === "loss-accepted" && reboot === "only" && !isFalse && world.active(ledger).length === 0) {
      // Two histories exist, and the operator chooses one.
      acceptLoss(
        world,
        all.find((id) => statusOf(world.core(id), world.core(id).steppedAt).services[0]?.expected) ?? anchor,
      )
    }
    this.#await("the service runs", () => world.active(ledger).length === 1)
    const running = this.#activationOn(all)
    this.#expect((this.#lasting ?? running) === running, `${this.#lasting} was stopped for ${running}`)
    world.run(10_000)
    const ignored = ignoredTicket(world)
    this.#expect(ignored === undefined, `${ignored}`)
    if (database) {
      const { data, setAside } = world.replicas.instance(anchor, ledger)
      this.#expect(
        [data, ...setAside].some((each) => contains(each, this.#forcedWrites)),
        "forced writes are gone",
      )
      // Replicas at other sites are not in sync.
      if (world.config.sites.length === all.length) return
    }
    world.powerOff(...world.active(ledger))
    this.#await("the next loss is survived", () => world.active(ledger).length === 1)
  }

  cutOff(reach: Emergency["reach"]): void {
    this.world.heal()
    for (const id of this.survivors) {
      if (reach === "nobody" || reach === "nodes") this.world.cut(id, "@witness")
      if (reach === "nobody" || reach === "witness")
        for (const other of this.others) this.world.cut(id, other)
    }
  }

  allowOverlap(): void {
    this.#overlapUntil = Number.POSITIVE_INFINITY
    this.#hasForked = true
  }

  #endOverlap(): void {
    this.#overlapUntil = Math.min(
      this.#overlapUntil,
      this.world.now + overlapEndsWithin + this.world.config.timings.lease,
    )
  }

  #isForced(): boolean {
    return [...this.world.hosts.values()].some(({ node }) => node?.forced !== undefined)
  }

  #activationOn(ids: readonly NodeId[]): string | undefined {
    const id = this.world.active(ledger).find((each) => ids.includes(each))
    return id && `${this.world.epochOf(id, ledger)} on node ${id}`
  }

  #await(what: string, condition: () => boolean): void {
    this.#expect(this.world.runUntil(condition, 100_000), `not in time: ${what}`)
  }

  #expect(holds: boolean, otherwise: string): void {
    if (!holds) throw new Broken(`t=${this.world.now.toFixed(0)} ${otherwise}`)
  }
}
