/** What commands say about the profile `fast`. */
import { describe, expect, test } from "vitest"
import { changeRiskLines, profileLines } from "../../../node-agent/cli/config/check/profile-lines.ts"
import { roundTripTo } from "../../../node-agent/host/joining/reach.ts"
import { linkThresholdsOf } from "../../../protocol/configuration/profiles.ts"
import { witnessTable } from "../../simulation/faults/topology.ts"
import { accepted, errorsOf, oneSite, parse } from "../../support/config-builder.ts"
import { configOf } from "../../support/layouts.ts"

const fast = (nodes: number, more = {}) => parse({ ...oneSite(nodes), profile: "fast", ...more })

describe("config check", () => {
  test("[T20] refuses a sixth node at a site", () => {
    expect(errorsOf(fast(5))).toEqual([])
    expect(errorsOf(fast(6)).map(({ message }) => message)).toEqual([
      "found 6 nodes at a site, expected at most 5 with the profile fast; use the profile energy [T20]",
    ])
  })

  test("[T20] rates links by the size of the site, unless the file is stricter", () => {
    const limit = (nodes: number, more = {}) => linkThresholdsOf(accepted(fast(nodes, more))).rtt
    expect([limit(3), limit(5), limit(3, { links: { rtt_ms: 1 } })]).toEqual([4, 2.4, 1])
    expect(limit(3, { profile: "energy" })).toBe(50)
  })

  test("[LC8] older agents can read neither the profile nor its short retransmissions", () => {
    expect(accepted(fast(3)).newestKey).toEqual({ name: 'profile = "fast"', since: 4 })
    const short = { profile: "energy", timings: { retransmit_ms: 9, misses: 5 } }
    expect(accepted(fast(3, short)).newestKey).toEqual({ name: "retransmit_ms = 9", since: 4 })
  })

  test("says what it requires and costs, and that a pair waits for its witness", () => {
    expect(profileLines(accepted(fast(3))).join("\n")).toMatch(
      /SCHED_FIFO .* 250 Hz .* below 4 ms\n.* 100 heartbeats .* more than 8 ms, .* from 15 ms [^\n]*$/,
    )
    expect(profileLines(accepted(fast(2, { witness: witnessTable() }))).at(-1)).toContain(
      "waits for the witness",
    )
    expect(profileLines(accepted(parse(oneSite(3))))).toEqual([])
  })
})

describe("init and join", () => {
  test("measure a round trip without an agent at the other end", async () => {
    const place = { host: "127.0.0.1", port: 44_001 }
    expect(await roundTripTo(place, place)).toBeGreaterThan(0)
  })
})

test("the preview of a change to, under or from fast warns that other services may restart", () => {
  const ledger = { ...configOf("1x3"), profile: "industrial" } as const
  const short = { ...ledger, profile: "fast" } as const
  const warning = [{ warning: expect.stringContaining("may then be interrupted or restart") }]
  expect(changeRiskLines(short, short)).toEqual(warning)
  expect(changeRiskLines(short, ledger)).toEqual(warning)
  expect(changeRiskLines(ledger, short)).toEqual(warning)
  expect(changeRiskLines(ledger, ledger)).toEqual([])
  expect(changeRiskLines({ ...short, services: [] }, short)).toEqual([])
})
