/** SPEC A21: what real cores post, keep and page while the witness sheds load. */
import { expect, test } from "vitest"
import { observationOf } from "../../../node-agent/paging/observation.ts"
import { idlePager, observe } from "../../../node-agent/paging/pager.ts"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { nodeId, wallTime } from "../../../protocol/units.ts"
import type { Shedding, Summary } from "../../../protocol/witness/summaries.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { circumstances } from "../../unit/worker/alerts/alert-builder.ts"
import { World } from "../world/world.ts"

const [coordinator, member] = [nodeId(1), nodeId(2)]

function started(shedding: Shedding | undefined, layout: "1x2" | "2x2" = "1x2") {
  const config = calmConfigOf(layout, { timings: { voice_ttl_ms: 40_000 } })
  const world = new World(config, { seed: 1 })
  world.witness.shedding = shedding
  world.start()
  world.run(130_000)
  expect(world.host(member).node?.view?.coordinator).toBe(coordinator)
  const posts: Summary[] = []
  const receive = world.witness.receive.bind(world.witness)
  world.witness.receive = (summary, ...rest) => {
    posts.push(summary)
    receive(summary, ...rest)
  }
  const kinds = (): string[] => posts.flatMap(({ events }) => events.map(({ kind }) => kind))
  return { config, world, posts, kinds }
}

function flap(world: World, times: number, every: number): void {
  for (let time = 1; time <= times; time++) {
    world.event(member, { kind: "machine-checked", fault: time % 2 === 0 ? undefined : "hot" })
    world.run(every)
  }
}

const fail = (world: World) => world.event(member, { kind: "gate-changed", missing: "no nf_tables" })

test("[A21] a flapping subject causes no post and two events per keepalive, and a critical event does not wait", () => {
  const { world, posts, kinds } = started("history")
  flap(world, 60, 2_000)
  expect(posts.map(({ events }) => events.length).slice(1)).toEqual([2, 2, 2])
  fail(world)
  world.run(3_000)
  expect(kinds()).toContain("gate-missing")
})

test("[A21] a site with a node off renews three times per TTL, and keeps its quorum", () => {
  const { world, posts, kinds } = started("history", "2x2")
  world.powerOff(4)
  world.run(90_000)
  posts.length = 0
  world.run(120_000)
  expect(posts.filter(({ node }) => node === 3)).toHaveLength(9)
  expect(posts.filter(({ node }) => node === 1).length).toBeLessThanOrEqual(4)
  expect(kinds()).toEqual([])
  expect(world.violations).toEqual([])
})

test("[A21] a full queue keeps its oldest critical event", () => {
  const { world, kinds } = started(undefined)
  world.witness.up = false
  fail(world)
  flap(world, 300, 200)
  const before = kinds().length
  world.witness.up = true
  world.run(90_000)
  expect(kinds().slice(before)).toContain("gate-missing")
})

test.each(["reserve", "failure"] as const)(
  "[A21] at level %s the coordinator pages a member's event, and posts it again afterwards",
  (level) => {
    const { config, world, posts, kinds } = started(undefined)
    world.witness.shedding = level
    fail(world)
    let pager = idlePager
    for (let second = 0; second < 90; second++) {
      world.run(1_000)
      const host = world.host(coordinator)
      if (host.node === undefined) throw new Error("the coordinator runs")
      const seen = observationOf(statusOf(host.node, localTime(host, world.now)), config)
      pager = observe(pager, seen, circumstances(), wallTime(Date.UTC(2040, 0, 1) + 1_000 * second))
    }
    const paged = [...pager.outbox.pending.values()].flatMap(({ notification }) => notification.incidents)
    expect(paged.map(({ kind }) => kind)).toContain("gate-missing")
    expect(posts.length).toBeLessThanOrEqual(5)
    world.witness.shedding = undefined
    world.run(40_000)
    expect(kinds().filter((kind) => kind === "gate-missing")).toHaveLength(2)
    expect(world.host(coordinator).node?.unsent).toEqual([])
  },
)
