/** A pair with as many databases as may be. It uses the real envelopes, because their compression matters. */
import { expect, test, vi } from "vitest"
import { envelopeKeys } from "../../../node-agent/host/envelope-keys.ts"
import { bounds } from "../../../protocol/configuration/bounds.ts"
import { memoBytesMax } from "../../../protocol/witness/lease.ts"
import { service } from "../../support/config-builder.ts"
import { configOf, selfLease } from "../../support/layouts.ts"
import { replicated } from "../replicas/chaos.ts"
import { World } from "../world/world.ts"

const keys = envelopeKeys([{ id: 1, bytes: Buffer.alloc(32) }])
const timings = { heartbeat_ms: 1_000, lease_ms: 1_200 }

test("[VL4] all databases of a full pair fail over, and start again from the memo", () => {
  const names = Array.from({ length: bounds.services }, (_, index) => `db${index}-`.padEnd(30, "x"))
  const config = replicated(
    configOf("1x2", { timings, service: names.map((name) => service(name, selfLease)) }),
  )
  const world = new World(config, { seed: 1 })
  const areAllOn = (id: number) => config.services.every(({ name }) => world.active(name)[0] === id)
  const inSync = () => world.core(2).ordered.inSync?.filter(({ nodes }) => nodes.length === 2).length
  const seal = vi.spyOn(keys[0], "seal")
  world.uplink.envelopeKeys = () => keys
  world.start()
  world.run(1_000)
  expect(world.runUntil(() => inSync() === names.length, 60_000)).toBe(true)
  world.run(1_000)
  world.powerOff(1)
  expect(world.runUntil(() => areAllOn(2), 40_000)).toBe(true)
  expect(Math.max(...seal.mock.calls.map(([, text]) => text.length))).toBeGreaterThan(memoBytesMax)
  world.powerOff(2)
  world.run(1_000)
  world.start(2)
  expect(world.runUntil(() => areAllOn(2), 90_000)).toBe(true)
  expect(world.violations).toEqual([])
})
