// `quorumbeat node remove` on clusters of real processes, from three nodes to one. After each test the lab checks
// that the service never had two owners.

import { setTimeout as sleep } from "node:timers/promises"
import { describe, expect, it } from "vitest"
import type { Agent } from "../../support/cluster/agent.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { type Lab, quickSites, timeout, useLab } from "../lab.ts"

const sites = [{ name: "a", nodes: ["a1", "a2", "a3"] }]

/** The output, also of a command that fails. */
function on(lab: Lab, name: string, words: string): Promise<string> {
  const { runtimeDirectory } = lab.agent(name).node
  return lab.cluster.quorumbeat(...words.split(" "), "--runtime-dir", runtimeDirectory).catch(String)
}

async function started(lab: Lab): Promise<void> {
  for (const agent of lab.cluster.agents) agent.start()
  await lab.settled()
}

async function runsOn(lab: Lab, name: string): Promise<void> {
  const from = now()
  await waitFor({ what: `a write of ${name}`, limit: timeout }, () =>
    lab.ledger.first(from, ({ node }) => node === name),
  )
}

function exited(agent: Agent): Promise<true> {
  return waitFor({ what: `the exit of ${agent.name}`, limit: timeout }, () => !agent.isRunning || undefined)
}

/** Starts removed nodes with the state that they had, while `name` runs the service. */
async function stayPassive(lab: Lab, name: string, removed: readonly string[]): Promise<void> {
  await runsOn(lab, name)
  const from = now()
  for (const each of removed) lab.agent(each).start()
  await sleep(3_000)
  for (const each of removed)
    expect((await lab.agent(each).status())?.status.rights.voice.held).not.toBe(true)
  expect(lab.ledger.first(from, ({ node }) => node !== name)).toBeUndefined()
  await runsOn(lab, name)
}

describe("[LC2] without a witness", () => {
  const lab = useLab({ name: "removing", sites, hasWitness: false, timings: quickSites, starts: false })

  it("removes the running owner, and then the running tie-breaker", async () => {
    await started(lab)
    expect(await on(lab, "a1", "node remove a1 --yes")).toContain("on another node, such as a2, a3")
    expect(await on(lab, "a2", "node remove a1")).toContain("if you are sure, add --yes")
    expect((await lab.statusOf(lab.agent("a1"))).node.standby).toBe(false)
    await on(lab, "a2", "node standby a3")
    await on(lab, "a2", "node standby a2")
    expect(await on(lab, "a2", "node remove a1 --yes")).toContain("no other node of the site can take it")
    await on(lab, "a2", "node online a2")
    const first = await on(lab, "a2", "node remove a1 --yes")
    expect(first).toMatch(/^warning: this change loses the automatic failover of ledger/)
    expect(first).toContain("tie_breaker none -> a2")
    expect(first).toMatch(/ledger runs on a2.*systemctl disable --now quorumbeat/s)
    await exited(lab.agent("a1"))
    expect(await on(lab, "a2", "node remove a1 --yes")).toContain("has no node a1, only a2, a3")
    await on(lab, "a2", "node online a3")
    const second = await on(lab, "a3", "node remove a2 --yes")
    expect(second).toContain("a2 is no longer a node")
    await exited(lab.agent("a2"))
    await stayPassive(lab, "a3", ["a1", "a2"])
  })
})

describe("[LC2] with a witness", () => {
  const lab = useLab({
    name: "removing-witness",
    sites,
    hasWitness: true,
    timings: quickSites,
    starts: false,
    configure: (toml) => toml.replace(/^proof = .*\n(self_lease_margin_ms = .*\n)?/m, 'proof = "operator"\n'),
  })

  it("removes a crashed owner only if it is confirmed to be off, and a stopped node without that", async () => {
    await started(lab)
    await lab.agent("a1").kill()
    await lab.statusWhen(lab.agent("a2"), "blocked", ({ services }) => services[0]?.state === "blocked")
    expect(await on(lab, "a2", "node remove a1 --yes")).toContain("repeat the command with --is-off")
    expect((await lab.statusOf(lab.agent("a2"))).configuration.version).toBe(1)
    const first = await on(lab, "a2", "node remove a1 --yes --is-off")
    expect(first).toMatch(/confirmed that a1 runs nothing.*a1 is no longer a node/s)
    await runsOn(lab, "a2")
    await lab.agent("a3").stop(timeout)
    const second = await on(lab, "a2", "node remove a3 --yes")
    expect(second).toContain("a3 is no longer a node")
    expect(second).not.toContain("confirmed")
    await stayPassive(lab, "a2", ["a1", "a3"])
  })
})
