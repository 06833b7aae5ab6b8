// The pace of announcements and the search for duplicates, in virtual time. The network is a mock.
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest"
import { Announcer } from "../../../node-agent/resources/ip/announcer.ts"
import type { Neighbours } from "../../../node-agent/resources/ip/neighbours.ts"
import { limitRate } from "../../../node-agent/resources/ip/pacing.ts"

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

let interfaces = 0

function network(rate?: number) {
  const on = { index: 1_000 + interfaces++ }
  const state = { sent: [] as string[], claims: [] as string[], answering: [] as string[], hasLease: true }
  limitRate(on, on.index, rate)
  onTestFinished(() => limitRate(on))
  function start(address: string): Announcer {
    const neighbours = {
      on,
      refresh: () => false,
      announcements: () => ["request", "reply"].map((kind) => () => state.sent.push(`${kind} ${address}`)),
      probe: () => state.claims.push(...state.answering),
      claimants: () => state.claims.splice(0),
      isOfThisMachine: (hardware: string) => hardware === "own",
    } as unknown as Neighbours
    const announcer = new Announcer({
      address,
      neighbours,
      hasLease: () => state.hasLease,
      log: () => undefined,
    })
    announcer.announceRepeatedly()
    return announcer
  }
  return { state, start }
}

it("[G7] each address is announced once before any is repeated", () => {
  const { state, start } = network(10)
  const addresses = Array.from({ length: 20 }, (_, index) => `10.0.0.${index}`)
  addresses.forEach(start)
  vi.advanceTimersByTime(2_000)
  expect(state.sent).toEqual(addresses.map((address) => `request ${address}`))
})

it.each(["lease", "service"])("[G7] a waiting announcement is dropped when the %s ends", (ending) => {
  const { state, start } = network(10)
  const announcer = start("10.0.0.1")
  if (ending === "lease") state.hasLease = false
  else announcer.end()
  vi.advanceTimersByTime(60_000)
  expect(state.sent).toEqual(["request 10.0.0.1"])
})

it("[G7] only another machine that keeps answering is a duplicate, even if it announces nothing", () => {
  const { state, start } = network()
  const announcer = start("10.0.0.1")
  const findings = (seconds: number) =>
    Array.from({ length: seconds }, () => {
      vi.advanceTimersByTime(1_000)
      announcer.check()
      return announcer.duplicate
    })
  state.claims.push("late")
  state.answering = ["own"]
  expect(findings(40).filter(Boolean)).toEqual([])
  state.answering = ["own", "other"]
  expect(findings(35).at(-1)).toBe("other")
  state.answering = []
  expect(findings(5).at(-1)).toBeUndefined()
})
