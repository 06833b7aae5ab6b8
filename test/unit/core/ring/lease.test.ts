/** SPEC L1: a lease that expired before the token came back is logged, even if the membership stays. */
import { expect, test } from "vitest"
import { acceptToken, firstToken } from "../../../../node-agent/core/ring/token.ts"
import { oneSite } from "../../../support/config-builder.ts"
import { configOf } from "../../../support/layouts.ts"
import { nodeInView, stepAt } from "../node-builder.ts"

/** Returns the log of a node that receives the token at `now`. Its lease ends at 1400. */
function logged(now: number): readonly unknown[] {
  const node = nodeInView(configOf("1x3", oneSite(3)), [1, 2, 3])
  if (node.ring === undefined) throw new Error("it has a ring")
  const step = stepAt(node, now)
  expect(acceptToken(step, undefined, { ...firstToken(node.ring), number: 6 })).toBeDefined()
  return step.effects.flatMap((effect) => (effect.kind === "log" ? [[effect.event, effect.fields]] : []))
}

test("[L1] a token after the lease has expired is logged", () => {
  expect(logged(1437)).toEqual([["ring-lease-lapsed", { for_ms: 37 }]])
})

test("[L1] a token before the lease expires is not logged", () => {
  expect(logged(1400)).toEqual([])
})
