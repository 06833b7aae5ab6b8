// When an early probe replaces that of a start. The network is a stand-in, and each reading advances the clock.

import { setTimeout as sleep } from "node:timers/promises"
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest"
import { Duplicates } from "../../../node-agent/resources/ip/duplicates.ts"
import type { Neighbours } from "../../../node-agent/resources/ip/neighbours.ts"

let now = 0
beforeEach(() => {
  const clock = vi.spyOn(process.hrtime, "bigint").mockImplementation(() => {
    now += 1
    return BigInt(now * 1e6)
  })
  onTestFinished(() => clock.mockRestore())
})

const other = "02:00:00:00:00:99"

/** The other machine answers the first `answered` probes, each after `delay` ms. */
function setUp(answered = 0, delay = 0) {
  const probes: number[] = []
  let claims: number[] = []
  const network = {
    on: { index: 2, hardwareAddress: new Uint8Array(6), carrierChanges: 0 },
    probe: () => probes.push(now) <= answered && claims.push(now + delay),
    claimants() {
      const arrived = claims.filter((at) => at <= now)
      claims = claims.filter((at) => at > now)
      return arrived.map(() => other)
    },
  }
  const neighbours = network as unknown as Neighbours
  const duplicates = new Duplicates("192.0.2.1")
  return {
    ...{ probes, network },
    prepare: () => duplicates.probeEarly(neighbours),
    precheck: () => duplicates.discardClaims(neighbours),
    start: () => duplicates.findBeforeStart(neighbours, () => false),
  }
}

describe("[G7] an early probe", () => {
  it("replaces the probe of one start, which waits for the rest of its 10 ms", async () => {
    const { probes, prepare, start } = setUp()
    prepare()
    prepare()
    expect(await start()).toBeUndefined()
    expect(probes).toHaveLength(1)
    expect(now - (probes[0] ?? now)).toBeGreaterThanOrEqual(10)
    await start()
    expect(probes).toHaveLength(2)
  })

  it("ends together with those of other addresses, and not before the last one's 10 ms", async () => {
    const both = [setUp(), setUp()]
    for (const { prepare } of both) prepare()
    const order: string[] = []
    const starts = both.map(async ({ start }) => {
      await start()
      order.push("probed")
      process.nextTick(() => order.push("reported"))
      expect(now - (both[1]?.probes[0] ?? now)).toBeGreaterThanOrEqual(10)
    })
    await Promise.all(starts)
    expect(order.slice(0, 2)).toEqual(["probed", "probed"])
  })

  it("is too old after 250 ms", async () => {
    const { probes, prepare, start } = setUp()
    prepare()
    now += 250
    await start()
    expect(probes).toHaveLength(2)
  })

  it("may have been lost with the carrier", async () => {
    const { probes, network, prepare, start } = setUp()
    prepare()
    network.on = { ...network.on, carrierChanges: 2 }
    await start()
    expect(probes).toHaveLength(2)
  })

  it.each([0, 8])("finds a machine that keeps answering after %i ms", async (delay) => {
    const { prepare, precheck, start } = setUp(Number.POSITIVE_INFINITY, delay)
    prepare()
    precheck()
    expect(await start()).toBe(other)
  })

  it("is repeated until the old owner is silent, and the start then needs no probe", async () => {
    const { probes, prepare, start } = setUp(2)
    prepare()
    while (probes.length < 3) await sleep(1)
    expect(await start()).toBeUndefined()
    expect(probes).toHaveLength(3)
    expect(now - (probes[2] ?? now)).toBeGreaterThanOrEqual(10)
  })

  it("is repeated only five times", async () => {
    const { probes, prepare, start } = setUp(Number.POSITIVE_INFINITY)
    prepare()
    while (probes.length < 6) await sleep(1)
    await sleep(20)
    expect(probes).toHaveLength(6)
    expect(await start()).toBe(other)
  })
})
