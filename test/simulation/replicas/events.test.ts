/** The events that tell operators whether a primary has replicas in sync. */
import { expect, test } from "vitest"
import { configOf } from "../../support/layouts.ts"
import { replicated } from "./chaos.ts"
import { inSyncWorld } from "./schedules.ts"
import { ledger } from "./setup.ts"

test("a primary that begins with in-sync replicas says so, because its predecessor's event may be lost", () => {
  const world = inSyncWorld(replicated(configOf("1x3")))
  const before = world.log.length
  world.powerOff(1)
  expect(world.runUntil(() => world.active(ledger).some((id) => id !== 1), 10_000)).toBe(true)
  const reported = world.log.slice(before).filter(({ event }) => /^service-(alone|in-sync)$/.test(event))
  expect(reported.map(({ event }) => event)).toEqual(["service-in-sync"])
})
