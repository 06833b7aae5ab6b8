import { expect, test } from "vitest"
import { onConfigurationPiece } from "../../../../node-agent/core/configuration/received.ts"
import { learnLongest, settleTimings, takeUp } from "../../../../node-agent/core/configuration/spread.ts"
import { longestLease } from "../../../../node-agent/core/quorum/pin.ts"
import { adoptStored } from "../../../../node-agent/core/reconfigure.ts"
import { reportedPrepared } from "../../../../node-agent/core/recovery/report.ts"
import { bindingTtl, voteDuration } from "../../../../node-agent/core/ticket/votes.ts"
import { millis, nodeId, stretched } from "../../../../protocol/units.ts"
import { accepted, oneSite, type Plain, parse, twoSites, witness } from "../../../support/config-builder.ts"
import { at, nodeInView, stepAt, type TestNode } from "../node-builder.ts"

test("[LC4] a node that hears that its proposal is active brings it into memberships until that is stored", () => {
  const next = accepted(parse({ ...oneSite(2), version: 2, witness }))
  const node = nodeInView(accepted(parse({ ...oneSite(3), version: 1, witness })), [1, 2])
  const prepared = { config: next, document: "document of 2", voice: 1, ring: 7 }
  node.configuration = { ...node.configuration, prepared }
  const step = stepAt(node, 1_100)
  takeUp(step, next, prepared.document)
  expect(node.config.version).toBe(1)
  expect(reportedPrepared(node)).toMatchObject({ version: 2, voice: 1, ring: 7 })
  // The record says that it is active: nothing is prepared beyond it.
  const { configuration } = node.durable.state
  expect(configuration).toMatchObject({ document: prepared.document, prepared: null })
  node.durable = { ...node.durable, written: node.configuration.adopting?.write ?? 0 }
  adoptStored(step)
  expect(node.config.version).toBe(2)
  expect(reportedPrepared(node)).toBeUndefined()
})

test("[LC5] a longer TTL that members or the memo report is stored, binds, and is passed on until it expires", () => {
  const node = nodeInView(accepted(parse(twoSites())), [1, 2])
  const { rho, mandateTtl } = node.config.timings
  const long = millis(6 * mandateTtl)
  expect(bindingTtl(node)).toBe(mandateTtl)
  learnLongest(stepAt(node, 2000), long)
  expect(node.durable.state.configuration?.longest?.mandateTtl).toBe(long)
  expect(voteDuration(node)).toBe(stretched(long, rho))
  expect(bindingTtl(node)).toBe(long)
  // A shorter one changes nothing.
  learnLongest(stepAt(node, 3000), mandateTtl)
  expect(bindingTtl(node)).toBe(long)
  node.steppedAt = at(2000 + stretched(long, rho))
  expect(bindingTtl(node)).toBe(mandateTtl)
})

const minute = 60_000
const versionOf = (version: number, timings: Plain = {}) =>
  accepted(parse({ ...oneSite(2), version, witness, timings }))

function takenUp(node: TestNode, version: number, now: number): void {
  const step = stepAt(node, now)
  takeUp(step, versionOf(version), `document of ${version}`)
  node.durable = { ...node.durable, written: node.configuration.adopting?.write ?? 0 }
  adoptStored(step)
}

test.each(["mandate_ttl_ms", "voice_ttl_ms"])(
  "[LC5] [W6] a longer %s applies until it expires, whatever changes meanwhile",
  (key) => {
    const node = nodeInView(versionOf(1, { [key]: minute }), [1, 2])
    const { rho } = node.config.timings
    takenUp(node, 2, 1_100)
    takenUp(node, 3, 30_000)
    expect(longestLease(node)).toBe(stretched(millis(minute), rho))
    expect(bindingTtl(node)).toBe(key === "mandate_ttl_ms" ? minute : node.config.timings.mandateTtl)
    takenUp(node, 4, 1_100 + stretched(millis(minute), rho))
    expect(longestLease(node)).toBeLessThan(minute)
  },
)

test("[LC5] a longer TTL that was about to be adopted applies, even though the next configuration came before it was stored", () => {
  const node = nodeInView(versionOf(1), [1, 2])
  takeUp(stepAt(node, 1_100), versionOf(2, { mandate_ttl_ms: minute }), "document of 2")
  takenUp(node, 3, 1_200)
  expect(node.config.version).toBe(3)
  expect(voteDuration(node)).toBe(stretched(millis(minute), node.config.timings.rho))
  expect(bindingTtl(node)).toBe(minute)
})

test("[LC5] a longer TTL ends by itself, but not before the votes of a member that reports it late", () => {
  const node = nodeInView(versionOf(1, { mandate_ttl_ms: minute }), [1, 2])
  const { rho } = node.config.timings
  const long = stretched(millis(minute), rho)
  takenUp(node, 2, 1_100)
  learnLongest(stepAt(node, 50_000), millis(minute))
  settleTimings(stepAt(node, 49_999 + long))
  expect(voteDuration(node)).toBe(long)
  settleTimings(stepAt(node, 50_000 + long))
  const { mandateTtl } = node.config.timings
  expect(voteDuration(node)).toBe(stretched(mandateTtl, rho))
  expect(node.durable.state.configuration?.longest?.mandateTtl).toBe(mandateTtl)
})

test("[LC5] without a live change a longer TTL stays, because a member's file may still have it", () => {
  const node = nodeInView(versionOf(1), [1, 2])
  learnLongest(stepAt(node, 1_100), millis(minute))
  settleTimings(stepAt(node, 10 * minute))
  expect(voteDuration(node)).toBe(stretched(millis(minute), node.config.timings.rho))
})

test("[LC5] [M9] a longer TTL that others report prolongs the wait after a lost record", () => {
  const node = nodeInView(versionOf(3), [1, 2])
  node.durable = { ...node.durable, state: { ...node.durable.state, forgot: true } }
  node.amnesiaUntil = at(11_000)
  learnLongest(stepAt(node, 1_100), millis(minute))
  expect(node.amnesiaUntil).toBeGreaterThanOrEqual(11_000 + minute - node.config.timings.mandateTtl)
})

test("[LC6] pieces of two configurations from one peer are not put together, when some were lost", () => {
  const node = nodeInView(versionOf(1), [1, 2])
  const documents: string[] = []
  const readConfiguration = (document: string) => {
    documents.push(document)
    return undefined
  }
  Object.assign(node, { readConfiguration })
  const tell = (of: string, part: number): void =>
    onConfigurationPiece(stepAt(node, 2000), nodeId(2), {
      kind: "configuration",
      part,
      parts: 3,
      text: `${of}${part} `,
      of,
    })
  tell("a", 0)
  tell("a", 2)
  for (const part of [0, 1, 2]) tell("b", part)
  expect(documents).toEqual(["b0 b1 b2 "])
})
