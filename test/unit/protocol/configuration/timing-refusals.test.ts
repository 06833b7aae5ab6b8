/** The values that a refusal names are applied as an operator would, and the file must then be accepted. */
import { expect, test } from "vitest"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import { hazardRefusals } from "../../../../protocol/configuration/checks/hazards.ts"
import { timingRules } from "../../../../protocol/configuration/checks/timings.ts"
import type { ConfigError } from "../../../../protocol/configuration/errors.ts"
import { timingKeys } from "../../../../protocol/configuration/keys.ts"
import { profiles, timingsOfNewClusters } from "../../../../protocol/configuration/profiles.ts"
import {
  accepted,
  errorsOf,
  node,
  oneSite,
  type Plain,
  parse,
  resource,
  service,
  withValue,
} from "../../../support/config-builder.ts"

function follow(file: Plain, { path, message }: ConfigError): Plain {
  if (message.includes('Use wan_profile = "standard"')) return { ...file, wan_profile: "standard" }
  const [problem = "", advice = ""] = message.split(". Set ")
  const settings = advice.replace("it to", `${problem.split(" ")[0]} =`).matchAll(/(\w+) = (\d+)/g)
  const table = path[0] === "timings" ? ["timings"] : path.slice(0, -1)
  return [...settings].reduce(
    (edited, [, key = "", value]) =>
      withValue(edited, [...(key === "timeout_s" ? ["node", 0, "watchdog"] : table), key], Number(value)),
    file,
  )
}

const pair = {
  ...oneSite(2),
  node: [
    node(1, "north", { links: ["10.0.0.1", "serial:/dev/ttyS0"], watchdog: { timeout_s: 2 } }),
    node(2, "north", { links: ["10.0.0.2", "serial:/dev/ttyS0"] }),
  ],
  service: [{ name: "web", resource: [{ name: "ip", kind: "ip", address: "10.0.0.50/24" }] }],
}

test("[T11] the profile relaxed in a new cluster's file", () => {
  expect(errorsOf(parse({ ...oneSite(), profile: "relaxed", timings: timingsOfNewClusters }))).toEqual([
    {
      path: ["timings", "mandate_ttl_ms"],
      message: "mandate_ttl_ms is too short for the profile relaxed. Set it to 6000 [T11]",
    },
  ])
})

test("[T1-T15] [T17] [T18] [WD1] one round of advice is enough, from either end of each range", () => {
  const ranges = Object.values(timingKeys).map(({ name, value }) => {
    const [min = 0, max = 0] = (value.expected.match(/\d+/g) ?? []).map(Number)
    return [min, Math.round(Math.sqrt(min * max)), max].map((number) => ({ [name]: number }))
  })
  const together = [0, 1, 2].map((index) => Object.assign({}, ...ranges.map((range) => range[index])))
  const seen = new Set<string | undefined>()
  for (const base of [oneSite(5), pair])
    for (const profile of Object.keys(profiles))
      for (const timings of [...ranges.flat(), ...together]) {
        const file: Plain = { ...base, profile, timings }
        const errors = errorsOf(parse(file))
        for (const { message } of errors) seen.add(/\[(\w+)\]$/.exec(message)?.[1])
        const corrected = parse(errors.reduce(follow, file))
        expect(errorsOf(corrected), JSON.stringify(errors)).toEqual([])
        if (errors.some(({ path }) => path[0] === "timings"))
          expect(hazardRefusals(undefined, accepted(corrected), kinds)).toEqual([])
      }
  expect(seen).toEqual(new Set([...timingRules.map(({ id }) => id), "T17", "T18", "WD1"]))
}, 60_000)

test.each([
  ["T11", { profile: "relaxed", wan_profile: "metro" }],
  ["C11", { links: { jitter_ms: 11 } }],
  ["C14", { service: [service("web", { resource: [resource("a", { restart_limit: 7 })] })] }],
])("[%s] names a value that is accepted", (rule, keys) => {
  const file: Plain = { ...oneSite(), ...keys }
  const errors = errorsOf(parse(file))
  expect(errors).toMatchObject([{ message: expect.stringContaining(`[${rule}]`) }])
  expect(errorsOf(parse(errors.reduce(follow, file)))).toEqual([])
})
