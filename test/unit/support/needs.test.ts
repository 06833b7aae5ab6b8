import { readdirSync } from "node:fs"
import { basename, join } from "node:path"
import { expect, test } from "vitest"
import { needs, treatmentOf } from "../../support/needs.ts"

test.each([
  { missing: [], inIntegration: true, treatment: "run" },
  { missing: [], inIntegration: false, treatment: "run" },
  { missing: ["a package"], inIntegration: true, treatment: "fail" },
  { missing: ["a package"], inIntegration: false, treatment: "skip" },
])("a suite without $missing: $treatment", ({ missing, inIntegration, treatment }) => {
  expect(treatmentOf(missing, inIntegration)).toBe(treatment)
})

test("each need names end-to-end tests that exist", () => {
  const paths = readdirSync(join(import.meta.dirname, "../../e2e"), { recursive: true, encoding: "utf8" })
  const files = paths.map((path) => basename(path).replace(".long.", "."))
  const named = needs.flatMap(({ tests }) => tests.map((name) => `${name}.test.ts`))
  expect(named.filter((name) => !files.includes(name))).toEqual([])
})
