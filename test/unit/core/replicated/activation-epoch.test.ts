/** SPEC S9: activations are ordered by the numbers of their epochs. */
import * as fc from "fast-check"
import { expect, test } from "vitest"
import {
  compareActivations,
  isActivationEpoch,
  ticketEpochIn,
} from "../../../../node-agent/core/replicated/activation-epoch.ts"

test("[S9] epochs are compared number by number from the left, whatever the length of the numbers", async () => {
  const numbers = fc.array(fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }), { minLength: 1, maxLength: 4 })
  const padded = (values: readonly bigint[]) =>
    [0, 1, 2, 3].map((index) => String(values[index] ?? 0n).padStart(20, "0")).join(".")
  await fc.assert(
    fc.property(numbers, numbers, (a, b) => {
      const order = compareActivations(a.join("."), b.join("."))
      expect(order).toBe(padded(a) < padded(b) ? -1 : padded(a) > padded(b) ? 1 : 0)
      expect(isActivationEpoch(a.join("."))).toBe(true)
    }),
  )
})

test.each(["", "two", "-1", "1..2", "1.2.3\n4"])(
  "[S9] %j is no epoch, and lower than every epoch above 0",
  (text) => {
    expect(isActivationEpoch(text)).toBe(false)
    expect(compareActivations(text, "0.0.0.1")).toBe(-1)
  },
)

test("[S9] the first number is the epoch of the ticket", () => expect(ticketEpochIn("12.0.7.3")).toBe(12))
