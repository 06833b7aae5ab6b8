import { describe, expect, it } from "vitest"
import {
  betweenSitesDocument,
  betweenSitesLines,
} from "../../../../node-agent/cli/config/check/between-sites.ts"
import { metroSuggestion, withWanProfile } from "../../../../node-agent/cli/config/wan-profile.ts"
import { warningsOf } from "../../../../node-agent/cli/config/warnings.ts"
import { plainOfText } from "../../../../node-agent/host/files/toml-file.ts"
import { accepted, oneSite, type Plain, parse, sitesOf, witness } from "../../../support/config-builder.ts"

const twoSites = { ...sitesOf({ north: 2, south: 2 }), witness }
const configWith = (more: Plain) => accepted(parse({ ...twoSites, ...more }))
const [standard, metro] = [configWith({}), configWith({ wan_profile: "metro" })]

describe("wan_profile", () => {
  it("[C10] changes the checksum only if it is metro", () => {
    expect(configWith({ wan_profile: "standard" }).checksum).toBe(standard.checksum)
    expect(metro.checksum).not.toBe(standard.checksum)
    expect(metro.timings).toEqual({
      ...standard.timings,
      mandateTtl: 1_900,
      wanSilent: 300,
      wanHeartbeat: 100,
    })
    expect(metro.newestKey?.since).toBe(4)
  })

  it("is overridden by [timings], with a warning", () => {
    const config = configWith({ wan_profile: "metro", timings: { mandate_ttl_ms: 4_000 } })
    expect(config.timings).toMatchObject({ mandateTtl: 4_000, wanSilent: 300 })
    expect(warningsOf(config)).toEqual([expect.stringContaining("with mandate_ttl_ms = 4000")])
    expect(warningsOf(metro)).toEqual([])
  })

  it("[T11] is refused with the profile relaxed", () => {
    expect(parse({ ...twoSites, wan_profile: "metro", profile: "relaxed" })).toMatchObject({
      error: [{ path: ["wan_profile"], message: expect.stringContaining("[T11]") }],
    })
  })
})

describe("config wan-profile", () => {
  const brief = { mandate_ttl_ms: 4_000, wan_silent_ms: 3_000 }
  it.each([
    ["[timings]\nmandate_ttl_ms = 4000 # why\nwan_silent_ms = 3000\nmisses = 3\n", { misses: 3 }],
    ["[timings]\nmandate_ttl_ms = 4000\nwan_silent_ms = 3000\n", {}],
    ["timings = { wan_heartbeat_ms = 500, misses = 3 }\n", { misses: 3 }],
    ["timings.mandate_ttl_ms = 9000\n", {}],
    ["timings.misses = 3\ntimings.mandate_ttl_ms = 9000\n", { misses: 3 }],
    ["", {}],
  ])("switches %j there and back", (timings, kept) => {
    const there = withWanProfile(`version = 1\n${timings}\n[[site]]\nname = "a"\n`, standard, "metro")
    const rest = { version: 1, site: [{ name: "a" }] }
    expect({ timings: {}, ...(plainOfText(there) as Plain) }).toEqual({
      ...rest,
      wan_profile: "metro",
      timings: kept,
    })
    expect(withWanProfile(there, metro, "metro")).toBe(there)
    const back = withWanProfile(there, metro, "standard")
    expect(plainOfText(back)).toEqual({ ...rest, timings: { ...kept, ...brief } })
    expect(withWanProfile(back, standard, "standard")).toBe(back)
  })
})

describe("config check", () => {
  it("names the slowest witness for each file with several sites", () => {
    expect(betweenSitesDocument(metro)).toMatchObject({ wan_profile: "metro", slowest_witness_ms: 1_204 })
    expect(betweenSitesLines(metro, false).join("\n")).toMatch(/slowest witness +1204 ms.*free plan/s)
    expect(betweenSitesLines(standard, false)).toEqual([
      expect.any(String),
      expect.stringMatching(/ \d{4} ms/),
    ])
    const three = accepted(parse(sitesOf({ north: 1, south: 1, west: 1 })))
    expect(betweenSitesDocument(three)).toMatchObject({ slowest_witness_ms: null })
    expect(betweenSitesLines(accepted(parse(oneSite(3))), true)).toEqual([])
  })
})

it("metro is suggested only if the links, the ring and the voters allow it", () => {
  const quick = { wan: 10, witness: 150 }
  expect(metroSuggestion(standard, quick)).toContain("quorumbeat config wan-profile metro")
  expect(metroSuggestion(standard, { ...quick, wan: 30 })).toBeUndefined()
  expect(metroSuggestion(standard, { ...quick, witness: 700 })).toBeUndefined()
  const withoutWitness = accepted(parse(sitesOf({ north: 1, south: 1 })))
  for (const config of [metro, configWith({ profile: "relaxed" }), withoutWitness])
    expect(metroSuggestion(config, quick)).toBeUndefined()
})
