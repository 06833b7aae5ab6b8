/** After a live change to shorter timings, the status names the time that holds, and the new one follows. */
import { expect, test } from "vitest"
import { shorterTimingsLines } from "../../../node-agent/cli/config/preview/shorter-timings.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { nextFailureOf } from "../../../node-agent/status/verdict/next-failure.ts"
import { calmRing } from "../../support/calm.ts"
import { accepted, type Plain, parse, service, sitesOf, witness } from "../../support/config-builder.ts"
import { apply, changeableWorld, cluster } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import type { World } from "../world/world.ts"

const status = (world: World) => statusOf(world.core(1), world.core(1).steppedAt)
const nothingFound = { not_running: [], threats: [], limits: [], site_loss: [], services: [] }
const details = (world: World) => nextFailureOf(status(world), nothingFound).details.join("\n")

function started(plain: Plain): World {
  const world = changeableWorld(plain, 1)
  world.start()
  world.run(30_000)
  expect(world.active("ledger")).toEqual([1])
  return world
}

/** Returns the time in ms until another node runs the service. */
function failover(world: World): number {
  const began = world.now
  world.kill(1)
  expect(world.runUntil(() => world.active("ledger").some((id) => id !== 1), 60_000)).toBe(true)
  expect(world.violations).toEqual([])
  return world.now - began
}

const withLease = (version: number, lease_ms: number): Plain =>
  cluster(3, version, { timings: { ...calmRing, lease_ms, mandate_ttl_ms: 30_000, voice_ttl_ms: 30_000 } })

const withTtl = (version: number, mandate_ttl_ms: number): Plain => ({
  ...sitesOf({ north: 1, south: 1 }),
  witness,
  service: [service("ledger", selfLease)],
  version,
  timings: { ...calmRing, mandate_ttl_ms, voice_ttl_ms: 10_000 },
})

const changes = [
  { key: "lease_ms", before: withLease(1, 7_000), after: withLease(2, 2_000) },
  { key: "mandate_ttl_ms", before: withTtl(1, 30_000), after: withTtl(2, 10_000) },
]

function changed(before: Plain, after: Plain): World {
  const world = started(before)
  expect(apply(world, 1, after)).toContain("done")
  world.run(12_000)
  return world
}

const promised = (world: World): number => status(world).outlook?.[0]?.takeover_ms ?? Number.NaN

test.each(changes)("[LC5] a failover soon after a shorter $key keeps to the status", ({ before, after }) => {
  const world = changed(before, after)
  const within = promised(world)
  const { takeover_ms, site_takeover_ms } = status(world).services[0]?.safety ?? {}
  expect(details(world)).toMatch(/the new ones take effect automatically in 1\d s/)
  const took = failover(world)
  expect(took).toBeLessThanOrEqual(within)
  expect(took).toBeLessThanOrEqual(takeover_ms ?? site_takeover_ms ?? 0)
  expect(took).toBeGreaterThan(promised(started(after)))
})

test.each(changes)("[LC5] [L12] a shorter $key takes effect when the command says", ({ before, after }) => {
  const [from, to] = [accepted(parse(before)), accepted(parse(after))]
  expect(shorterTimingsLines(from, to)).toEqual([expect.stringContaining("about 30 s after the change")])
  expect(shorterTimingsLines(to, from)).toEqual([])
  const world = changed(before, after)
  world.run(21_000)
  const within = promised(world)
  expect(within).toBe(promised(started(after)))
  expect(details(world)).not.toContain("previous")
  expect(failover(world)).toBeLessThanOrEqual(within)
})
