/** SPEC T: the inequalities between timings, each broken once, and the profiles that satisfy them. */

import { readFileSync } from "node:fs"
import { describe, expect, test } from "vitest"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import {
  brokenTimingRules,
  type TimingRule,
  timingProofs,
  timingRules,
  timingsFrom,
} from "../../../../protocol/configuration/checks/timings.ts"
import type { ProfileName, Timings } from "../../../../protocol/configuration/cluster.ts"
import { fileOf, timingKeys } from "../../../../protocol/configuration/keys.ts"
import { profiles } from "../../../../protocol/configuration/profiles.ts"
import { readTable } from "../../../../protocol/configuration/schema.ts"
import { accepted, errorsOf, oneSite, parse } from "../../../support/config-builder.ts"

const profileNames = ["industrial", "energy", "relaxed"] as const satisfies readonly ProfileName[]

/** Timings that break a rule under a profile, and the numbers on the proof sheet. */
interface Breach {
  readonly rule: string
  readonly profile: ProfileName
  readonly timings: Readonly<Record<string, number>>
  readonly blamed: string
  readonly numbers: string
}

const breaches: readonly Breach[] = [
  {
    rule: "T1",
    profile: "industrial",
    timings: { lease_ms: 300 },
    blamed: "lease_ms",
    numbers: "300 >= 200 + 20 + 150 + 30 = 400",
  },
  {
    rule: "T1",
    profile: "energy",
    timings: { misses: 4 },
    blamed: "misses",
    numbers: "180 >= 50 + 10 + 120 + 30 = 210",
  },
  {
    rule: "T2",
    profile: "relaxed",
    timings: { retransmit_ms: 90, gather_wait_ms: 400 },
    blamed: "retransmit_ms",
    numbers: "180 >= 50 + 150 = 200",
  },
  {
    rule: "T3",
    profile: "industrial",
    timings: { heartbeat_ms: 18 },
    blamed: "heartbeat_ms",
    numbers: "18 >= 20",
  },
  {
    rule: "T4",
    profile: "energy",
    timings: { gather_wait_ms: 59 },
    blamed: "gather_wait_ms",
    numbers: "59 >= 30 + 30 = 60",
  },
  {
    rule: "T5",
    profile: "industrial",
    timings: { gather_wait_ms: 401 },
    blamed: "gather_wait_ms",
    numbers: "400 >= 401",
  },
  {
    rule: "T6",
    profile: "industrial",
    timings: { renewal_ms: 3334, mandate_ttl_ms: 60_000 },
    blamed: "renewal_ms",
    numbers: "10000 >= 10002",
  },
  {
    rule: "T8",
    profile: "industrial",
    timings: { summary_interval_ms: 3334, mandate_ttl_ms: 60_000, claim_stagger_ms: 4000 },
    blamed: "summary_interval_ms",
    numbers: "10000 >= 10002",
  },
  {
    rule: "T10",
    profile: "relaxed",
    timings: { lease_ms: 9000, mandate_ttl_ms: 60_000 },
    blamed: "lease_ms",
    numbers: "10000 >= 9018.018 + 500 + 2000 = 11518.018",
  },
  {
    rule: "T11",
    profile: "relaxed",
    timings: { lease_ms: 7000 },
    blamed: "lease_ms",
    numbers: "10000 >= 1000 + 750 + 500 + 7014.014 + 1250 = 10514.014",
  },
  {
    rule: "T12",
    profile: "industrial",
    timings: { wan_silent_ms: 2999 },
    blamed: "wan_silent_ms",
    numbers: "2999 >= 3000",
  },
  {
    rule: "T13",
    profile: "industrial",
    timings: { wan_silent_ms: 10_001 },
    blamed: "wan_silent_ms",
    numbers: "10000 >= 10001",
  },
  {
    rule: "T14",
    profile: "industrial",
    timings: { claim_stagger_ms: 900, summary_interval_ms: 800 },
    blamed: "claim_stagger_ms",
    numbers: "900 >= 1000",
  },
  {
    rule: "T15",
    profile: "industrial",
    timings: { claim_stagger_ms: 1999 },
    blamed: "claim_stagger_ms",
    numbers: "1999 >= 2000",
  },
]

describe("profiles", () => {
  test.each([...profileNames, "fast"] as const)("[T1-T15] %s satisfies every inequality", (name) => {
    expect(brokenTimingRules(profiles[name])).toEqual([])
  })

  test.each(profileNames)("[T1] %s leaves no slack in its lease", (name) => {
    const { heartbeat, pass, misses, retransmit, lateness, lease } = profiles[name]
    expect(heartbeat + 2 * pass + misses * retransmit + lateness).toBe(lease)
  })

  test.each([
    ["industrial", 500],
    ["energy", 250],
    ["relaxed", 2500],
  ] as const)("%s has a new view of the survivors in under %i ms, and effective as soon", (name, bound) => {
    const { heartbeat, misses, retransmit, gatherWait, lease, rho } = profiles[name]
    expect(heartbeat + misses * retransmit + gatherWait).toBeLessThan(bound)
    expect((lease * (1 + rho)) / (1 - rho)).toBeLessThan(bound)
  })

  test("the figures of the design", () => {
    const figures = (t: Timings) => [
      t.heartbeat,
      t.retransmit,
      t.misses,
      t.lease,
      t.pass,
      t.lateness,
      t.gatherWait,
    ]
    expect(figures(profiles.industrial)).toEqual([200, 50, 3, 400, 10, 30, 100])
    expect(figures(profiles.energy)).toEqual([50, 30, 3, 180, 5, 30, 60])
    expect(figures(profiles.relaxed)).toEqual([1000, 250, 3, 2000, 50, 150, 500])
    for (const name of profileNames) {
      const { rho, voiceTtl, mandateTtl, renewal, wanHeartbeat, wanSilent, claimStagger, summaryInterval } =
        profiles[name]
      const wide = [
        rho,
        voiceTtl,
        mandateTtl,
        renewal,
        wanHeartbeat,
        wanSilent,
        claimStagger,
        summaryInterval,
      ]
      expect(wide).toEqual([0.001, 10_000, 10_000, 2000, 1000, 5000, 2000, 2000])
    }
  })

  test.each(profileNames)("a configuration with the profile %s gets its timings", (profile) => {
    expect(accepted(parse({ ...oneSite(), profile })).timings).toEqual(profiles[profile])
  })

  test("industrial is the default", () => {
    expect(accepted(parse(oneSite()))).toMatchObject({ profile: "industrial", timings: profiles.industrial })
  })
})

describe("inequalities", () => {
  test.each(breaches)(
    "[$rule] refused under $profile with $timings",
    ({ rule, profile, timings, blamed, numbers }) => {
      const draft = readTable(fileOf(kinds), { timings }, { path: [], errors: [] })
      const proofs = timingProofs(timingsFrom(profiles[profile], draft?.timings))
      expect(proofs.find((proof) => proof.rule.id === rule)?.figures).toBe(numbers)
      const errors = errorsOf(parse({ ...oneSite(), profile, timings }))
      expect(errors).toContainEqual({
        path: ["timings", blamed],
        message: expect.stringContaining(`[${rule}]`),
      })
    },
  )

  test("every rule is broken above, and its keys are those in its text", () => {
    expect(new Set(breaches.map((breach) => breach.rule))).toEqual(
      new Set(timingRules.map((rule) => rule.id)),
    )
    for (const rule of timingRules) {
      const inText = Object.values(timingKeys)
        .map(({ name }) => name)
        .filter((key) => rule.text.match(/[a-z_]+/g)?.includes(key.replace("rho_ppm", "rho")))
      expect([...rule.keys].sort()).toEqual([...inText].sort())
    }
  })

  test("SPEC.md has the same inequalities, with L' for the stretched lease", () => {
    const spec = readFileSync(new URL("../../../../protocol/SPEC.md", import.meta.url), "utf8")
    const inSpec = [...spec.matchAll(/^- \*\*(T\d+)\*\*\s+`([^`]+ >= [^`]+)`$/gm)]
    const text = (rule: TimingRule) => rule.text.replace("lease_ms * (1 + rho) / (1 - rho)", "L'")
    expect(inSpec.map(([, id, inequality]) => [id, inequality])).toEqual(
      timingRules.map((rule) => [rule.id, text(rule)]),
    )
  })

  test("two equal sides satisfy an inequality", () => {
    expect(parse({ ...oneSite(), timings: { wan_silent_ms: 3000 } }).kind).toBe("ok")
  })

  test("all broken rules are reported", () => {
    const errors = errorsOf(parse({ ...oneSite(), timings: { lease_ms: 90, claim_stagger_ms: 500 } }))
    expect(errors.map((error) => error.message.split(" ").at(-1))).toEqual(["[T1]", "[T5]", "[T14]", "[T15]"])
  })

  test("a rule is skipped if one of its keys could not be read", () => {
    const errors = errorsOf(parse({ ...oneSite(), timings: { lease_ms: "400", heartbeat_ms: 900 } }))
    expect(errors).toEqual([
      {
        path: ["timings", "lease_ms"],
        message: 'found "400", expected a whole number from 10 to 60000, without quotes',
      },
    ])
  })
})

describe("single figures", () => {
  test.each(Object.values(timingKeys))("[T16] $name is $value.expected", ({ name: key, value }) => {
    const [min = Number.NaN, max = Number.NaN] = (value.expected.match(/\d+/g) ?? []).map(Number)
    const wrong = [min - 1, max + 1, min + 0.5, String(min), true, Number.NaN, Number.POSITIVE_INFINITY]
    for (const value of wrong) {
      const errors = errorsOf(parse({ ...oneSite(), timings: { [key]: value } }))
      expect(errors.map((error) => error.path)).toEqual([["timings", key]])
      expect(errors[0]?.message).toMatch(`expected a whole number from ${min} to ${max}`)
    }
  })

  test.each(Object.values(timingKeys))("$name sets its own timing and no other", ({ name: key }) => {
    const value = key === "misses" ? 7 : 777
    const before = profiles.industrial
    const draft = readTable(fileOf(kinds), { timings: { [key]: value } }, { path: [], errors: [] })
    const changed = Object.entries(timingsFrom(before, draft?.timings)).filter(
      ([field, timing]) => timing !== before[field as keyof Timings],
    )
    const field = key.replace(/_(ms|ppm)$/, "").replace(/_(.)/g, (_, letter: string) => letter.toUpperCase())
    expect(changed).toEqual([[field, key === "rho_ppm" ? 0.000777 : value]])
  })
})

describe("the budget of a pass", () => {
  test("[T17] is enough for the nodes of the largest site, or the error names a value that is enough", () => {
    const errors = errorsOf(parse({ ...oneSite(30), profile: "energy" })).map(({ message }) => message)
    expect(errors).toEqual([
      "pass_ms is too short for a site of 30 nodes. Set lease_ms = 190 and pass_ms = 10 in [timings] [T17]",
    ])
    expect(
      errorsOf(parse({ ...oneSite(30), profile: "energy", timings: { pass_ms: 10, lease_ms: 190 } })),
    ).toEqual([])
    expect(errorsOf(parse({ ...oneSite(15), profile: "energy" }))).toEqual([])
    expect(errorsOf(parse(oneSite(30)))).toEqual([])
  })
})
