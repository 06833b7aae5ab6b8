// The order in which the control process handles the messages of one chunk.

import { setImmediate as nextTurn } from "node:timers/promises"
import { expect, it } from "vitest"
import type { ToControl } from "../../../../node-agent/control/messages.ts"
import { UrgentFirst } from "../../../../node-agent/control/services/urgent-first.ts"

async function handled(...kinds: readonly string[]): Promise<readonly string[]> {
  const order: string[] = []
  const inbox = new UrgentFirst((each) => order.push(each.kind === "effect" ? each.effect.kind : each.kind))
  for (const kind of kinds)
    inbox.push((kind.includes("-") ? { kind: "effect", effect: { kind } } : { kind }) as ToControl)
  await nextTurn()
  return order
}

it("a start overtakes log lines and the state for the status", async () => {
  expect(await handled("log", "state", "start-service", "trace")).toEqual([
    "start-service",
    "log",
    "state",
    "trace",
  ])
})

it("all other messages keep their order", async () => {
  const kinds = ["state", "answer", "log", "post-summary", "state", "reconfigure", "start-service", "log"]
  expect(await handled(...kinds)).toEqual(kinds)
})
