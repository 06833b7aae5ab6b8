import { expect, test } from "vitest"
import { requestsOfStart } from "../../../node-agent/core/ticket/ticket-lease.ts"
import { configOf } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

test("[M2] the holder of a ticket keeps its service when the numbers of its requests for votes wrap", () => {
  const world = new World(configOf("2x1", { timings: { mandate_ttl_ms: 4_000 } }), { seed: 1 })
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 30_000)).toBe(true)
  const [owner = 0] = world.active("ledger")
  Object.assign(world.core(owner), { nextRequest: requestsOfStart - 5 })
  expect(world.runUntil(() => world.active("ledger")[0] !== owner, 20_000)).toBe(false)
  expect(world.core(owner).nextRequest).toBeLessThan(1_000)
  expect(world.violations).toEqual([])
})
