// A real kernel with an emulated hardware watchdog, and the real agent in it: one of the faults that
// `npm run test:vm` goes through.

import { describe, expect, it } from "vitest"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { makeImage } from "../../vm/image.ts"
import { runMachine } from "../../vm/machine.ts"
import { nameOf, scenarios } from "../../vm/scenarios.ts"
import { judge } from "../../vm/verdict.ts"

const scenario = scenarios.find((each) => nameOf(each) === "i6300esb:stop")

describe("a virtual machine with a watchdog", () => {
  it("[WD2] is reset when the agent in it hangs", { timeout: 400_000 }, async () => {
    if (scenario === undefined) throw new Error("no such scenario")
    const workplace = await createWorkplace("vm")
    try {
      const outcome = await runMachine(makeImage(workplace.program, workplace.directory), scenario)
      expect({ complaints: judge(scenario, outcome), lines: outcome.lines }).toEqual({
        complaints: [],
        lines: outcome.lines,
      })
    } finally {
      removeWorkplace(workplace)
    }
  })
})
