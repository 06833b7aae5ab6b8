import { expect, it } from "vitest"
import { takeoverLines } from "../../../../node-agent/cli/explain/service.ts"
import { instant } from "../../../../protocol/units.ts"

it("[S33] after an early assignment, the wait for the leases is not counted as the start", () => {
  const takeover = {
    ...{ from: "a1", to: "a2", epoch: "0.0.2.4", lastHeard: instant(0) },
    left: { at: instant(100), reason: "successor-silent" },
    view: { at: instant(105), members: ["a2", "a3"], quorum: "majority-alone", activeAt: instant(400) },
    ...{ assignedAt: instant(106), ranAt: instant(420) },
  } as const
  expect(takeoverLines("web", takeover, String).slice(-4)).toEqual([
    "  +106 ms  web was assigned to a2 (epoch 0.0.2.4)",
    "  +400 ms  the previous membership's leases expired",
    "  +420 ms  it was running",
    expect.stringContaining("(295 ms) was spent waiting for the previous membership's leases"),
  ])
})
