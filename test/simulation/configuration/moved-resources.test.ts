/** [LC27] A resource that passes to another service is never active in both. */
import { describe, expect, test } from "vitest"
import type { Patch } from "../../../node-agent/build.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { accepted, type Plain, parse, resource, sitesOf, witness } from "../../support/config-builder.ts"
import { apply, calmCluster } from "../../support/configurations.ts"
import { importPatched } from "../../support/patched.ts"
import { readDocument } from "../faults/documents.ts"
import { diskProgram } from "../world/oracle/resources.ts"
import * as worlds from "../world/world.ts"

type Worlds = Pick<typeof worlds, "World">
type World = worlds.World

const address = (last: number): Plain => ({ kind: "ip", name: "address", address: `10.9.0.${last}/32` })
const disk = resource("disk", { start: [diskProgram, "/dev/sdb"] })
/** `web` runs at south, on the nodes 4 to 6, and `mail` at north. */
const web = (held: Plain): Plain => ({ name: "web", ticket: "second", resource: [held] })
const mail = (held: Plain): Plain => ({ name: "mail", ticket: "main", resource: [held] })
const [north, south] = [
  [1, 2, 3],
  [4, 5, 6],
]

const file = (version: number, ...service: readonly Plain[]): Plain => ({
  ...sitesOf({ north: 3, south: 3 }),
  ...{ version, witness, service, timings: { ...calmRing, lease_ms: 1_300, voice_ttl_ms: 40_000 } },
  ticket: [
    { name: "main", sites: ["north", "south"] },
    { name: "second", sites: ["south", "north"] },
  ],
})

function started(plain: Plain, { World }: Worlds = worlds): World {
  const world = new World(accepted(parse(plain)), { seed: 3, readConfiguration: readDocument })
  world.start()
  world.run(15_000)
  return world
}

/** The operator stops `web` at that node's site, which does not reach a copy at the other one. */
function changed(world: World, next: Plain, at = 1): string {
  if (world.core(at).config.services.some(({ name }) => name === "web"))
    world.command(at, { kind: "service-stop", service: serviceName("web") })
  world.run(1_000)
  const answer = apply(world, at, next)
  world.run(3_000)
  return answer
}

/** South keeps its ticket with the witness's vote, and then hears nothing. */
function isolateSouth(world: World): void {
  for (const id of south) for (const other of north) world.cut(id, other)
  world.run(15_000)
  for (const id of south) world.cut(id, "@witness")
  expect(world.active("web")).toEqual([4])
}

const without = async (...patches: readonly Patch[]) =>
  (await importPatched("test/simulation/world/world.ts", patches)) as Worlds

test("[LC27] one version does not pass an address to another service", async () => {
  const run = (engine?: Worlds) => {
    const world = started(file(1, web(address(1))), engine)
    isolateSouth(world)
    return [changed(world, file(2, web(address(2)), mail(address(1)))), ...world.violations]
  }
  expect(run()).toEqual([expect.stringContaining("first apply a version in which neither service has")])
  const find = "...transferRefusals(from, to, kinds),"
  const broken = await without({ file: "protocol/configuration/change/change.ts", find, replace: "" })
  expect(run(broken).join()).toContain("10.9.0.1 is held by mail")
})

describe("[LC27] an address that was removed while its site is cut off", () => {
  function removed(engine?: Worlds): World {
    const world = started(file(1, web(address(1))), engine)
    isolateSouth(world)
    expect(changed(world, file(2))).toContain("is active")
    return world
  }

  test("is held back through later versions and restarts, until the site returns", () => {
    const world = removed()
    const other = { ...mail(address(7)), name: "other" }
    expect(changed(world, file(3, other))).toContain("is active")
    for (const time of [100, 5_000]) {
      for (const id of north) world.kill(id)
      world.start(...north)
      world.run(time)
    }
    const next = file(4, other, mail(address(1)))
    expect(changed(world, next)).toContain("n4 may still hold resource address of web")
    world.heal()
    world.run(10_000)
    expect(changed(world, next)).toContain("is active")
    expect(world.runUntil(() => world.active("mail").length === 1, 90_000)).toBe(true)
    expect(world.violations).toEqual([])
  })

  test("is free once this site has taken the ticket over", () => {
    const world = removed()
    world.run(70_000)
    expect(changed(world, file(3, mail(address(1))))).toContain("is active")
    expect(world.active("mail")).toHaveLength(1)
    expect(world.violations).toEqual([])
  })

  test("has two owners without the rule", async () => {
    const find = "refusalOfTransfer({ node, now }, next, destroyed) ??"
    const world = removed(
      await without({ file: "node-agent/core/configuration/preconditions.ts", find, replace: "" }),
    )
    changed(world, file(3, mail(address(1))))
    expect(world.violations.join()).toContain("10.9.0.1 is held by mail")
  })
})

test("[LC27] a node that missed the versions with the address does not give it away", () => {
  const world = started(file(1))
  world.kill(3)
  world.run(5_000)
  expect(changed(world, file(2, web(address(1))))).toContain("is active")
  isolateSouth(world)
  expect(changed(world, file(3))).toContain("is active")
  world.start(3)
  world.run(5_000)
  expect(changed(world, file(4, mail(address(1))), 3)).toContain("versions that n3 has missed")
  expect(world.violations).toEqual([])
})

test.each([mail, web])("[LC27] a disk whose stop fails at another site is held back: %#", (taker) => {
  const world = started(file(1, web(disk)))
  world.services.stopFailing.add("4:web")
  expect(changed(world, file(2))).toContain("is active")
  const next = file(3, taker(disk))
  expect(changed(world, next)).toContain("n4 has not yet stopped resource disk of web")
  world.kill(4)
  world.run(5_000)
  expect(changed(world, next)).toContain("n4 is offline")
  world.start(4)
  world.run(5_000)
  expect(changed(world, next)).toContain("n4 has not yet stopped")
  world.services.stopFailing.clear()
  world.run(2_000)
  expect(changed(world, next)).toContain("is active")
  expect(world.violations).toEqual([])
})

test("[LC27] the disk of a removed clone waits for a node that is away, or for its confirmation", () => {
  const one = (version: number, ...service: readonly Plain[]) => ({ ...calmCluster(3, version), service })
  const world = started(one(1, { name: "everywhere", clone: true, resource: [disk] }))
  world.powerOff(3)
  expect(changed(world, one(2))).toContain("is active")
  const next = one(3, { name: "mail", resource: [disk] })
  expect(changed(world, next)).toContain("quorumbeat fence confirm n3")
  world.command(1, { kind: "fence-confirm", node: nodeId(3) })
  expect(changed(world, next)).toContain("is active")
})
