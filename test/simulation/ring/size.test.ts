/**
 * The largest sites: thirty nodes in one ring, three sites of ten. They form, survive kills, and no frame exceeds its
 * bound (an oversized ordered message, list or datagram would crash the node). Forming takes fewer than thirty rotations.
 */
import { expect, test } from "vitest"
import { accepted, oneSite, type Plain, parse, service, sitesOf } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import { isLongRun } from "../../support/long-run.ts"
import { World } from "../world/world.ts"

const names = Array.from({ length: 32 }, (_, index) => `service-of-some-length-${index}`)
const many = names.map((name) => service(name, selfLease))
const [first = ""] = names

function world(plain: Plain): World {
  return new World(accepted(parse({ ...plain, service: many })), { seed: 3 })
}

/** All who run are in one view of their site, and each service is active once. */
function isWhole(at: World): boolean {
  const cores = [...at.hosts.values()].flatMap((host) => (host.node === undefined ? [] : [host.node]))
  const together = cores.every(({ membership, view, self }) => {
    const here = cores.filter((each) => each.self.site === self.site).map((each) => each.self.id)
    return membership.kind === "operational" && view?.members.join() === here.join()
  })
  return together && names.every((name) => at.active(name).length === 1)
}

/** Polls every 20 ms, because checking this many nodes and services takes longer than most of their steps. */
function becomesWhole(at: World, limit: number): boolean {
  for (const end = at.now + limit; at.now < end && !isWhole(at);) at.run(20)
  return isWhole(at)
}

/** Formed, and no node leaves the ring again. */
function formed(plain: Plain): World {
  const site = world(plain)
  site.start()
  expect(becomesWhole(site, 3_000)).toBe(true)
  const settled = site.log.length
  site.run(10 * site.config.timings.heartbeat)
  expect(site.log.slice(settled).filter(({ event }) => event === "gather")).toEqual([])
  return site
}

test("[C5] [R10] [F4] thirty nodes at one site with 32 services: nodes die and return", () => {
  const site = formed(oneSite(30))
  const victims = [15, 30, 1]
  for (const victim of victims) {
    site.kill(victim)
    expect(becomesWhole(site, 1_500), `after n${victim}`).toBe(true)
  }
  site.start(...(isLongRun ? victims : [1]))
  expect(becomesWhole(site, 20_000)).toBe(true)
  expect(site.violations).toEqual([])
  expect(site.log.filter(({ level }) => level === "error")).toEqual([])
})

test("[T17] with 10 ms for a pass, thirty nodes keep the short leases of `energy`", () => {
  const site = formed({ ...oneSite(30), profile: "energy", timings: { pass_ms: 10, lease_ms: 190 } })
  site.kill(1)
  expect(becomesWhole(site, 1_500)).toBe(true)
  expect(site.violations).toEqual([])
  expect(site.log.filter(({ level }) => level === "error")).toEqual([])
})

test("[C5] [M8] three sites of ten nodes; an owner dies, then its site is lost", () => {
  const three = world(sitesOf({ north: 10, south: 10, west: 10 }))
  three.start()
  expect(becomesWhole(three, 20_000)).toBe(true)
  const [owner = 0] = three.active(first)
  three.kill(owner)
  expect(becomesWhole(three, 2_000)).toBe(true)
  const [holder = 0] = three.active(first)
  expect(three.host(holder).site).toBe(three.host(owner).site)
  const lost = [...three.hosts.values()].filter(({ site }) => site === three.host(holder).site)
  three.powerOff(...lost.map(({ id }) => id))
  expect(becomesWhole(three, 60_000)).toBe(true)
  expect(three.violations).toEqual([])
  expect(three.log.filter(({ level }) => level === "error")).toEqual([])
})
