/**
 * The vote of the witness for Corosync clusters: random faults in virtual time, what a failure costs, and each rule removed
 * from the source. `SEEDS=500 FIRST=1000` runs more or different seeds.
 */
import { describe, expect, test } from "vitest"
import { importPatched } from "../support/patched.ts"
import type * as chaosModule from "./corosync/chaos.ts"
import { runCorosyncChaos } from "./corosync/chaos.ts"
import { corosyncMutations } from "./corosync/mutations.ts"
import { CorosyncWorld } from "./corosync/world.ts"

const count = Number(process.env.SEEDS ?? 10)
const first = Number(process.env.FIRST ?? 1)

describe("[QD1] one partition at most has the vote, and a live one gets it", () => {
  const clusters = [
    { nodes: 2, algorithm: "ffsplit" },
    { nodes: 3, algorithm: "ffsplit" },
    { nodes: 4, algorithm: "ffsplit" },
    { nodes: 2, algorithm: "lms" },
    { nodes: 3, algorithm: "lms" },
    { nodes: 4, algorithm: "lms" },
  ] as const
  test.each(clusters)("$nodes nodes, $algorithm", (cluster) => {
    for (let seed = first; seed < first + count; seed++) {
      const { violations, stuck } = runCorosyncChaos({ ...cluster, seed })
      expect({ seed, violations, stuck }).toEqual({ seed, violations: [], stuck: undefined })
    }
  })
})

describe("what a failure costs a cluster of two nodes", () => {
  const started = (seed: number): CorosyncWorld => {
    const world = new CorosyncWorld({ nodes: 2, algorithm: "ffsplit", seed })
    world.run(60_000)
    return world
  }
  /** How long corosync waits for an answer after the ring has changed. */
  const answeredAfter = (world: CorosyncWorld, node: number): number => {
    const machine = world.machine(node)
    while (machine.members.length === 2) world.run(1)
    const from = world.now
    while (machine.vote === "waiting") world.run(1)
    return world.now - from
  }

  test("[QD5] the survivor of a dead node has the vote after two seconds", () => {
    for (let seed = 1; seed <= 20; seed++) {
      const world = started(seed)
      world.powerOff(world.machine(1))
      expect(answeredAfter(world, 2)).toBeLessThan(2_020)
      expect(world.machine(2).vote).toBe("ack")
    }
  })

  test("[QD6] of two live nodes, the tie-breaker gets the vote after the other one has lost it", () => {
    for (let seed = 1; seed <= 20; seed++) {
      const world = started(seed)
      world.divide([0, 1])
      world.run(5_000)
      expect(world.machines.map(({ vote }) => vote)).toEqual(["ack", "nack"])
    }
  })

  test("[QD6] a partition keeps the vote when a preferred one appears", () => {
    const world = started(1)
    world.powerOff(world.machine(1))
    world.run(10_000)
    world.divide([0, 1])
    world.powerOn(world.machine(1))
    world.run(600_000)
    expect(world.machines.map(({ vote }) => vote)).toEqual(["nack", "ack"])
  })

  test("[QD4] a witness that is away for 19 s costs nothing", () => {
    const world = started(1)
    world.powerOff(world.machine(1))
    world.run(60_000)
    world.witness.up = false
    world.run(19_000)
    expect(world.machine(2).vote).toBe("ack")
    world.witness.up = true
    world.run(30_000)
    expect(world.machine(2).vote).toBe("ack")
  })

  test("[QD3] a service that restarts renews the lease of its previous run", () => {
    for (let seed = 1; seed <= 20; seed++) {
      const world = started(seed)
      world.powerOff(world.machine(1))
      world.run(30_000)
      const machine = world.machine(2)
      world.killService(machine)
      world.startService(machine)
      while (!machine.isConnected) world.run(1)
      world.run(2_020)
      expect(machine.vote).toBe("ack")
    }
  })

  test("[QD7] a healthy cluster posts heartbeats, and one that lives on the vote a few posts a minute", () => {
    const world = started(1)
    const postsOfDay = (): number => {
      const before = world.posts
      world.run(86_400_000 / 6)
      return 6 * (world.posts - before)
    }
    expect(postsOfDay()).toBeLessThan(1_750)
    world.powerOff(world.machine(1))
    expect(postsOfDay()).toBeLessThan(9_000)
  })
})

describe("each rule is needed", () => {
  test.each(corosyncMutations)(
    "without `$rule` something breaks",
    async ({ patches, cluster, run, from }) => {
      const engine = (await importPatched("test/simulation/corosync/chaos.ts", patches)) as typeof chaosModule
      let broken: string | undefined
      for (let seed = from; seed < from + 2_000 && broken === undefined; seed++) {
        const { violations, stuck } = engine[run ?? "runCorosyncChaos"]({ ...cluster, seed })
        broken = violations[0] ?? stuck
      }
      expect(broken).toBeDefined()
    },
  )
})
