import { mkdirSync, readdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, test } from "vitest"
import { keptMark, removeOrphans } from "../../support/runner/orphans.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

test("directories of processes that have exited are removed, unless they are marked to be kept", () => {
  const folder = temporaryDirectory()
  // Above the kernel's limit for process ids.
  const [gone, kept] = [4_194_305, 4_194_306]
  const names = [`run-${gone}-a`, `run-${kept}`, `run-${process.pid}-a`, `other-${gone}`, "run-"]
  for (const name of names) mkdirSync(join(folder, name))
  writeFileSync(join(folder, `run-${kept}`, keptMark), "")
  removeOrphans(folder, "run-")
  expect(readdirSync(folder).sort()).toEqual(names.slice(1).sort())
})
