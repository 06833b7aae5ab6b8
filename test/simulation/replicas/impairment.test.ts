/** A fault of a program that runs on top of replicated data. */
import { expect, test } from "vitest"
import { redactedStatus } from "../../../node-agent/control/witness/redaction.ts"
import { noSpace } from "../../../node-agent/core/step/replica.ts"
import { openProblems } from "../../../node-agent/status/verdict/problems/open.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { answerAt } from "../world/status.ts"
import { isActive, ledger, setAt, settled, started } from "./setup.ts"

test("[CT10] a paused container degrades the status on each node and pages, and the service stays", () => {
  const world = started(calmConfigOf("1x2"))
  settled(world, () => setAt(world, 1).length === 2, 2_000)
  const detail = "a container is paused: db"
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

test("[W27] the page for a full mirror is critical, and says so", () => {
  const config = calmConfigOf("1x2")
  const world = started(config)
  settled(world, () => setAt(world, 1).length === 2, 2_000)
  const notes = [
    { topic: noSpace, effect: "fault", text: "its mirror is full: about 0 MB are free" },
  ] as const
  world.event(nodeId(1), { kind: "replica-told", service: ledger, told: { kind: "notes", notes } })
  world.run(3_000)
  expect(openProblems(redactedStatus(answerAt(world, 1), config))).toMatchObject([
    { kind: "service-full", text: expect.stringMatching(/its mirror is full$/) },
    { kind: "replica-fault", text: expect.stringMatching(/its mirror is full$/) },
  ])
})
