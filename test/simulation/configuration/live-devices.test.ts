/** [LC10] Fence devices, the profile and the path to the witness change while agents run. */
import { expect, test } from "vitest"
import { type Plain, service, witness } from "../../support/config-builder.ts"
import { apply, changeableWorld, cluster, versions } from "../../support/configurations.ts"

test("a fence device that is added while a service runs turns its lost owner off", () => {
  const plain = (version: number, more: Plain = {}) =>
    cluster(3, version, { witness, service: [service("ledger")], ...more })
  const world = changeableWorld(plain(1), 5)
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 20_000)).toBe(true)
  const [owner = 0] = world.active("ledger")
  const epoch = world.epochOf(owner, "ledger")
  const device = { name: "rack", agent: "fence_any", nodes: ["n1", "n2", "n3"] }
  expect(apply(world, 1, plain(2, { fence: [device] }))).toContain("version 2 is active")
  world.run(2_000)
  expect(world.epochOf(owner, "ledger")).toBe(epoch)
  world.kill(owner)
  const isElsewhere = () => world.active("ledger").some((id) => id !== owner)
  expect(world.runUntil(isElsewhere, 60_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("[LC17] the largest error of clocks changes under a running service", () => {
  const rho = (version: number, ppm: number): Plain =>
    cluster(3, version, { witness, timings: { rho_ppm: ppm } })
  const world = changeableWorld(rho(1, 1_000), 5)
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 20_000)).toBe(true)
  const [owner = 0] = world.active("ledger")
  const epoch = world.epochOf(owner, "ledger")
  for (const [version, ppm] of [
    [2, 20_000],
    [3, 1_000],
  ] as const) {
    expect(apply(world, 1, rho(version, ppm))).toContain(`version ${version} is active`)
    world.run(15_000)
    expect(world.arbiter.rules.rho).toBe(ppm / 1e6)
  }
  expect(world.epochOf(owner, "ledger")).toBe(epoch)
  world.kill(owner)
  expect(world.runUntil(() => world.active("ledger").some((id) => id !== owner), 20_000)).toBe(true)
  expect(world.violations).toEqual([])
})

test("the profile and its timings change under a running service", () => {
  const world = changeableWorld(cluster(3, 1), 5)
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 20_000)).toBe(true)
  const [owner = 0] = world.active("ledger")
  const epoch = world.epochOf(owner, "ledger")
  expect(apply(world, 1, cluster(3, 2, { witness, profile: "relaxed" }))).toContain("version 2 is active")
  world.run(30_000)
  expect(versions(world)).toEqual(["1:2", "2:2", "3:2"])
  expect(apply(world, 1, cluster(3, 3, { witness, profile: "energy" }))).toContain("version 3 is active")
  world.run(30_000)
  expect(world.epochOf(owner, "ledger")).toBe(epoch)
  expect(world.violations).toEqual([])
})
