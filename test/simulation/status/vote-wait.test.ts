/** The survivor of a pair has to wait for a vote of the witness that the lost node held (SPEC W11). */
import { expect, test } from "vitest"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { configOf } from "../../support/layouts.ts"
import { answerWith } from "../world/status.ts"
import { World } from "../world/world.ts"

test("the status says how long the survivor of a pair waits for the witness's vote", () => {
  const world = new World(configOf("1x2", { timings: { voice_ttl_ms: 20_000 } }), { seed: 1 })
  const status = () => statusOf(world.core(2), world.core(2).steppedAt)
  world.start()
  world.run(30_000)
  expect(status().rights.voice.witness_vote_free_in_ms).toBeUndefined()
  world.kill(2)
  world.run(5_000)
  expect(world.active("ledger")).toEqual([1])
  world.kill(1)
  world.start(2)
  world.run(8_000)

  const wait = status().rights.voice.witness_vote_free_in_ms ?? 0
  const answer = answerWith(status())
  expect(judge(answer).faults[0]?.fix).toContain(
    `If they are down, the vote is free in ${Math.ceil(wait / 1_000)} s`,
  )
  expect(world.runUntil(() => status().rights.voice.held, wait - 500)).toBe(false)
  expect(world.runUntil(() => status().rights.voice.held, 5_000)).toBe(true)
  expect(status().rights.voice.witness_vote_free_in_ms).toBeUndefined()
})

test("[V12] the status names a lost record as the reason why the survivor has no quorum", () => {
  const world = new World(configOf("1x2"), { seed: 1 })
  world.start()
  world.run(5_000)
  world.kill(1, 2)
  world.loseDisk(2)
  world.start(2)
  world.run(5_000)
  const status = statusOf(world.core(2), world.core(2).steppedAt)
  const answer = answerWith(status)
  expect(judge(answer).faults[0]?.fix).toContain("state.json is lost or outdated (n2)")
})
