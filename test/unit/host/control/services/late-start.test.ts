/** A start that came too late, although the right was renewed a moment later. */
import { writeFileSync } from "node:fs"
import { expect, it } from "vitest"
import { leaseFilePath } from "../../../../../node-agent/host/files/lease.ts"
import { nanosecondsOf } from "../../../../../node-agent/host/kernel/clock.ts"
import { inMilliseconds, ledger, serviceOf, shellResource } from "../../fixtures.ts"

it("[H6] the next resource waits a moment for a right that lapses while the first one starts", async () => {
  let directory = ""
  const { runner, outcome } = serviceOf((folder) => {
    directory = folder
    return [shellResource("one", { start: "sleep 1.1" }), shellResource("two", { start: "exit 0" })]
  })
  runner.start(1, "1", inMilliseconds(1_000))
  setTimeout(() => {
    writeFileSync(leaseFilePath(directory, ledger), `${nanosecondsOf(inMilliseconds(60_000))}\n1\n`)
  }, 1_500)
  expect(await outcome(1)).toMatchObject({ kind: "service-started" })
  await runner.shutDown()
})

it("[S23] is not the service's fault", async () => {
  const { runner, outcome } = serviceOf((directory) => {
    const resource = shellResource("one", { start: "exit 0" })
    // The start asks for the program, reads until when it may run and spawns, all in one step.
    const start = (): readonly string[] => {
      const lease = `${nanosecondsOf(inMilliseconds(60_000))}\n1\n`
      queueMicrotask(() => writeFileSync(leaseFilePath(directory, ledger), lease))
      return resource.start
    }
    return [Object.defineProperty({ ...resource }, "start", { get: start })]
  })
  runner.start(1, "1", inMilliseconds(-1))
  expect(await outcome(1)).toMatchObject({ obstacle: { cause: "right-ended" } })
  await runner.shutDown()
})
