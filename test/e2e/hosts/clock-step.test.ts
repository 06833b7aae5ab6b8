// Wall clocks that are set while everything runs (by NTP or an operator): no right depends on them.
// Uses libfaketime, which leaves CLOCK_MONOTONIC alone here.

import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, it } from "vitest"
import type { Agent } from "../../support/cluster/agent.ts"
import type { NodeLayout } from "../../support/cluster/layout.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { fakeTimeLibrary } from "../../support/needs.ts"
import { quickSites, timeout, ttlWaited, useLab } from "../lab.ts"

const clockFile = ({ directory }: NodeLayout): string => join(directory, "clock")

function setClock(node: NodeLayout, offset: number): void {
  writeFileSync(clockFile(node), `${offset < 0 ? "" : "+"}${offset}s\n`)
}

/** How far the agent's own wall clock is from this process's, in seconds, as its last health sample had it. */
function deviation({ node }: Agent): number {
  // The last piece is a line that is still being written, or nothing.
  const line = readFileSync(node.traceFile, "utf8")
    .split("\n")
    .slice(0, -1)
    .findLast((each) => each.includes('"kind":"health-sampled"'))
  const wall: number = line === undefined ? Number.NaN : JSON.parse(line).event.wall
  return Math.round((wall - Date.now()) / 1_000)
}

function seesClock(agent: Agent, offset: number): Promise<boolean> {
  const what = `${agent.name}: its wall clock is ${offset} s off`
  const instead = (): string => `${deviation(agent)} s`
  return waitFor(
    { what, limit: timeout, interval: 200, instead },
    () => Math.abs(deviation(agent) - offset) < 10 || undefined,
  )
}

describe("[Q4] the wall clocks of the nodes", () => {
  const lab = useLab({
    name: "clock-step",
    sites: [
      { name: "north", nodes: ["n1", "n2"] },
      { name: "south", nodes: ["s1"] },
    ],
    hasWitness: true,
    timings: quickSites,
    environment: (node) => {
      setClock(node, 0)
      return {
        LD_PRELOAD: fakeTimeLibrary() ?? "",
        FAKETIME_TIMESTAMP_FILE: clockFile(node),
        FAKETIME_NO_CACHE: "1",
        DONT_FAKE_MONOTONIC: "1",
        FAKETIME_DONT_FAKE_MONOTONIC: "1",
      }
    },
  })

  it("are set, each by a different offset, while the WAN is cut, and then the other way: nothing moves", async () => {
    const before = lab.owner()
    const { agents, network } = lab.cluster
    const setClocks = async (offsets: readonly number[]): Promise<void> => {
      for (const [index, { node }] of agents.entries()) setClock(node, offsets[index] ?? 0)
      for (const [index, agent] of agents.entries()) await seesClock(agent, offsets[index] ?? 0)
    }
    await network.setWan("cut")
    await setClocks([120, -86_400, 3_600])
    await lab.undisturbed(before, ttlWaited + 1_000)
    await setClocks([-120, 86_400, -3_600])
    await lab.undisturbed(before, 2_000)
    await setClocks([0, 0, 0])
    await lab.undisturbed(before, 1_000)
  })
})
