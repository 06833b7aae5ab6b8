// Real agents and a real witness, with no `group_wait`: what a reboot sends, and what it does not.

import { describe, expect, it } from "vitest"
import { timeout } from "../../support/cluster/lab.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { useLab } from "../lab.ts"

const lab = useLab({
  name: "planned",
  sites: [{ name: "a", nodes: ["a1", "a2"] }],
  hasWitness: true,
  alertRules: '[kind.node-down]\nclear = "0s"\n',
})

function operator(...words: readonly string[]): Promise<string> {
  const { configFile, credentialFile } = lab.cluster.layout
  return lab.cluster.quorumbeat(
    "alerts",
    ...words,
    "--config",
    configFile,
    "--credential-file",
    credentialFile,
  )
}

/** Waits until the witness lists the node as down, or no longer does. */
async function listed(node: string, isDown: boolean): Promise<void> {
  await waitFor({ what: `node ${node} down: ${isDown}`, limit: timeout }, async () =>
    (await operator("list")).includes(`node ${node} is down`) === isDown ? true : undefined,
  )
}

/** A busy machine may cause warnings of its own. */
function pages(): readonly string[] {
  const all = lab.cluster.receiver.alerts.filter(({ type }) => type === "incident.opened")
  return all.filter(({ kind }) => kind !== "node-late").map(({ kind, subject }) => `${kind} ${subject}`)
}

async function paged(page: string): Promise<void> {
  const instead = (): string => pages().join(", ")
  await waitFor({ what: page, limit: timeout, instead }, () => (pages().includes(page) ? true : undefined))
}

describe("[A10] a node that leaves", () => {
  it("pages nobody when it is stopped cleanly, with or without the service", async () => {
    const owner = lab.ownerAgent()
    for (const agent of [lab.neighbour(owner), owner]) {
      await agent.stop(timeout)
      await listed(agent.name, true)
      // Longer than a link must be down before its incident opens.
      await new Promise((resolve) => setTimeout(resolve, 7_000))
      agent.start()
      await lab.settled()
      await listed(agent.name, false)
    }
    expect(pages()).toEqual([])
  }, 120_000)

  it("pages nobody when it is lost in standby, but does when it crashes while it is online", async () => {
    const owner = lab.ownerAgent()
    const other = lab.neighbour(owner)
    const node = (verb: string) =>
      lab.cluster.quorumbeat("node", verb, other.name, "--runtime-dir", owner.node.runtimeDirectory)
    await node("standby")
    await other.kill()
    await listed(other.name, true)
    other.start()
    await listed(other.name, false)
    await node("online")
    await lab.settled()
    expect(pages()).toEqual([])
    await other.kill()
    await paged(`node-down node ${other.name}`)
  }, 120_000)

  it("pages for the service if it is stopped cleanly and no other node may run it", async () => {
    const owner = lab.ownerAgent()
    const other = lab.neighbour(owner)
    const node = (verb: string) =>
      lab.cluster.quorumbeat("node", verb, other.name, "--runtime-dir", other.node.runtimeDirectory)
    await node("standby")
    await owner.stop(timeout)
    await waitFor({ what: "the service is down", limit: timeout, instead: () => pages().join(", ") }, () =>
      pages().find((page) => page.startsWith("service-down")),
    )
    await node("online")
  }, 120_000)
})
