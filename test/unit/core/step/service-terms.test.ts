/** SPEC S27: what peers rely on when they take a service over. */
import { expect, test } from "vitest"
import {
  differing,
  groupByTerms,
  mergedTerms,
  type ServiceTerms,
  termsIn,
  ungroup,
} from "../../../../node-agent/core/step/service-terms.ts"
import { millis, nodeId, serviceName, siteId, ticketName } from "../../../../protocol/units.ts"
import { node as nodeOf, service } from "../../../support/config-builder.ts"
import { configOf, selfLease } from "../../../support/layouts.ts"

const terms = (index: number, more: Partial<ServiceTerms> = {}): ServiceTerms => ({
  service: serviceName(`service-${index}`),
  nodes: [nodeId(1), nodeId(2)],
  tickets: [ticketName("main")],
  sites: [siteId("north")],
  witness: [false],
  fencedAfter: millis(20),
  ...more,
})

test("terms of two files ask for the most of either", () => {
  const longer = terms(1, { fencedAfter: millis(500), nodes: [nodeId(3)] })
  expect(mergedTerms([terms(1), longer])).toEqual([
    terms(1, { fencedAfter: millis(500), nodes: [nodeId(1), nodeId(2), nodeId(3)] }),
  ])
  expect(mergedTerms([terms(1), terms(1, { fencedAfter: null })])[0]?.fencedAfter).toBeNull()
})

test("only what others rely on makes terms differ", () => {
  const differs = (more: Record<string, unknown>) =>
    differing(
      termsIn(configOf("1x3", { service: [service("ledger", selfLease)] })),
      termsIn(configOf("1x3", { service: [service("ledger", { ...selfLease, ...more })] })),
    ).length > 0
  expect(differs({ self_lease_margin_ms: 30 })).toBe(true)
  expect(differs({ nodes: ["n1", "n2"] })).toBe(true)
  expect(differs({ nodes: ["n3", "n2", "n1"] })).toBe(false)
  expect(differs({ mode: "manual" })).toBe(false)
})

test("terms differ if one of several watchdogs gets a shorter timeout", () => {
  const withTimeouts = (...seconds: readonly number[]) => {
    const node = seconds.map((timeout_s, index) => nodeOf(index + 1, "north", { watchdog: { timeout_s } }))
    return termsIn(configOf("1x3", { node, service: [service("ledger", { proof: "watchdog" })] }))
  }
  expect(differing(withTimeouts(60, 30, 30), withTimeouts(60, 30, 20))).toHaveLength(1)
  expect(differing(withTimeouts(60, 30, 30), withTimeouts(60, 30, 30))).toEqual([])
  const merged = mergedTerms([...withTimeouts(60, 30, 30), ...withTimeouts(60, 30, 20)])
  expect(merged).toEqual(withTimeouts(60, 60, 60))
})

test("a report has room for the terms of the largest cluster", () => {
  const all = Array.from({ length: 32 }, (_, index) =>
    terms(index, {
      nodes: Array.from({ length: 64 }, (_, node) => nodeId(60_000 + node)),
      fencedAfter: millis(index),
    }),
  )
  const alike = all.map((each) => ({ ...each, fencedAfter: millis(20) }))
  expect(ungroup(groupByTerms(alike))).toEqual(alike)
  expect(JSON.stringify(groupByTerms(all)).length).toBeLessThan(2000)
  expect(ungroup(groupByTerms(all)).map(({ fencedAfter }) => fencedAfter)).toEqual(new Array(32).fill(31))
})
