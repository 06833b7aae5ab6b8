import { existsSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { runRealtime } from "../../../node-agent/realtime/launch.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

it("a node without its state directory does not start, make one, or recommend what only a new cluster needs", async () => {
  const directory = temporaryDirectory()
  const stateDirectory = join(directory, "state")
  const launch = join(directory, "launch.json")
  writeFileSync(launch, JSON.stringify({ stateDirectory }))
  await expect(runRealtime(launch)).rejects.toThrow(
    /no such directory.* not mounted.*: mkdir -m 700 \S+\/state(?!.*\binit\b)/,
  )
  expect(existsSync(stateDirectory)).toBe(false)
})
