import { afterEach, expect, test, vi } from "vitest"
import { Waits } from "../../../node-agent/resources/waits.ts"

afterEach(() => vi.useRealTimers())

test("[RS30.1] a wait is shown after a second, the innermost first, until it ends or fails", async () => {
  vi.useFakeTimers()
  const logged: string[] = []
  const shown: (string | undefined)[] = []
  const waits = new Waits((text) => logged.push(text))
  waits.changed = () => shown.push(waits.notes[0]?.text)
  const inner = Promise.withResolvers<void>()
  const outer = Promise.withResolvers<void>()
  await waits.during("something quick", async () => undefined)
  const ended = waits.during("the start", async () => {
    await waits.during("the recovery", () => inner.promise)
    await outer.promise
  })
  await vi.advanceTimersByTimeAsync(999)
  expect(logged).toEqual([])
  await vi.advanceTimersByTimeAsync(1)
  expect(logged).toEqual(["waiting for the start", "waiting for the recovery"])
  inner.resolve()
  await vi.advanceTimersByTimeAsync(0)
  outer.reject(new Error("failed"))
  await expect(ended).rejects.toThrow("failed")
  const start = "waiting for the start"
  expect(shown).toEqual([start, "waiting for the recovery", start, undefined])
  expect(logged.at(-1)).toMatch(/^waited [\d.]+ s for the start$/)
})
