// What a service does with the hint that a start will probably follow.

import { expect, it, onTestFinished, vi } from "vitest"
import { commandDriver } from "../../../../node-agent/resources/command/driver.ts"
import { inMilliseconds, serviceOf, shellResource } from "../fixtures.ts"

it("[S32] only a stopped service prepares its resources, and a failed preparation changes nothing", async () => {
  const prepare = vi.fn(() => Promise.reject(new Error("refused")))
  const { create } = commandDriver
  const spy = vi
    .spyOn(commandDriver, "create")
    .mockImplementation((...given) => Object.assign(create(...given), { prepare }))
  onTestFinished(() => spy.mockRestore())
  const { runner, outcome, note } = serviceOf(() => [shellResource("one", { start: "exit 0" })])
  runner.stop(1)
  await outcome(1)
  runner.prepareStart()
  expect(prepare).toHaveBeenCalledTimes(1)
  expect(note()).toBeUndefined()
  runner.start(2, "1", inMilliseconds(60_000))
  expect(await outcome(2)).toMatchObject({ kind: "service-started" })
  runner.prepareStart()
  expect(prepare).toHaveBeenCalledTimes(1)
  await runner.shutDown()
})
