/** Checks that the agent repeats: operators are alerted when a fault persists, and when it clears. */
import { afterEach, expect, it, vi } from "vitest"
import { MachineWatch } from "../../../node-agent/control/machine-watch.ts"

afterEach(() => vi.useRealTimers())

it("reports a fault that two checks in a row find, once, and when none is left", async () => {
  vi.useFakeTimers()
  const reported: string[] = []
  let answer = ""
  const watch = new MachineWatch({
    check: async () => answer,
    emit: (event) => reported.push(event.kind === "machine-checked" ? (event.fault ?? "sound") : event.kind),
    interval: 10,
  })
  const looks = async (...verdicts: readonly string[]): Promise<readonly string[]> => {
    for (const verdict of verdicts) {
      const result = verdict === "unknown" ? { verdict: "warn", unknown: true } : { verdict }
      answer =
        verdict === "" ? "" : JSON.stringify([{ id: "optical-power", ...result, found: "eth0: -26 dBm" }])
      await vi.advanceTimersByTimeAsync(10)
    }
    return reported.splice(0)
  }
  expect(await looks("unknown", "unknown")).toEqual([])
  expect(await looks("pass", "warn", "pass", "warn", "")).toEqual([])
  expect(await looks("warn", "fail", "warn")).toEqual(["optical-power: eth0: -26 dBm"])
  expect(await looks("unknown")).toEqual([])
  expect([...watch.faults]).toEqual(["optical-power"])
  expect(await looks("", "pass", "pass")).toEqual(["sound"])
  expect(watch.faults.size).toBe(0)
  watch.close()
})
