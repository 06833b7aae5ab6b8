// When a flight record is formatted. The recorder is a stand-in that notes the times.

import { mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { FlightFiles } from "../../../../node-agent/host/flight/files.ts"
import type { FlightRecorder } from "../../../../node-agent/host/flight/recorder.ts"
import { instant } from "../../../../protocol/units.ts"

it("an automatic record leaves the processor to the stop of the service, and pauses after each part", async () => {
  const directory = mkdtempSync(join(tmpdir(), "quorumbeat-flight-"))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const times: number[] = []
  function* dump(): Iterable<Buffer> {
    while (times.push(performance.now()) <= 50) yield Buffer.from("x")
  }
  const recorder = { dump } as unknown as FlightRecorder
  const files = new FlightFiles(directory, recorder, { cluster: "c", node: "n" }, () => instant(0))
  const lost = performance.now()
  const path = await files.keepAfter("right-lost")
  const [first = 0, last = 0] = [times[0], times.at(-1)]
  expect(readFileSync(path ?? "", "utf8")).toHaveLength(50)
  expect(first - lost).toBeGreaterThan(90)
  expect(last - first).toBeGreaterThan(50)
})
