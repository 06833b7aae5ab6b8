/** A post about a change has no verdict. The witness gets one soon afterwards, and not only with a keepalive. */
import { describe, expect, test } from "vitest"
import { report } from "../../../node-agent/core/step/notices.ts"
import { calmVotes } from "../../support/calm.ts"
import { configOf } from "../../support/layouts.ts"
import { WitnessedWorld } from "../../support/witnessed-world.ts"

describe.each([
  ["north", 1],
  ["south", 3],
] as const)("[A2] after a single event at site %s", (site, coordinator) => {
  test("the witness has its verdict again within 15 s, at the cost of one more post", () => {
    const config = configOf("2x2", { profile: "relaxed", timings: calmVotes })
    const cluster = new WitnessedWorld(config, { healthEvery: 350 })
    const { world, witness } = cluster
    const shown = () => witness.verdictOf(site, cluster.now)
    world.start()
    cluster.run(120)
    expect(shown()).toBe("healthy")

    // The agents' last status is then older than the event.
    world.run(800)
    const { posts } = witness.usage
    const { node } = world.host(coordinator)
    if (node === undefined) throw new Error("the coordinator does not run")
    report({ node, now: node.steppedAt, effects: [] }, "node-late", node.self.name, "")
    world.event(node.self.id, { kind: "deadline-reached" })
    world.run(200)
    expect(shown()).toBe("unknown")
    cluster.run(15)
    expect(shown()).toBe("healthy")

    cluster.run(120)
    const keepalives = 5
    expect(witness.usage.posts - posts).toBeLessThanOrEqual(2 + keepalives)
    expect(cluster.violations).toEqual([])
  })
})
