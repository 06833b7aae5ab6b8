/** South changes or removes a service that runs at north, where its stop then fails (SPEC H21.4, LC27). */
import { describe, expect, test } from "vitest"
import { serviceName } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { type Plain, resource, service, sitesOf, witness } from "../../support/config-builder.ts"
import { apply, changeableWorld } from "../../support/configurations.ts"
import { documentOf } from "../faults/documents.ts"
import { moveTicket } from "../replicas/setup.ts"
import type { World } from "../world/world.ts"

const web = serviceName("web")
const south = 4

/** Each version has another start command. Without a `proof`, it has no service. */
function file(version: number, proof?: string): Plain {
  const sites = sitesOf({ north: 3, south: 1 })
  const program = resource("program", { start: ["/bin/web", `--workers=${version}`] })
  const watchdog = { timeout_s: 5, on_demand: true }
  return {
    ...sites,
    node: (sites.node as readonly Plain[]).map((node) => ({ ...node, watchdog })),
    version,
    witness,
    timings: { ...calmRing, lease_ms: 1_300 },
    ticket: [{ name: "main", sites: ["north", "south"] }],
    service: proof === undefined ? [] : [service(web, { proof, resource: [program] })],
  }
}

const runningOn = (world: World): readonly number[] =>
  [...world.hosts.values()].filter(({ running }) => running.has(web)).map(({ id }) => id)

function withFailedStop(proof: string, next: Plain, how: "stopFailing" | "oldStopFailing"): World {
  const world = changeableWorld(file(1, proof), 3)
  world.start()
  world.run(15_000)
  world.services[how].add("1:web")
  world.command(south, { kind: "configure", document: documentOf(next), stopsServices: true })
  world.run(5_000)
  expect(world.core(1).config.version).toBe(2)
  expect(runningOn(world)).toEqual([1])
  expect(world.active(web)).toEqual([])
  return world
}

function expectOneInstance(world: World): void {
  world.runUntil(() => runningOn(world).length > 1, 80_000)
  expect(runningOn(world).length).toBeLessThan(2)
  expect(world.violations).toEqual([])
}

const faults = {
  "its node is cut off": (world: World) => {
    for (const other of [2, 3, south, "@witness"]) world.cut(1, other)
  },
  "its site is cut off": (world: World) => {
    for (const other of ["south", "@witness"]) world.cut("north", other)
  },
  "the ticket is moved": (world: World) => moveTicket(world, 2, "south"),
  "its agent is stopped": (world: World) => world.event(world.host(1).id, { kind: "stop-requested" }),
  "its agent restarts": (world: World) => {
    world.kill(1)
    world.start(1)
  },
}

describe.each(["watchdog", "operator"])("with proof %s", (proof) => {
  test.each(Object.entries(faults))("[H21] a changed service does not run twice if %s", (_, fault) => {
    const world = withFailedStop(proof, file(2, proof), "oldStopFailing")
    fault(world)
    expectOneInstance(world)
  })

  test.each(["its node is cut off", "the ticket is moved"] as const)(
    "[LC27] a removed service returns with another command only after its stop, if %s",
    (fault) => {
      const world = withFailedStop(proof, file(2), "stopFailing")
      faults[fault](world)
      world.run(15_000)
      const answer = apply(world, south, file(3, proof))
      expectOneInstance(world)
      expect(answer).toContain("resource program of web from an earlier version")
      world.heal()
      world.services.stopFailing.clear()
      world.run(10_000)
      expect(apply(world, south, file(3, proof))).toContain("is active")
      expect(world.runUntil(() => world.active(web).length === 1, 90_000)).toBe(true)
    },
  )
})
