/** Cheap checks run together and share what they read from the kernel. */
import { setImmediate as nextTurn } from "node:timers/promises"
import { expect, it, onTestFinished, vi } from "vitest"
import { Monitors } from "../../../../node-agent/control/services/monitors.ts"
import { atNextTick } from "../../../../node-agent/control/services/ticks.ts"
import { loadNative } from "../../../../node-agent/host/kernel/native.ts"
import {
  acknowledgeFlag,
  askRoute,
  NetlinkSocket,
  netlinkMessage,
  requestFlag,
} from "../../../../node-agent/host/kernel/netlink.ts"
import { readingOnce, readOnce } from "../../../../node-agent/host/kernel/readings.ts"
import { ipDriver } from "../../../../node-agent/resources/ip/driver.ts"
import { millis, serviceName } from "../../../../protocol/units.ts"
import { contextOf } from "../../../support/driver-context.ts"
import { eventually } from "../fixtures.ts"

it("the monitors of 32 virtual IPs list the machine's addresses once per interval", async () => {
  await loadNative()
  const questions = vi.spyOn(NetlinkSocket.prototype, "ask")
  onTestFinished(() => questions.mockRestore())
  const limit = millis(50)
  const times = { startTimeout: limit, stopTimeout: limit, monitorTimeout: limit, monitorInterval: limit }
  const checks = Array.from({ length: 32 }, () => 0)
  for (const index of checks.keys()) {
    // The machine has none of these addresses, so each check reports a failure.
    const config = {
      kind: "ip",
      name: "ip",
      address: `2001:db8::${index + 1}`,
      prefix: 64,
      ...times,
    } as const
    const monitors = new Monitors({
      service: serviceName(`service${index}`),
      resources: [ipDriver.create({ ...config, device: undefined }, contextOf("/nowhere"))],
      expected: () => "running",
      epoch: () => "0.0.1.1",
      obstacleOf: async () => undefined,
      emit: () => checks.splice(index, 1, (checks[index] ?? 0) + 1),
      printed: () => undefined,
      stoppedIntervalMin: undefined,
    })
    monitors.begin()
    onTestFinished(() => monitors.end())
  }
  await eventually(() => Math.min(...checks) >= 3)
  // On a busy machine, a tick may pass while the monitors are being scheduled.
  expect(questions.mock.calls.length).toBeLessThan(4 * Math.max(...checks))
})

it("an answer is shared until the checks of a tick wait, and no longer", async () => {
  let state = 0
  const read = () => readOnce("state", () => (state += 1))
  const answers: number[] = []
  atNextTick(10, async () => {
    answers.push(read())
    await Promise.resolve()
    answers.push(read())
    await nextTurn()
    answers.push(read(), read())
  })
  await eventually(() => answers.length === 4)
  expect(answers).toEqual([1, 1, 2, 3])
})

it("a command to the kernel discards the shared answers", async () => {
  const native = await loadNative()
  if (native.kind === "error") throw new Error(native.error)
  let state = 0
  const read = () => readOnce("state", () => (state += 1))
  const noOperation = netlinkMessage(1, requestFlag | acknowledgeFlag, [new Uint8Array(4)])
  const answers = readingOnce(() => [read(), read(), askRoute(native.value, noOperation) && read()])
  expect(answers).toEqual([1, 1, 2])
})

it("a cancelled check does not run, and the others of its tick do", async () => {
  const ran: string[] = []
  const cancel = atNextTick(20, () => ran.push("cancelled"))
  atNextTick(20, () => ran.push("kept"))
  cancel()
  await eventually(() => ran.length > 0)
  expect(ran).toEqual(["kept"])
})
