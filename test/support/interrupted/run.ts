/** A test run of one file, `victim.ts`, for `test/e2e/interrupted-run.test.ts` to interrupt. */
import { join } from "node:path"
import { startVitest } from "vitest/node"
import { ownMachine } from "../runner/own-machine.ts"

await startVitest([], {
  config: false,
  root: import.meta.dirname,
  include: ["victim.ts"],
  pool: ownMachine,
  globalSetup: join(import.meta.dirname, "../runner/run-folder.ts"),
})
