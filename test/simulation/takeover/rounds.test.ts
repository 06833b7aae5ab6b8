/** Failovers and switchovers in virtual time: they wait for no heartbeat and no disk, also with 32 services. */
import { expect, test } from "vitest"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { takeoverBounds } from "../../../protocol/proof-sheet/failover.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { service } from "../../support/config-builder.ts"
import { configOf } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

const hop = 1
const stopTime = 5

function addresses(count: number, keys = {}, name = "web"): ClusterConfig {
  const services = Array.from({ length: count }, (_, index) =>
    service(`${name}${index}`, {
      resource: [{ kind: "ip", name: "ip", address: `10.0.0.${100 + index}/24` }],
      ...keys,
    }),
  )
  return configOf("1x3", { service: services })
}

/** A write takes so long that a wait for one would show. */
function formed(config: ClusterConfig, ...older: readonly number[]): World {
  const world = new World(config, {
    seed: 1,
    lanDelay: hop,
    netJitter: 0,
    serviceDelay: stopTime,
    diskDelay: 150,
  })
  for (const id of older) world.host(id).versions = { min: 2, max: 3 }
  world.start()
  world.run(5_000)
  return world
}

/** When the event was logged since `from`, once for each service. */
function timesOf(world: World, event: string, from: number): readonly number[] {
  const times = world.log.filter((line) => line.event === event && line.at >= from).map(({ at }) => at)
  expect(times).toHaveLength(world.config.services.length)
  expect(world.violations).toEqual([])
  return times
}

/** Hops of the token from the first stop to the last start, without the time that a stop takes. */
function hopsOf(world: World, cause: () => unknown, within = 500): number {
  const from = world.now
  cause()
  world.run(within)
  const gap =
    Math.max(...timesOf(world, "service-starting", from)) -
    Math.min(...timesOf(world, "service-stopping", from))
  return Math.round((gap - stopTime) / hop)
}

/** A call for the token and its way to the owner, then the release and the assignment. */
const hopsMax = 3 + 2 * 5

test("[R2] a move between any two nodes takes two ordered messages, whenever it is commanded", () => {
  const world = formed(addresses(1))
  for (let round = 0; round < 10; round++) {
    for (const to of [2, 3, 1, 3, 2, 1]) {
      world.run(17)
      const move = { kind: "service-move", service: serviceName("web0"), to: nodeId(to) } as const
      expect(hopsOf(world, () => world.command(1 + (round % 3), move))).toBeLessThanOrEqual(hopsMax)
    }
  }
})

test.each([1, 32])("[R2] [R18] standby, failback and departure of %i services", (count) => {
  const world = formed(addresses(count, { failback_after_s: 1 }))
  // The reports that 32 services are stopping may still be on the token.
  const most = count === 1 ? hopsMax : hopsMax + 3
  const node = nodeId(1)
  expect(hopsOf(world, () => world.command(3, { kind: "node-standby", node }))).toBeLessThanOrEqual(most)
  expect(hopsOf(world, () => world.command(3, { kind: "node-online", node }), 2_000)).toBeLessThanOrEqual(
    most,
  )
  expect(hopsOf(world, () => world.event(node, { kind: "stop-requested" }))).toBeLessThanOrEqual(most)
})

const boundOf = (config: ClusterConfig): number =>
  Math.max(...config.services.map((each) => takeoverBounds(config, each).node ?? 0))

test("[S21] the stated time allows for the starts of many services", () => {
  expect([1, 8, 32].map((count) => boundOf(addresses(count)) - boundOf(addresses(1)))).toEqual([0, 0, 96])
})

test.each(["web", "a-service-with-a-long-name-"])(
  "[R18] [S21] the last of 32 services %s… starts within the stated time",
  (name) => {
    const config = addresses(32, {}, name)
    // Starts take no virtual time, so the bound of a single service applies.
    const bound = boundOf(addresses(1))
    for (const wait of [0, 50, 100, 150]) {
      const world = formed(config)
      world.run(wait)
      const from = world.now
      world.kill(1)
      world.run(2_000)
      const starts = timesOf(world, "service-starting", from)
      expect(Math.max(...starts) - from).toBeLessThanOrEqual(bound)
      const [gather] = world.log.filter(({ event, at }) => event === "gather" && at >= from)
      const assigned = Math.max(...timesOf(world, "service-assigned", from))
      expect((assigned - (gather?.at ?? 0)) / hop).toBeLessThanOrEqual(name === "web" ? 20 : 32)
    }
  },
)

test("[R18] [N3] nothing is packed for a member of version 0.2.0", () => {
  const world = formed(addresses(32), 3)
  const packed: string[] = []
  const watch = () => {
    const { messages = [] } = world.core(2).ring?.outstanding?.token ?? {}
    packed.push(
      ...messages.map(({ payload }) => payload).filter((text) => /^(pack|report 0 \d+ ~)/.test(text)),
    )
    return false
  }
  const from = world.now
  world.kill(1)
  world.runUntil(watch, 2_000)
  timesOf(world, "service-starting", from)
  expect(packed).toEqual([])
})
