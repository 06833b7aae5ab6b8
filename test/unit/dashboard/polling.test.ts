import { expect, test } from "vitest"
import { Polling } from "../../../worker/portable/dashboard/polling.ts"

const every = 15_000
const minute = 60_000

function pollsOf(polling: Polling, from: number, until: number): number {
  let polls = 0
  for (let now = from + every; now <= until; now += every) polls += Number(polling.isDue(now))
  return polls
}

test("a page that is left open polls once a minute, is not stale between polls, and speeds up when it is used", () => {
  const polling = new Polling({ kind: "poll", path: "data", every, idleEvery: minute }, 0)
  expect(pollsOf(polling, 0, 9 * minute)).toBe(36)
  expect(polling.staleAfter(minute)).toBe(minute)
  pollsOf(polling, 9 * minute, 10 * minute)
  expect(pollsOf(polling, 10 * minute, 70 * minute)).toBe(60)
  expect(polling.staleAfter(minute)).toBe(105_000)
  polling.noteUse(70 * minute)
  expect(pollsOf(polling, 70 * minute, 71 * minute)).toBe(4)
  expect(polling.staleAfter(minute)).toBe(minute)
})
