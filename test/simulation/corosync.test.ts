/**
 * The vote of the witness for Corosync clusters: random faults in virtual time, what a failure costs, and each rule removed
 * from the source. `SEEDS=500 FIRST=1000` runs more or different seeds.
 */

import { describe, expect, test } from "vitest"
import { importPatched } from "../support/patched.ts"
import { agesOf } from "./age/ages.ts"
import { staleSeed } from "./catch.ts"
import type * as chaosModule from "./corosync/chaos.ts"
import { runCorosyncChaos, runFrozenHolder, runRestoredWitness } from "./corosync/chaos.ts"
import { corosyncMutations } from "./corosync/mutations.ts"
import { type ClusterOptions, CorosyncWorld } from "./corosync/world.ts"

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
      const { violations, stuck } = runCorosyncChaos({ ...cluster, seed, ages: agesOf(seed) })
      expect({ seed, violations, stuck }).toEqual({ seed, violations: [], stuck: undefined })
    }
  })

  const mixed = [
    { nodes: 2, algorithm: "ffsplit", older: [1] },
    { nodes: 2, algorithm: "ffsplit", older: [2] },
    { nodes: 4, algorithm: "ffsplit", older: [1, 3] },
    { nodes: 2, algorithm: "ffsplit", timeouts: [30_000, 2_000] },
    { nodes: 3, algorithm: "lms", older: [2], timeouts: [20_000, 10_000, 2_000] },
  ] as const
  test.each(mixed)("[QD16] leases of different durations: %j", (cluster) => {
    for (let seed = first; seed < first + count; seed++)
      for (const run of [runCorosyncChaos, runFrozenHolder]) {
        const { violations, stuck } = run({ ...cluster, seed })
        expect({ seed, violations, stuck }).toEqual({ seed, violations: [], stuck: undefined })
      }
  })

  test.each(clusters)("[QD20] with reused ids: $nodes nodes, $algorithm", (cluster) => {
    for (let seed = first; seed < first + count; seed++) {
      const { violations, stuck } = runCorosyncChaos({ ...cluster, seed, reusesIds: true })
      expect({ seed, violations, stuck }).toEqual({ seed, violations: [], stuck: undefined })
    }
  })

  test("[QD8] after the witness was restored", () => {
    for (let seed = first; seed < first + count; seed++)
      expect(runRestoredWitness({ nodes: 2, algorithm: "ffsplit", seed })).toMatchObject({
        violations: [],
        stuck: undefined,
      })
  })
})

describe("what a failure costs a cluster of two nodes", () => {
  const started = (seed: number, more: Partial<ClusterOptions> = {}): CorosyncWorld => {
    const world = new CorosyncWorld({ nodes: 2, algorithm: "ffsplit", seed, ...more })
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

  test("[QD4] a witness that is away for 7 s costs nothing, whenever that happens", () => {
    for (let seed = 1; seed <= 20; seed++) {
      const world = started(seed)
      world.powerOff(world.machine(1))
      world.run(60_000 + 10_000 * world.chance())
      world.witness.up = false
      world.run(7_000)
      world.witness.up = true
      world.run(30_000)
      expect(world.log.filter((line) => line.endsWith("nack"))).toEqual([])
    }
  })

  test("[QD7] an answer is used even if the post was repeated meanwhile", () => {
    for (let seed = 1; seed <= 20; seed++) {
      const world = started(seed)
      world.latency = 400
      world.powerOff(world.machine(1))
      expect(answeredAfter(world, 2)).toBeLessThan(2_020)
      expect(world.machine(2).vote).toBe("ack")
      world.latency = 1_500
      world.run(120_000)
      expect(world.log.filter((line) => line.endsWith("nack"))).toEqual([])
    }
  })

  const untilVote = (world: CorosyncWorld, node: number): number => {
    const from = world.now
    while (world.machine(node).vote !== "ack" && world.now < from + 120_000) world.run(50)
    return world.now - from
  }

  test.each([
    { split: 20_000, within: 33_000 },
    { split: 300_000, within: 41_000 },
  ])("[QD16] the holder dies $split ms after the link was cut", ({ split, within }) => {
    for (let seed = 1; seed <= 20; seed++) {
      const world = started(seed)
      world.divide([0, 1])
      world.run(split + 10_000 * world.chance())
      world.powerOff(world.machine(1))
      expect(untilVote(world, 2)).toBeLessThan(within)
    }
  })

  test("[QD16] a node that boots alone waits for one lease if the other one had the vote", () => {
    const world = started(1)
    world.powerOff(world.machine(2))
    world.run(300_000)
    world.powerOff(world.machine(1))
    world.powerOn(world.machine(2))
    expect(untilVote(world, 2)).toBeLessThan(33_000)
  })

  test("[QD16] a longer device timeout makes the lease longer", () => {
    const world = started(1, { timeouts: [30_000, 30_000] })
    world.powerOff(world.machine(1))
    expect(answeredAfter(world, 2)).toBeLessThan(2_020)
    world.run(300_000)
    expect(world.log.filter((line) => line.endsWith("nack"))).toEqual([])
  })

  test("[QD17] a whole cluster shows that the witness is away, and a survivor gets the vote once it is back", () => {
    for (let seed = 1; seed <= 5; seed++) {
      const world = started(seed)
      world.witness.up = false
      world.run(125_000)
      expect(world.machines.map(({ vote }) => vote)).toEqual(["nack", "nack"])
      world.run(600_000)
      const before = world.posts
      world.run(3_600_000)
      expect(world.posts - before).toBeLessThan(2 * 37)
      world.witness.up = true
      world.powerOff(world.machine(1))
      expect(answeredAfter(world, 2)).toBeLessThan(2_020)
      expect(world.machine(2).vote).toBe("ack")
    }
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

  test("[QD7] a healthy cluster posts heartbeats, and one that lives on the vote three posts per lease", () => {
    const world = started(1)
    const postsOfDay = (): number => {
      const before = world.posts
      world.run(86_400_000 / 6)
      return 6 * (world.posts - before)
    }
    expect(postsOfDay()).toBeLessThan(1_750)
    world.powerOff(world.machine(1))
    expect(postsOfDay()).toBeLessThan(19_000)
  })
})

describe("each rule is needed", () => {
  test.each(corosyncMutations)(
    "without `$rule` something breaks",
    async ({ patches, cluster, run, from }) => {
      const engine = (await importPatched("test/simulation/corosync/chaos.ts", patches)) as typeof chaosModule
      let showing: number | undefined
      for (let seed = from; seed < from + 2_000 && showing === undefined; seed++) {
        const { violations, stuck } = engine[run ?? "runCorosyncChaos"]({ ...cluster, seed })
        if ((violations[0] ?? stuck) !== undefined) showing = seed
      }
      expect(showing, "it survived").toBeDefined()
      expect(showing, staleSeed).toBe(from)
    },
  )
})
