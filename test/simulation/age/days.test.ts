/** `.ci/long ten-days` runs this for ten days. */
import { expect, test } from "vitest"
import { runDays } from "./days.ts"

test("two sites get through a run of ten minutes with a fault in every few", () => {
  const lines: string[] = []
  const report = (line: string) => void lines.push(line)
  expect(runDays({ days: 10 / 1_440, seed: 1, faultEvery: 10_000, report })).toBeUndefined()
  expect(lines.length).toBeGreaterThan(3)
})
