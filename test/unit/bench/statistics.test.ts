import { expect, it } from "vitest"
import { estimateMean, estimateShare, formatEstimate } from "../../bench/statistics.ts"

it.each([
  [0, 100, "0.00 % (0.00 to 3.70)"],
  [5, 100, "5.00 % (2.15 to 11.18)"],
  [100, 100, "100.00 % (96.30 to 100.00)"],
])("%i hits of %i are a share of %s", (hits, count, text) => {
  expect(formatEstimate(estimateShare(hits, count), "%")).toBe(text)
})

it("a mean is known to about two standard errors, and not at all from one value", () => {
  expect(formatEstimate(estimateMean([9, 11]), "s")).toBe("10.00 s (8.04 to 11.96)")
  expect(estimateMean([9])).toEqual({ value: 9, low: 0, high: Infinity })
})
