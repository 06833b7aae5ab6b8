/** Starts whose first deadline passes before the program begins. */
import { closeSync, openSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { leaseFilePath } from "../../../../node-agent/host/files/lease.ts"
import { nanosecondsOf } from "../../../../node-agent/host/kernel/clock.ts"
import { bootId } from "../../../../node-agent/host/kernel/machine-identity.ts"
import { runOperation } from "../../../../node-agent/host/programs/operation.ts"
import { millis } from "../../../../protocol/units.ts"
import { inMilliseconds, ledger, serviceOf, shellResource, temporaryDirectory } from "../fixtures.ts"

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

it("[H6] a start that finds its right lapsed begins when the right returns", async () => {
  const { runner, outcome, directory } = serviceOf(() => [shellResource("one", { start: "exit 0" })])
  runner.start(1, "1", inMilliseconds(-1))
  setTimeout(() => writeFileSync(leaseFilePath(directory, ledger), leaseOf(60_000, "1")), 300)
  expect(await outcome(1)).toMatchObject({ kind: "service-started" })
  await runner.shutDown()
})

it("[H6] a program that exits with the status of a late child is not run again", async () => {
  const { runner, outcome, directory } = serviceOf((folder) => [
    shellResource("one", { start: `echo run >> ${folder}/runs; exit 214` }),
  ])
  runner.start(1, "1", inMilliseconds(60_000))
  expect(await outcome(1)).toMatchObject({ reason: "start of one: exit status 214", obstacle: undefined })
  expect(readFileSync(join(directory, "runs"), "utf8")).toBe("run\n")
  await runner.shutDown()
})

it.each([
  ["is renewed", () => leaseOf(60_000, "1"), "exited"],
  ["has expired", () => leaseOf(-1, "1"), "not-begun"],
  ["has another epoch", () => leaseOf(60_000, "11"), "not-begun"],
  ["is closed", () => "0\n1\n", "not-begun"],
  ["is no number", () => "9+99999999999999999\n1\n", "not-begun"],
  ["is empty", () => "", "not-begun"],
  ["is missing", () => undefined, "not-begun"],
])("[H6] a child past its deadline reads the lease file, which %s", async (_, textOf, kind) => {
  const directory = temporaryDirectory()
  const [path, text] = [leaseFilePath(directory, ledger), textOf()]
  if (text !== undefined) writeFileSync(path, text)
  const output = openSync("/dev/null", "w")
  const outcome = await runOperation({
    record: { id: "one", service: ledger, resource: "one", action: "start", boot: bootId() },
    directory: join(directory, "operations"),
    program: ["true"],
    environment: {},
    timeLimit: millis(60_000),
    deadline: inMilliseconds(-1),
    lease: { path, epoch: "1" },
    output,
  })
  closeSync(output)
  expect(outcome.kind).toBe(kind)
})

function leaseOf(left: number, epoch: string): string {
  return `${nanosecondsOf(inMilliseconds(left))}\n${epoch}\n`
}
