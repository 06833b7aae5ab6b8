/** A silence for one site hides that site's own trouble from everybody, but not a failover to another site. */
import { expect, test } from "vitest"
import { siteId, wallTime } from "../../../protocol/units.ts"
import { calmVotes } from "../../support/calm.ts"
import { configOf } from "../../support/layouts.ts"
import { WitnessedWorld } from "../../support/witnessed-world.ts"

/** The service runs on node 1 at north. */
function withSilenced(site: string | undefined): WitnessedWorld {
  const config = configOf("2x1", { profile: "relaxed", timings: calmVotes })
  const cluster = new WitnessedWorld(config, { healthEvery: 2_000 })
  const silence = { id: "s1", kind: "maintenance", author: "ann", reason: "new switches" } as const
  const times = { startsAt: wallTime(0), endsAt: wallTime(Number.MAX_SAFE_INTEGER) }
  if (site !== undefined)
    cluster.witness.silences = [
      { ...silence, ...times, match: [{ label: "site", operator: "=", value: site }] },
    ]
  cluster.world.start()
  cluster.run(45)
  expect(cluster.world.active("ledger")).toEqual([1])
  return cluster
}

/** As `kind site`. */
function pages({ receiver }: WitnessedWorld): readonly string[] {
  return receiver.received
    .flatMap(({ action, incidents }) => (action === "trigger" ? incidents : []))
    .map(({ kind, site }) => `${kind} ${site}`)
}

function breakService({ world }: WitnessedWorld): void {
  world.services.failing.add("1:ledger")
  world.die(1, "ledger")
}

function moveTicket(cluster: WitnessedWorld): void {
  const { world } = cluster
  for (const { ticket } of world.config.services)
    world.command(1, { kind: "ticket-move", ticket, to: siteId("south") })
  cluster.run(90)
  expect(world.active("ledger")).toEqual([2])
}

test.each([
  ["north", "mandate-moved south"],
  ["south", "mandate-moved north"],
])("[A6] with a silence for %s, a failover after a short loss of north pages once", (site, page) => {
  const cluster = withSilenced(site)
  const { world } = cluster
  world.powerOff(1)
  for (let second = 0; second < 60 && world.active("ledger").length === 0; second += 1) cluster.run(1)
  world.start(1)
  cluster.run(90)
  expect(world.active("ledger")).toEqual([2])
  expect(pages(cluster).filter((each) => !each.startsWith("site-restarted"))).toEqual([page])
})

test("[A6] a failed service that a silenced site hands over is paged at its new site", () => {
  const cluster = withSilenced("north")
  breakService(cluster)
  cluster.run(5)
  moveTicket(cluster)
  expect(pages(cluster)).toEqual(["takeover south"])
})

test("[A6] a switchover away from a silenced site pages nobody", () => {
  const cluster = withSilenced("north")
  moveTicket(cluster)
  expect(pages(cluster)).toEqual([])
})

test.each([
  ["north", []],
  [undefined, ["service-down north"]],
])("[A23] with a silence for %s, a service that is down at north is not paged at south", (site, expected) => {
  const cluster = withSilenced(site)
  breakService(cluster)
  cluster.run(200)
  expect(pages(cluster)).toEqual(expected)
})

test("[A23] a start that hangs at a silenced site is not paged at the other site", () => {
  const cluster = withSilenced("south")
  const { world } = cluster
  const carryOut = world.services.carryOut.bind(world.services)
  world.services.carryOut = (host, effect) => {
    if (effect.kind !== "start-service") carryOut(host, effect)
  }
  for (const { ticket } of world.config.services)
    world.command(1, { kind: "ticket-move", ticket, to: siteId("south") })
  cluster.run(120)
  expect(cluster.live.map(({ kind, labels }) => `${kind} ${labels.site}`)).toEqual(["service-down south"])
  expect(pages(cluster)).toEqual([])
})
