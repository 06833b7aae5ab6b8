/** The bounds of the proof sheet: the faults of a layout, which nodes continue, and how the times add up. */

import { describe, expect, test } from "vitest"
import { kinds } from "../../../../node-agent/resources/kinds.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { outlasted } from "../../../../protocol/handover.ts"
import { type FaultBound, faultBounds, outcomeText } from "../../../../protocol/proof-sheet/failover.ts"
import { millis } from "../../../../protocol/units.ts"
import { accepted, oneSite, type Plain, parse, service, twoSites } from "../../../support/config-builder.ts"
import { configOf, type LayoutName, selfLease } from "../../../support/layouts.ts"

function bounds(layout: LayoutName, more: Plain = {}): ReadonlyMap<string, FaultBound> {
  return boundsOf(configOf(layout, more))
}

function boundsOf(config: ClusterConfig): ReadonlyMap<string, FaultBound> {
  const [first] = config.services
  if (first === undefined) throw new Error("the layout has a service")
  return new Map(
    faultBounds(config, first, kinds).map((bound) => [
      bound.fault,
      { ...bound, outcome: outcomeText(bound) },
    ]),
  )
}

/** One service that ends itself, without a witness. */
function withoutWitness({ witness: _, ...plain }: Plain): ReadonlyMap<string, FaultBound> {
  return boundsOf(accepted(parse({ ...plain, service: [service("ledger", selfLease)] })))
}

/** How long others wait for a margin of 20 ms (SPEC Q6). */
const margin = outlasted(millis(20), 0.001)

describe("the worst time without a service", () => {
  test("three nodes: detection and the new membership, or the old lease, whichever is longer", () => {
    const bound = bounds("1x3").get("one node of north dies, running the service")
    expect(bound).toMatchObject({
      outcome: "the other nodes continue",
      figures: "max(lease' 410.8, detect 400 + form 60) + margin 22.3 + order 30",
    })
    expect(bound?.worst).toBeCloseTo(460 + margin + 30)
    expect(bounds("1x3").get("one node of north dies, not running the service")?.worst).toBeCloseTo(
      460 - 180 + 4.04,
    )
  })

  test("two nodes need the witness's answer on top", () => {
    const bound = bounds("1x2").get("one node of north dies, running the service")
    expect(bound?.outcome).toBe("the other nodes continue with the witness's vote")
    expect(bound?.worst).toBeCloseTo(460 + 630 + margin + 30)
  })

  test("a long lease outlasts detection: the old lease decides", () => {
    const bound = bounds("1x3", { timings: { lease_ms: 900 } }).get(
      "one node of north dies, running the service",
    )
    expect(bound?.worst).toBeCloseTo(900 * (1.001 / 0.999) + 10 + margin + 30)
  })

  test("a lost site: TTL' from the last renewal that any voter saw", () => {
    const bound = bounds("2x2").get("the site that holds the ticket is lost")
    expect(bound?.worst).toBeCloseTo(4000 * (1.001 / 0.999) + 180 + 1060 + margin + 30)
  })

  test("the only node of a site takes the site with it", () => {
    const [one, whole] = ["n1 dies", "the site that holds the ticket is lost"].map((fault) =>
      bounds("2x1").get(fault),
    )
    expect(one?.worst).toBe(whole?.worst)
  })
})

describe("what stops", () => {
  test("without automatic fencing, a takeover waits for an operator", () => {
    const found = bounds("2x2", { service: [service("ledger")] })
    for (const fault of [
      "one node of north dies, running the service",
      "the site that holds the ticket is lost",
    ])
      expect(found.get(fault)).toMatchObject({ worst: undefined, outcome: /^blocked until/ })
    expect(found.get("one node of north dies, not running the service")?.worst).toBeGreaterThan(0)
  })

  test("the second last vote of a site without a witness, and a tie of two sites without one", () => {
    expect(withoutWitness(oneSite(2)).get("one node of north dies")).toMatchObject({
      worst: undefined,
      outcome: "stops until north has quorum again",
    })
    const found = withoutWitness(twoSites())
    expect(found.get("the WAN is cut")?.outcome).toBe("stops everywhere, because no witness breaks the tie")
    expect(found.get("the site that holds the ticket is lost")?.worst).toBeUndefined()
    expect(found.get("another site is lost")?.worst).toBeUndefined()
  })

  test("a service that one node only is able to run", () => {
    const found = bounds("1x3", { service: [service("ledger", { ...selfLease, nodes: ["n2"] })] })
    expect(found.get("one node of north dies, running the service")).toMatchObject({ worst: undefined })
  })
})

test("a tie-breaker's death stops the site, its neighbour's does not", () => {
  const found = withoutWitness(oneSite(2, { tie_breaker: "n1" }))
  expect(found.get("n1 dies")?.worst).toBeUndefined()
  expect(found.get("n2 dies, running the service")?.outcome).toBe("the other nodes continue")
})

test("[H7] the bound for a failed resource allows for an OCF agent's advice, and needs a monitor", () => {
  const of = (resource: Plain) =>
    boundsOf(accepted(parse({ ...oneSite(), service: [{ name: "web", resource: [resource] }] })))
  const ocf = { kind: "ocf", name: "agent", agent: "ocf:heartbeat:Dummy", monitor_interval_ms: 1_000 }
  const fault = "the service itself fails"
  expect(of(ocf).get(fault)?.figures).toContain("monitor 61000 + stop 20000")
  expect(of({ ...ocf, monitor_timeout_ms: 7_000 }).get(fault)?.figures).toContain("monitor 8000 ")
  const unmonitored = of({ kind: "command", name: "script", start: ["/bin/true"], stop: ["/bin/true"] })
  expect(unmonitored.has(fault)).toBe(false)
  expect(unmonitored.get("script fails")).toMatchObject({ worst: undefined })
})
