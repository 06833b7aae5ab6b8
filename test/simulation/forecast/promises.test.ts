/** What forecasts and previews promise is what the cluster then does. */

import { expect, test } from "vitest"
import { failoverChanges } from "../../../node-agent/cli/config/preview/next-failure.ts"
import { serviceName } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { service } from "../../support/config-builder.ts"
import { configOf, selfLease } from "../../support/layouts.ts"
import { isLongRun } from "../../support/long-run.ts"
import { World } from "../world/world.ts"
import { promiseTrials } from "./promises.ts"

test("promises hold for drawn configurations and states", () => {
  const { compared, wrong } = promiseTrials(1, isLongRun ? 1_000 : 70)
  expect(wrong).toEqual([])
  expect(Object.keys(compared)).toHaveLength(12)
})

test("[S24] no node is fenced for a service that could start nowhere else", () => {
  const services = [
    service("x", { ...selfLease, nodes: ["n1", "n2"], anti_affinity: ["y"] }),
    service("y", { ...selfLease, nodes: ["n2"] }),
    service("z", { ...selfLease, nodes: ["n1"] }),
  ]
  const fence = [{ name: "power", agent: "fence_apc", nodes: ["n1", "n2", "n3"] }]
  const world = new World(configOf("1x3", { service: services, fence, timings: calmRing }))
  world.start()
  world.run(10_000)
  world.services.stopFailing.add("1:x")
  world.obstruct(1, "x", 600_000)
  world.run(80_000)
  expect(world.active("z")).toEqual([1])
  world.command(2, { kind: "service-stop", service: serviceName("y") })
  world.run(30_000)
  expect([world.active("x"), world.violations]).toEqual([[2], []])
})

test("[S31] a site whose required check fails leaves the ticket to the next one", () => {
  const check = [{ name: "uplink", run: ["/usr/bin/check"] }]
  const web = service("web", { ...selfLease, require: ["uplink"] })
  const world = new World(configOf("3x1", { service: [web], check }))
  world.services.checks.troubles.set("2:uplink", "fails")
  world.start()
  world.run(20_000)
  world.powerOff(1)
  world.run(30_000)
  expect(world.active("web")).toEqual([3])
})

test("the preview of a new service knows that the partner is in standby", () => {
  const [before, after] = [configOf("1x2", { service: [] }), configOf("1x2")]
  const { changes } = failoverChanges(before, after, [], {
    site: after.sites[0]?.name ?? "",
    standby: ["n2"],
  })
  expect(changes.at(-1)).toContain(
    "NOT SURVIVED at present: if n1 is lost, it stops, because n2 is in standby",
  )
})
