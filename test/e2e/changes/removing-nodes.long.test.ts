// `quorumbeat node remove` is killed after each of its phases and repeated, and removes a node of a second site.

import { spawn } from "node:child_process"
import { once } from "node:events"
import { writeFileSync } from "node:fs"
import { describe, expect, it } from "vitest"
import { type Lab, quickSites, twoByTwo, useLab } from "../lab.ts"
import { flag, operatorOf } from "../rehearse/operator.ts"

/** Runs the command, and kills it as soon as its output matches `last`. */
async function remove(lab: Lab, at: string, node: string, last?: RegExp): Promise<string> {
  const words = ["node", "remove", node, "--yes", "--runtime-dir", lab.agent(at).node.runtimeDirectory]
  const child = spawn(process.execPath, [lab.program, ...words])
  let output = ""
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (part) => {
      output += part
      if (last?.test(output)) child.kill("SIGKILL")
    })
  await once(child, "close")
  return output
}

async function started(lab: Lab): Promise<void> {
  for (const agent of lab.cluster.agents) agent.start()
  await lab.settled()
}

describe("[LC23] a pair without a witness", () => {
  const sites = [{ name: "a", nodes: ["a1", "a2"], tieBreaker: "a1" }]
  const lab = useLab({
    name: "removing-killed",
    sites,
    hasWitness: false,
    timings: quickSites,
    starts: false,
  })

  it("loses its owner and tie-breaker, although the command is killed three times", async () => {
    await started(lab)
    for (const last of [/version 2 is active/, /is in standby/, /stopping the agent/])
      expect(await remove(lab, "a2", "a1", last)).toMatch(last)
    expect(await remove(lab, "a2", "a1")).toContain("a1 is no longer a node")
    await lab.settled([lab.agent("a2")])
  })
})

describe("[LC2] two sites", () => {
  const lab = useLab({
    name: "removing-sites",
    sites: twoByTwo,
    hasWitness: true,
    timings: quickSites,
    starts: false,
  })

  it("a running node of the standby site is removed from the active one, and the service stays as it is", async () => {
    await started(lab)
    const before = lab.owner()
    const [, leaving = ""] = lab.cluster
      .agentsOf(lab.otherSite(lab.ownerAgent().node.site))
      .map(({ name }) => name)
    expect(await remove(lab, before.node, leaving)).toMatch(/shut down cleanly.*is no longer a node/s)
    await lab.settled(lab.others(lab.agent(leaving)))
    expect(lab.owner()).toMatchObject({ node: before.node, epoch: before.epoch })
  })
})

describe("[LC2] a dependent that does not start on the next node", () => {
  const lab = useLab({
    name: "removing-aborted",
    sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
    hasWitness: false,
    services: (layout) => [flag("cache", layout, { only_with: ["ledger"], after: ["ledger"] })],
  })
  const { run, placed, placement, broken } = operatorOf(lab)

  it("returns with the service that it needs", async () => {
    const usual = ["cache a1 -", "ledger a1 -"]
    if (!(await placement("a1")).includes("ledger a1 -")) await run("a1", "service move ledger a1 --once")
    await placed("a1", usual)
    writeFileSync(broken("a2"), "")
    const output = await remove(lab, "a2", "a1")
    expect(await placement("a2")).toEqual(usual)
    expect(output).toMatch(/moving ledger back to a1.*cache did not move \(/s)
  })
})
