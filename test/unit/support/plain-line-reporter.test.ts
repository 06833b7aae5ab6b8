import { expect, test } from "vitest"
import { linesOf, withSkippedAsFailed } from "../../support/runner/plain-line-reporter.ts"

const outcome = {
  passed: 3,
  failed: 1,
  skipped: ["test/e2e/virtual-ips/gate.test.ts: needs nft (package nftables)"],
  slow: [{ file: "test/e2e/links.test.ts", duration: 61_230 }],
}

test("the end of a run names slow files and skipped tests, and the last line has the numbers", () => {
  expect(linesOf(outcome)).toEqual([
    "slowest test files:",
    "    61.2 s  test/e2e/links.test.ts",
    "skipped:",
    "  test/e2e/virtual-ips/gate.test.ts: needs nft (package nftables)",
    "3 passed, 1 failed, 1 skipped",
  ])
})

test("in continuous integration a skipped test is a failed one", () => {
  expect(linesOf(withSkippedAsFailed(outcome)).at(-1)).toBe("3 passed, 2 failed, 1 skipped")
})

test("nothing is said of what there is not", () => {
  expect(linesOf({ ...outcome, failed: 0, skipped: [], slow: [] })).toEqual(["3 passed, 0 failed"])
})
