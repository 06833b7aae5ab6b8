/**
 * SPEC A15 end to end: a member detects a fault and reports it over the ring, its coordinator posts it, and the
 * real router opens an incident that is resolved when the fault ends.
 */
import { expect, test } from "vitest"
import { wallTime } from "../../../protocol/units.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"
import { ofNode, placed } from "../../../worker/portable/alerts/places.ts"
import { calmVotes } from "../../support/calm.ts"
import { configOf } from "../../support/layouts.ts"
import { Router } from "../../unit/worker/alerts/alert-builder.ts"
import { World } from "../world/world.ts"

/**
 * Two sites with a witness whose object takes alerts, each event once, as the real one does. The profile with the fewest datagrams
 * takes the least CPU time.
 */
class Watched {
  readonly world: World
  readonly router = new Router()
  readonly #known = new Set<string>()
  readonly #posted: Summary[] = []

  constructor() {
    this.world = new World(configOf("2x2", { profile: "relaxed", timings: calmVotes }), {
      seed: 5,
      healthEvery: 2_000,
    })
    const receive = this.world.witness.receive.bind(this.world.witness)
    this.world.witness.receive = (summary, ...rest) => {
      this.#posted.push(summary)
      receive(summary, ...rest)
    }
    this.world.start()
  }

  /** The notifications sent meanwhile. */
  run(seconds: number): readonly string[] {
    const sent = this.router.sent.length
    for (let second = 0; second < seconds; second += 1) {
      this.world.run(1_000)
      this.router.wait(1)
      for (const summary of this.#posted.splice(0)) this.#take(summary)
    }
    return this.router.sent
      .slice(sent)
      .map(({ action, incidents }) => `${action}: ${incidents.map(({ title }) => title).join(", ")}`)
  }

  /** The first notification within the given number of seconds. */
  next(seconds: number): readonly string[] {
    for (let second = 0; second < seconds; second += 1) {
      const reported = this.run(1)
      if (reported.length > 0) return reported
    }
    return []
  }

  #take(summary: Summary): void {
    for (const event of summary.events.map((each) => ofNode(each, summary.node))) {
      if (this.#known.has(event.id)) continue
      this.#known.add(event.id)
      const nodes = this.world.host(1).config.nodes.map(({ id, name, site }) => ({ node: id, name, site }))
      this.router.take({
        event: placed({ ...event, at: wallTime(0) }, { nodes }, summary.site),
        cluster: "grid",
      })
    }
  }
}

test.each([1, 2])(
  "[A15] the clock of node %i is off and comes back: one incident, which is resolved",
  (id) => {
    const watched = new Watched()
    expect(watched.run(60), "all is well").toEqual([])
    watched.world.host(id).wallOffset = 80
    expect(watched.next(120)).toEqual([`trigger: node n${id} has a clock out of bounds`])
    expect(watched.router.incident("clock-out-of-bounds")).toMatchObject({
      detail: "80.0 ms ahead of its source (ntp); limit 50 ms",
      labels: { node: `n${id}`, site: "north" },
    })
    watched.world.host(id).wallOffset = 0
    expect(watched.next(180)).toEqual([`resolve: node n${id} has a clock out of bounds`])
  },
)

test("[A15] a clock that is corrected while its node is away: its next start resolves the incident", () => {
  const watched = new Watched()
  watched.world.host(2).wallOffset = -80
  expect(watched.next(120).join()).toContain("trigger: node n2 has a clock out of bounds")
  watched.world.kill(2)
  watched.run(10)
  watched.world.host(2).wallOffset = 0
  watched.world.start(2)
  expect(watched.run(180).join()).toContain("resolve: node n2 has a clock out of bounds")
})

test.each([
  {
    clocks: { slowdownPpm: 150_000, errorPpm: undefined },
    title: "node n2 had its clock slewed further than leases allow for",
  },
  {
    clocks: { slowdownPpm: 0, errorPpm: 2_500 },
    title: "node n2 has a hardware clock that drifts too much",
  },
])("[A15] $title: one incident, which is resolved", ({ clocks, title }) => {
  const watched = new Watched()
  const host = watched.world.host(2)
  host.clockRates = { slowdownPpm: 0, errorPpm: 0 }
  expect(watched.run(60), "all is well").toEqual([])
  host.clockRates = clocks
  expect(watched.next(120)).toEqual([`trigger: ${title}`])
  host.clockRates = { slowdownPpm: 0, errorPpm: 0 }
  expect(watched.next(180)).toEqual([`resolve: ${title}`])
})

test("[A15] a node with another configuration than its neighbours: one incident, which is resolved", () => {
  const watched = new Watched()
  watched.run(30)
  const { world } = watched
  const { config } = world.host(2)
  const restart = (checksum: string): void => {
    world.kill(2)
    world.host(2).config = { ...config, checksum }
    world.start(2)
  }
  // Of two halves the coordinator's is the one that is meant.
  expect(world.core(1).view?.coordinator).toBe(1)
  restart(config.checksum.split("").reverse().join(""))
  expect(watched.run(90).join()).toContain(
    "trigger: node n2 has a different configuration than the other nodes",
  )
  restart(config.checksum)
  expect(watched.run(120).join()).toContain(
    "resolve: node n2 has a different configuration than the other nodes",
  )
})
