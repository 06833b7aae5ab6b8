/** A fault of a program that runs on top of replicated data. */
import { expect, test } from "vitest"
import { openProblems } from "../../../node-agent/status/verdict/problems/open.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { answerAt } from "../world/status.ts"
import { isActive, ledger, setAt, settled, started } from "./setup.ts"

test("[CT10] a paused container degrades the status on each node and pages, and the service stays", () => {
  const world = started(calmConfigOf("1x2"))
  settled(world, () => setAt(world, 1).length === 2, 2_000)
  const detail = "the container db is paused"
  const expected = { cause: "unhealthy-container", detail, isUncertain: true, isImpairment: true } as const
  world.event(nodeId(1), { kind: "service-prechecked", service: ledger, expected })
  world.run(30_000)
  for (const answer of [answerAt(world, 1), answerAt(world, 2)]) {
    expect(judge(answer).state).toBe("degraded")
    expect(openProblems(answer)).toMatchObject([
      { kind: "service-impaired", text: expect.stringContaining(detail) },
    ])
  }
  expect(isActive(world, 1)).toBe(true)
  world.event(nodeId(1), { kind: "service-prechecked", service: ledger, expected: undefined })
  world.run(3_000)
  expect(judge(answerAt(world, 1)).state).toBe("healthy")
})
