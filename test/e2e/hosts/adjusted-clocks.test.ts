// Nodes whose CLOCK_MONOTONIC runs at different rates, as far apart as time daemons can make them (SPEC Q6): the service's
// own log shows who wrote when.

import { dirname, join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { describe, expect, it } from "vitest"
import { AdjustedClock, compilePreload } from "../../support/adjusted-clock/adjusted-clock.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import type { NodeLayout } from "../../support/cluster/layout.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { patch } from "../../support/removed-rules.ts"
import { Lab, type LabPlan, timeout, useLab } from "../lab.ts"

/** In ppm. */
const slowest = -100_000
const fastest = 100_000

const clocks = new Map<string, AdjustedClock>()
let preload: string | undefined

/** By its folder, because two clusters have nodes of the same names. */
function clockOf({ directory }: NodeLayout): AdjustedClock {
  const clock = clocks.get(directory) ?? new AdjustedClock(join(directory, "clock"))
  clocks.set(directory, clock)
  return clock
}

const plan: LabPlan = {
  name: "adjusted-clocks",
  sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
  hasWitness: false,
  // Of the longest lease, a tenth is longest.
  profile: "relaxed",
  environment: (node) => {
    preload ??= compilePreload(dirname(node.directory))
    return clockOf(node).environment(preload)
  },
}

/** Kills the owner's agent while the clock of its service is slow and those of the others are fast. */
async function loseOwner(lab: Lab): Promise<Agent> {
  const victim = lab.ownerAgent()
  clockOf(victim.node).adjust(slowest)
  for (const other of lab.others(victim)) clockOf(other.node).adjust(fastest)
  await sleep(1_500)
  await victim.kill()
  return victim
}

describe("[Q2] [Q6] clocks that time daemons adjust", () => {
  const lab = useLab(plan)

  it("run at different rates while nothing fails: nothing moves", async () => {
    const before = lab.owner()
    for (const [index, ppm] of [slowest, fastest, -40_000].entries()) {
      const agent = lab.cluster.agents[index]
      if (agent !== undefined) clockOf(agent.node).adjust(ppm)
    }
    // Two leases.
    await lab.undisturbed(before, 4_000)
    const answers = await Promise.all(lab.cluster.agents.map((agent) => agent.status()))
    expect(answers.map((answer) => answer?.host.clock?.rights)).toEqual(["raw", "raw", "raw"])
    const rates = answers.map((answer) => Math.round((answer?.host.clock?.adjustment_ppm ?? 0) / 10_000))
    expect(rates).toEqual([-10, 10, -4])
  })

  it("[A15] are reported by the node whose clock is slower than one time daemon can make it", async () => {
    const agent = lab.ownerAgent()
    clockOf(agent.node).adjust(-200_000)
    await waitFor(
      { what: `a degraded status of ${agent.name}`, limit: timeout },
      async () =>
        (await agent.complaints()).includes(`${agent.name}: the clock was slowed too far`) || undefined,
    )
    clockOf(agent.node).adjust(0)
  })

  it("slow an owner that dies, and speed up its successors: no split brain", async () => {
    const before = lab.owner()
    await loseOwner(lab)
    await lab.succession(before, before.at)
  })
})

it("without [Q2], with rights on the adjusted clock, two owners write at once", async () => {
  const removedRule = patch(
    "node-agent/host/kernel/clock.ts",
    "if (native === undefined) return undefined",
    "if (native !== undefined) return undefined",
  )
  const workplace = await createWorkplace("adjusted", [removedRule])
  const lab = new Lab({ ...plan, program: workplace.program })
  try {
    await lab.open()
    await lab.restore()
    const { at, node } = lab.owner()
    await loseOwner(lab)
    await lab.cluster.succession([node], at, timeout)
    const what = "two nodes that write at once"
    await waitFor({ what, limit: timeout }, () => lab.ledger.violations()[0])
  } finally {
    await lab.close()
    removeWorkplace(workplace)
  }
})
