import { expect, test } from "vitest"
import { AnswerTimes } from "../../../../node-agent/control/witness/answer-times.ts"
import { adjustedInstant } from "../../../../protocol/units.ts"

function timesOf(...posts: readonly (readonly [sent: number, arrived: number])[]): readonly number[] {
  const times = new AnswerTimes()
  for (const [sent, arrived] of posts) times.note(adjustedInstant(sent), adjustedInstant(arrived))
  return times.slowestFirst
}

test("posts that one outage delays count as one slow answer", () => {
  expect(timesOf([0, 20], [4_000, 6_700], [1_000, 6_728], [7_000, 7_030])).toEqual([5_728, 30, 20])
})

test("a witness that is always slow has several slow answers, even if the posts overlap", () => {
  expect(timesOf([0, 3_000], [2_000, 5_000], [4_000, 7_000])).toEqual([3_000, 3_000])
})
