// Commands with several steps are killed half-way, or their node is. The cluster of real processes finishes or undoes the
// change, or its status names the command that does.

import { copyFileSync, existsSync, renameSync } from "node:fs"
import { expect, it } from "vitest"
import { createNodeKey } from "../../../node-agent/host/files/key.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { quickSites, timeout, useLab } from "../lab.ts"
import { beginApply, runsAt, withBrake } from "./interrupted-apply.ts"

const lab = useLab({
  name: "interrupted-commands",
  sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
  hasWitness: true,
  timings: quickSites,
  configure: withBrake,
})

const at = ({ node }: Agent, ...words: readonly string[]) =>
  lab.cluster.quorumbeat(...words, "--runtime-dir", node.runtimeDirectory)

async function complains(agent: Agent, text: string): Promise<void> {
  let said = ""
  await waitFor({ what: text, limit: timeout, instead: () => said }, async () => {
    said = (await agent.complaints()).join("; ")
    return said.includes(text) || undefined
  })
}

it("[LC24] config apply is killed while the service stops: the status says so, and the cluster finishes the change", async () => {
  const [owner, other] = [lab.ownerAgent(), lab.neighbour(lab.ownerAgent())]
  const { command, ended, version, release, repeat } = await beginApply(lab, other)
  command.kill("SIGKILL")
  await ended
  await complains(owner, `the change to configuration version ${version} is in progress and stops`)
  expect(await at(owner, "check").catch(String)).toContain("QUORUMBEAT CRITICAL")
  release()
  await runsAt(lab, owner, version)
  await expect(repeat(owner)).rejects.toThrow("no differences")
})

it("[LC24] the node of config apply dies: the service runs as it was, and the command works on another node", async () => {
  const [owner, other] = [lab.ownerAgent(), lab.neighbour(lab.ownerAgent())]
  const { ended, version, release, repeat } = await beginApply(lab, other)
  await other.kill()
  expect(await ended).toBe(3)
  release()
  await runsAt(lab, owner, version - 1)
  expect(await repeat(owner)).toContain(`version ${version} is active`)
  await runsAt(lab, owner, version)
})

it("[LC15] a node dies in the middle of key rotate-node: it starts, and its status names the command", async () => {
  const agent = lab.neighbour(lab.ownerAgent())
  const { keyFile } = agent.node
  await agent.kill()
  renameSync(keyFile, `${keyFile}.previous`)
  createNodeKey(keyFile)
  copyFileSync(keyFile, `${keyFile}.next`)
  agent.start()
  await lab.statusWhen(agent, "the witness and all members", ({ witness, ring }) => {
    return witness.uplink === "ok" && ring?.members.length === 3
  })
  await complains(agent, "this node's key rotation is unfinished")
  await at(agent, "key", "rotate-node", keyFile)
  expect(existsSync(`${keyFile}.previous`)).toBe(false)
  await lab.cluster.healthy(timeout)
})
