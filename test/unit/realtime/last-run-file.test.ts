import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, onTestFinished, test } from "vitest"
import { unknownRun } from "../../../node-agent/core/step/blackout-state.ts"
import { LastRunFile } from "../../../node-agent/realtime/last-run-file.ts"
import { incarnation } from "../../../protocol/units.ts"

test("[A26] a crash is not read from a missing, outdated or damaged file, nor after a failed write", async () => {
  const directory = mkdtempSync(join(tmpdir(), "last-run-"))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const file = new LastRunFile(directory)
  const own = incarnation(7)
  expect(file.read(own)).toEqual(unknownRun)
  file.write(own, { ring: 3, hasCrashed: true })
  await file.finish()
  expect(file.read(own)).toEqual({ ring: 3, hasCrashed: true })
  expect(file.read(incarnation(8))).toEqual(unknownRun)

  mkdirSync(join(directory, "last-run.json.new"))
  file.write(own, { ring: 3, hasCrashed: false })
  await file.finish()
  expect(file.read(own)).toEqual(unknownRun)
  writeFileSync(join(directory, "last-run.json"), "{")
  expect(file.read(own)).toEqual(unknownRun)
})
