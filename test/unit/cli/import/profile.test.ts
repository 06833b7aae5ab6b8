import { expect, it } from "vitest"
import { draftText } from "../../../../node-agent/cli/import/draft-text.ts"
import { toleranceFor, toleratedPause } from "../../../../node-agent/cli/import/profile.ts"
import { readEditedText } from "../../../../node-agent/host/files/toml-file.ts"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import { gateTimingHazards } from "../../../../protocol/configuration/checks/timings.ts"
import { shortLeaseWarning } from "../../../../protocol/proof-sheet/lease-advice.ts"

function configFor(pause: number, count = 2) {
  const nodes = Array.from({ length: count }, (_, at) => ({ name: `n${at}`, links: [`10.0.0.${at + 1}`] }))
  const resources = [{ kind: "ip", name: "address", address: "10.0.0.80/24" }]
  const services = [{ name: "web", keys: { proof: "watchdog" }, resources }]
  const read = readEditedText(
    draftText({ cluster: "shop", nodes, checks: [], services, fences: [], ...toleranceFor(pause) }),
  )
  if (read.kind === "error") throw new Error(JSON.stringify(read.error))
  return read.value
}

it.each([100, 150, 151, 750, 751, 3_000, 3_609, 9_609, 30_000, 55_000])(
  "a draft for a pause of %i ms is valid, tolerates it, and waits little longer",
  (pause) => {
    for (const config of [configFor(pause), configFor(pause, 5)]) {
      expect(toleratedPause(config.timings)).toBeGreaterThanOrEqual(pause)
      expect(toleratedPause(config.timings)).toBeLessThanOrEqual(Math.max(750, pause + 250))
      expect(gateTimingHazards(config, kinds)).toEqual([])
      expect(shortLeaseWarning(config)).toBeUndefined()
    }
  },
)

it("says how to get the faster profile, and when the old pause is beyond the maximum", () => {
  expect(toleranceFor(100).questions).toEqual([])
  expect(toleranceFor(3_000).questions.join()).toContain('delete profile = "relaxed" and [timings]')
  expect(toleranceFor(120_000).questions.join()).toContain("a pause of 55 s, which is the maximum")
  expect(toleratedPause(configFor(120_000).timings)).toBe(55_000)
})
