/**
 * The verdict of `quorumbeat status` on whole clusters in virtual time: healthy while all is well, degraded as long as
 * there is a problem, and right about who takes over.
 */
import { expect, test } from "vitest"
import { judge, reasonsOf } from "../../../node-agent/status/verdict/verdict.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmConfigOf, calmVotes } from "../../support/calm.ts"
import { type LayoutName, layoutNames } from "../../support/layouts.ts"
import { answerAt, statusAt } from "../world/status.ts"
import { World } from "../world/world.ts"

const ledger = "ledger"

function startedWorld(layout: LayoutName): World {
  const world = new World(calmConfigOf(layout, { timings: calmVotes }), { seed: 3 })
  world.start()
  expect(world.runUntil(() => world.active(ledger).length > 0, 20_000)).toBe(true)
  world.run(40_000)
  return world
}

/** Of all nodes that run. */
function complaints(world: World): readonly string[] {
  return [...world.hosts.values()].flatMap(({ id, node }) => {
    if (node === undefined) return []
    return reasonsOf(judge(answerAt(world, id))).map((reason) => `n${id}: ${reason}`)
  })
}

test.each(layoutNames)(
  "%s: healthy while nothing is wrong, and the node or site that the outlook names takes over in the time it names",
  (layout) => {
    const world = startedWorld(layout)
    const seen = new Set<string>()
    for (let second = 0; second < 60; second += 1) {
      world.run(1_000)
      for (const complaint of complaints(world)) seen.add(complaint)
    }
    expect([...seen]).toEqual([])
    const [owner = nodeId(0)] = world.active(ledger)
    const [outlook] = statusAt(world, owner).outlook ?? []
    expect(outlook?.threats).toEqual([])
    world.powerOff(owner)
    const isTakenOver = (): boolean => world.active(ledger).some((id) => id !== owner)
    expect(world.runUntil(isTakenOver, outlook?.takeover_ms ?? 0)).toBe(true)
    const successor = world.config.nodes.find(({ id }) => world.active(ledger).includes(id))
    expect(outlook?.next_node ?? outlook?.next_site).toBe(
      outlook?.next_node === undefined ? successor?.site : successor?.name,
    )
  },
)

interface Case {
  readonly title: string
  readonly layout: LayoutName
  /** Done to a whole cluster of which node 1 runs the service. */
  readonly done: (world: World) => void
  /** The problem that node 1 then reports. */
  readonly seen: string
  readonly undone: (world: World) => void
}

const command = (...commands: Parameters<World["command"]>[1][]) => {
  return (world: World): void => {
    for (const each of commands) world.command(1, each)
  }
}

const standby = (...nodes: readonly number[]) =>
  command(...nodes.map((id) => ({ kind: "node-standby", node: nodeId(id) }) as const))
const online = (...nodes: readonly number[]) =>
  command(...nodes.map((id) => ({ kind: "node-online", node: nodeId(id) }) as const))

function restartWith(world: World, id: number, config: World["config"]): void {
  world.kill(id)
  world.host(id).config = config
  world.run(5_000)
  world.start(id)
}

const cases: readonly Case[] = [
  {
    title: "the start of the service fails on every node",
    layout: "1x2",
    done: (world) => {
      for (const id of [1, 2]) world.services.failing.add(`${id}:${ledger}`)
      world.die(1, ledger)
    },
    seen: "service ledger is down: no node able to run it",
    undone: (world) => world.services.failing.clear(),
  },
  {
    title: "all nodes of the service are in standby",
    layout: "1x2",
    done: standby(1, 2),
    seen: "service ledger is down: no node able to run it: n1 is in standby, n2 is in standby",
    undone: online(1, 2),
  },
  {
    title: "the other node of the service is in standby",
    layout: "1x2",
    done: standby(2),
    seen: "if n1 is lost, ledger stops: n2 is in standby",
    undone: online(2),
  },
  {
    title: "a node has another configuration, so that two are left which do not agree",
    layout: "1x3",
    done: (world) =>
      restartWith(world, 2, {
        ...world.config,
        checksum: world.config.checksum.split("").reverse().join(""),
      }),
    seen: "if n1 is lost, ledger stops: the nodes have different configurations",
    undone: (world) => restartWith(world, 2, world.config),
  },
  {
    title: "the other node of the service is down",
    layout: "1x2",
    done: (world) => world.powerOff(2),
    seen: "if n1 is lost, ledger stops: no other node of the site is up",
    undone: (world) => world.start(2),
  },
  {
    title: "the witness does not know the configuration",
    layout: "2x1",
    // The nodes register it once the other site has it too.
    done: (world) => {
      world.kill(1)
      world.host(1).config = calmConfigOf("2x1", { version: 2, timings: calmVotes })
      world.start(1)
    },
    seen: "the witness refuses this node: configuration-newer",
    undone: (world) => {
      world.kill(2)
      world.host(2).config = calmConfigOf("2x1", { version: 2, timings: calmVotes })
      world.start(2)
    },
  },
  {
    title: "one node cannot reach the witness",
    layout: "1x2",
    // As its control process finds out.
    done: (world) => world.event(nodeId(2), { kind: "uplink-checked", problem: "timeout" }),
    seen: "node n2 cannot reach the witness",
    undone: (world) => world.event(nodeId(2), { kind: "uplink-checked", problem: undefined }),
  },
  {
    title: "the witness cannot be reached",
    layout: "1x2",
    done: (world) => {
      world.witness.up = false
    },
    seen: "if n1 or n2 is lost, ledger stops: the witness's vote would be needed, but the witness is unreachable",
    undone: (world) => {
      world.witness.up = true
    },
  },
]

test.each(cases)("degraded: $title; then healthy again", ({ layout, done, seen, undone }) => {
  const world = startedWorld(layout)
  if (!world.active(ledger).includes(nodeId(1))) throw new Error("node 1 runs the service")
  done(world)
  world.run(120_000)
  expect(complaints(world).filter((complaint) => complaint.startsWith(`n1: ${seen}`))).not.toEqual([])
  undone(world)
  world.runUntil(() => complaints(world).length === 0, 700_000)
  expect(complaints(world)).toEqual([])
})

const threatening = cases.filter(({ seen }) => seen.startsWith("if n1 "))

test.each(threatening)("the service stays away after that failure: $title", ({ layout, done }) => {
  const world = startedWorld(layout)
  done(world)
  world.run(60_000)
  expect(world.active(ledger)).toEqual([nodeId(1)])
  world.powerOff(1)
  expect(world.runUntil(() => world.active(ledger).some((id) => id !== nodeId(1)), 60_000)).toBe(false)
})
