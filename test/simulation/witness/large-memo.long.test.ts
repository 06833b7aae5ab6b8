/** Clusters with as many databases and tickets as may be. They use the real envelopes, because their compression matters. */
import { expect, test, vi } from "vitest"
import { sealedMemoCharactersMax } from "../../../node-agent/core/quorum/envelopes.ts"
import { piecesMax } from "../../../node-agent/core/replicated/messages.ts"
import { envelopeKeys } from "../../../node-agent/realtime/envelope-keys.ts"
import { bounds } from "../../../protocol/configuration/bounds.ts"
import { memoBytesMax } from "../../../protocol/witness/lease.ts"
import { service } from "../../support/config-builder.ts"
import { configOf, selfLease } from "../../support/layouts.ts"
import { ageing, day } from "../age/ages.ts"
import { today } from "../age/counters.ts"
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

test("[VL4] [M5] the memo and the reports have room for the views of the votes for all tickets", () => {
  const longName = (prefix: string, index: number) => `${prefix}${index}-`.padEnd(30, "x")
  const tickets = Array.from({ length: bounds.tickets }, (_, index) => longName("ticket", index))
  const services = Array.from({ length: bounds.services }, (_, index) =>
    service(longName("db", index), { ...selfLease, ticket: tickets[index % tickets.length] }),
  )
  const ticket = tickets.map((name) => ({ name, sites: ["north", "south"] }))
  const config = replicated(
    configOf("2x2", { timings: { ...timings, mandate_ttl_ms: 16_000 }, ticket, service: services }),
  )
  const starts: Readonly<Record<string, number>> = { "ring sequence": 2 ** 36, "quorum epoch": 2 ** 30 }
  const ages = { date: today, uptime: () => 1_000, installed: () => today - day }
  const world = new World(config, {
    seed: 1,
    ageing: ageing({ ...ages, startOf: ({ name }) => starts[name] }),
  })
  const seal = vi.spyOn(keys[0], "seal")
  world.uplink.envelopeKeys = () => keys
  // The check of the data reads the memos of tickets, which it cannot do in real envelopes.
  vi.spyOn(world.books, "check").mockReturnValue()
  let pieces = 0
  const allRunOn = (...ids: readonly number[]) => {
    for (const { payload } of world.core(2).ring?.log ?? [])
      pieces = Math.max(pieces, Number(/^report \d+ (\d+) /.exec(payload)?.[1] ?? 0))
    return config.services.every(({ name }) => ids.includes(world.active(name)[0] ?? 0))
  }
  world.start()
  expect(world.runUntil(() => allRunOn(1, 2), 60_000)).toBe(true)
  const isInSync = () => world.core(2).ordered.inSync?.every(({ nodes }) => nodes.length >= 2) === true
  expect(world.runUntil(isInSync, 60_000)).toBe(true)
  world.run(1_000)
  world.powerOff(1)
  expect(world.runUntil(() => allRunOn(2), 40_000)).toBe(true)
  const [memo = ""] = seal.mock.calls
    .map(([, text]) => Buffer.from(text).toString())
    .sort((a, b) => b.length - a.length)
  expect(memo.match(/"view":/g)).toHaveLength(bounds.tickets)
  expect(memo.length).toBeLessThanOrEqual(sealedMemoCharactersMax)
  // With numbers this long, a report has more pieces than agents up to 0.4.0 accept.
  expect(pieces).toBeGreaterThan(piecesMax)
  expect(world.violations).toEqual([])
})
