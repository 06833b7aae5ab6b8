import { existsSync } from "node:fs"
import { resolve } from "node:path"
import { expect, test } from "vitest"
import { longest } from "../../support/runner/longest.ts"

test("the files that begin a run are there", () => {
  const root = resolve(import.meta.dirname, "../../..")
  expect(longest.filter((file) => !existsSync(resolve(root, file)))).toEqual([])
})
