/**
 * SPEC R5, R6: whatever is cut between three, four or five nodes, one way or both, those that reach each other pairwise form
 * one ring, the same on all its members, and then it stays stable. A long run tries every graph of five nodes cut both ways
 * (1024) and of four cut in any direction (4096), which takes some minutes. Otherwise, graphs that differ only by the node at which the
 * ring begins are tried once, and most of five nodes once for each shape.
 */
import { describe, expect, test } from "vitest"
import { nodeId } from "../../../protocol/units.ts"
import { node } from "../../support/config-builder.ts"
import { configOf } from "../../support/layouts.ts"
import { isLongRun } from "../../support/long-run.ts"
import {
  bothWays,
  digraphs,
  type Graph,
  isPairwise,
  isRingWhole,
  nameOf,
  nodesOf,
  oneWayCuts,
  pairsOf,
  partialMeshes,
  rings,
  sets,
  shapes,
} from "../../support/meshes.ts"
import { World } from "../world/world.ts"

const isAll = isLongRun
/** From the cuts on. A ring forms in half a second; a worse one may come first, and evidence of outsiders takes some probes. */
const settling = 4_000
const watching = 6_000

function worldOf(count: number): World {
  const nodes = nodesOf(count).map((id) => node(id, "north"))
  return new World(configOf("1x3", { node: nodes }), { seed: count, netJitter: 0.1 })
}

function cutTo(world: World, count: number, graph: Graph): void {
  for (const [a, b] of pairsOf(count))
    for (const way of bothWays(a, b)) if (!graph.has(way)) world.cuts.add(way)
}

const viewsOf = (world: World): readonly string[] =>
  [...world.hosts.keys()].map((id) => {
    const { view, membership } = world.core(id)
    return `${membership.kind} ${view?.ring.sequence} ${view?.members.join()}`
  })

/** Problems with the state in which the world settled; empty if there are none. */
function faultsOf(world: World, count: number, graph: Graph): readonly string[] {
  const before = viewsOf(world)
  const gathers = (): number => world.log.filter(({ event }) => event === "gather").length
  const gathersBefore = gathers()
  world.run(watching)
  const faults = [...world.violations]
  if (viewsOf(world).join("; ") !== before.join("; "))
    faults.push(`views change: ${before.join("; ")}, ${viewsOf(world).join("; ")}`)
  if (gathers() > gathersBefore) faults.push(`${gathers() - gathersBefore} times somebody gathers`)
  const members = new Map(nodesOf(count).map((id) => [id, world.core(id).view?.members ?? []]))
  for (const [id, set] of members) {
    for (const member of set) {
      if (members.get(member)?.join() !== set.join())
        faults.push(`${id} is with ${set}, ${member} with ${members.get(member)}`)
    }
  }
  // No set of nodes that reach each other is larger than the rings that all of them are in.
  for (const set of sets(count)) {
    if (
      set.length > 0 &&
      isPairwise(graph, set) &&
      set.every((id) => (members.get(nodeId(id))?.length ?? 0) < set.length)
    )
      faults.push(`${set} reach each other and are in smaller rings`)
  }
  return faults
}

/** Formed whole, then cut. */
function cutLater(count: number, graph: Graph): readonly string[] {
  const world = worldOf(count)
  world.start()
  world.run(1_500)
  const [whole] = viewsOf(world)
  cutTo(world, count, graph)
  world.run(settling)
  const faults = faultsOf(world, count, graph)
  // A ring whose every hop works continues, whatever else is broken.
  if (!isRingWhole(count, graph)) return faults
  return viewsOf(world).every((view) => view === whole) ? faults : [...faults, "the ring was whole and broke"]
}

/** Cut from the start, and whole in the end. */
function cutFirst(count: number, graph: Graph): readonly string[] {
  const world = worldOf(count)
  cutTo(world, count, graph)
  world.start()
  world.run(settling)
  const formed = nodesOf(count).map((id) => world.core(id).view?.members ?? [])
  const apart = formed.filter((set) => !isPairwise(graph, set)).map((set) => `${set} do not reach each other`)
  const faults = [...faultsOf(world, count, graph), ...apart]
  world.heal()
  const isOne = () => nodesOf(count).every((id) => world.core(id).view?.members.length === count)
  return world.runUntil(isOne, settling)
    ? faults
    : [...faults, `healed, and not one ring: ${viewsOf(world).join("; ")}`]
}

const cases = [
  { what: "every graph of three", count: 3, graphs: digraphs(3) },
  { what: "every one-way cut of four", count: 4, graphs: oneWayCuts(4) },
  { what: "every partial mesh of four", count: 4, graphs: partialMeshes(4) },
  { what: "every one-way cut of five", count: 5, graphs: oneWayCuts(5) },
  isAll
    ? { what: "every partial mesh of five", count: 5, graphs: partialMeshes(5) }
    : { what: "each shape of partial mesh of five", count: 5, graphs: shapes(5, partialMeshes(5)) },
  ...(isAll ? [{ what: "every graph of four", count: 4, graphs: digraphs(4) }] : []),
]

const later = {
  when: "cut while the ring runs",
  run: cutLater,
  chosen: isAll ? cases : cases.map((each) => ({ ...each, graphs: rings(each.count, each.graphs) })),
}
const first = {
  when: "cut from the start, then healed",
  run: cutFirst,
  chosen: isAll ? cases : cases.map((each) => ({ ...each, graphs: shapes(each.count, each.graphs) })),
}

describe.each([later, first])("[R5] [R6] $when", ({ run, chosen }) => {
  test.each(chosen)("$what: the largest ring there is, and no flapping", ({ count, graphs }) => {
    const wrong = graphs.flatMap((graph) => {
      const faults = run(count, graph)
      return faults.length === 0 ? [] : [`${nameOf(graph)}: ${faults.join("; ")}`]
    })
    expect(wrong).toEqual([])
  })
})

test.each([632, 942, 1012])(
  "[R5] [R7] mesh %i: small rings that call each other at different times still merge",
  (index) => {
    const graph = partialMeshes(5)[index]
    expect(graph && cutFirst(5, graph)).toEqual([])
  },
)
