/**
 * Finds every number that keeps rising, and holds it against the table in `counters.ts`. Each lasts 100 years,
 * or wraps on purpose and is run across its end under the oracle.
 */
import { describe, expect, test } from "vitest"
import { isLongRun } from "../../support/long-run.ts"
import { importPatched } from "../../support/patched.ts"
import { patch } from "../../support/removed-rules.ts"
import * as checks from "./checks.ts"
import { counters, reachOf } from "./counters.ts"

test("every number that keeps rising is listed, and rises no faster than the table says", () => {
  expect(checks.faultsOfTable(checks.survey())).toEqual([])
})

const lasting = counters.filter((counter) => counter.kind === "lasts")

test.each(lasting)("the counter of $name lasts 100 years", (counter) => {
  expect(reachOf(counter)).toBeLessThan(counter.limit)
})

const highestPower = Math.floor(Math.log2(Math.max(...lasting.map(reachOf))))
const allPowers = Array.from({ length: highestPower - 7 }, (_, index) => 8 + index)

// The few are the usual widths of a field, and the highest powers that fast and slow counters reach.
const powers = isLongRun ? allPowers : [16, 30, 31, 32, 38, highestPower]

test.each(powers)("nothing breaks when the counters wrap or pass 2^%i", (power) => {
  expect(checks.cross(power)).toEqual([])
})

describe("this test finds", () => {
  const checksWith = async (file: string, find: string, replace: string) =>
    (await importPatched("test/simulation/age/checks.ts", [patch(file, find, replace)])) as typeof checks

  test("an invariant that forbids a counter to wrap", async () => {
    const { cross } = await checksWith(
      "node-agent/core/invariants.ts",
      "    nextOperation,\n  ]",
      "    nextOperation,\n    node.nextRequest,\n  ]",
    )
    expect(() => cross(16, "between sites")).toThrow("counters and epochs never decrease")
  })

  test("a limit that the table does not know", async () => {
    const { cross } = await checksWith(
      "protocol/frames/token.ts",
      "writer.u48(token.number)",
      "writer.u48(token.number % 2 ** 32)",
    )
    expect(() => cross(31, "commands")).not.toThrow()
    expect(() => cross(32, "commands")).toThrow()
  })

  test("a new counter, and a list that keeps growing", async () => {
    const { survey, faultsOfTable } = await checksWith(
      "node-agent/core/link/questions.ts",
      "  const incarnation = peerIncarnation(sessions, from)\n",
      "  const incarnation = peerIncarnation(sessions, from)\n" +
        "  links.asks = (links.asks ?? 0) + 1\n" +
        "  links.askers = [...(links.askers ?? []), from]\n",
    )
    const unlisted = faultsOfTable(survey("restarts in a pair")).filter((fault) =>
      fault.includes("not listed"),
    )
    const paths = unlisted.map((fault) => fault.split(" ")[0])
    expect(paths.sort()).toEqual(["node.links.askers.length", "node.links.asks"])
  })
})
