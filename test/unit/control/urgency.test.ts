/** SPEC H11.5: the control process has real-time priority only for a bounded time. */
import { expect, onTestFinished, test, vi } from "vitest"
import { Urgency } from "../../../node-agent/control/urgency.ts"

/** Makes a request at each of these ms, and returns for each ms whether the process had the priority. */
function urgentAt(requests: (at: number) => boolean, duration: number): readonly boolean[] {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] })
  onTestFinished(() => void vi.useRealTimers())
  let isUrgent = false
  const urgency = new Urgency((next) => {
    isUrgent = next
  })
  return Array.from({ length: duration }, (_, at) => {
    if (requests(at)) urgency.request()
    const now = isUrgent
    vi.advanceTimersByTime(1)
    return now
  })
}

test("[H11] one order lends the priority for 100 ms", () => {
  const urgent = urgentAt((at) => at === 10, 500)
  expect([urgent.indexOf(true), urgent.lastIndexOf(true)]).toEqual([10, 109])
})

test("[H11] a start shortly before the priority of its preparation ends keeps it", () => {
  expect(urgentAt((at) => at === 0 || at === 99, 500).indexOf(false)).toBe(200)
})

test("[H11] endless orders get 300 ms of each second", () => {
  expect(urgentAt(() => true, 5_000).filter(Boolean)).toHaveLength(1_500)
})
