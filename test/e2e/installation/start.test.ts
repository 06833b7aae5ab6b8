// The agent of a cluster of one node, as a user starts it. If any of its inputs is invalid, it reports everything that is
// wrong and starts nothing.

import { chmodSync, existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterEach, beforeEach, describe, expect, it } from "vitest"
import type { DurableState } from "../../../node-agent/core/step/durable.ts"
import { createNodeKey } from "../../../node-agent/host/files/key.ts"
import { readLease } from "../../../node-agent/host/files/lease.ts"
import { encodeState, stateFileName } from "../../../node-agent/host/files/state.ts"
import { serviceName as brandServiceName, nodeId } from "../../../protocol/units.ts"
import { serviceName } from "../../support/cluster/cluster-toml.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { timeout, useLab } from "../lab.ts"

const lab = useLab({
  name: "start",
  sites: [{ name: "a", nodes: ["a1"] }],
  hasWitness: false,
  starts: false,
  agentOptions: (directory) => ["--hook", hookIn(directory), "--scheduling", "none"],
  companions: ({ cluster: { layout } }) => {
    const change = "$QUORUMBEAT_CHANGE $QUORUMBEAT_SUBJECT $QUORUMBEAT_TO $QUORUMBEAT_OWNER"
    const script = `#!/bin/sh\necho "${change}" >>${reportedIn(layout.directory)}\n`
    writeFileSync(hookIn(layout.directory), script, { mode: 0o755 })
  },
})

const hookIn = (directory: string): string => join(directory, "hook")
/** The input that the hook received. */
const reportedIn = (directory: string): string => join(directory, "told")

const ended = (): Promise<true> =>
  waitFor({ what: "the agent ended", limit: timeout }, () => !lab.agent("a1").isRunning || undefined)

/** Starts the agent and waits for its end: the exit status and what it printed. */
async function failedStart(): Promise<{ readonly status: unknown; readonly message: string }> {
  const agent = lab.agent("a1")
  const { logFile } = agent.node
  writeFileSync(logFile, "")
  agent.start()
  const { pid } = agent
  await ended()
  return { status: lab.exitStatus(pid), message: readFileSync(logFile, "utf8") }
}

describe("an agent does not start", () => {
  let stateBefore: readonly string[] = []
  let toml = ""

  beforeEach(() => {
    stateBefore = readdirSync(lab.agent("a1").node.stateDirectory)
    toml = readFileSync(lab.cluster.layout.configFile, "utf8")
  })

  afterEach(() => {
    const { node } = lab.agent("a1")
    writeFileSync(lab.cluster.layout.configFile, toml)
    // Nothing was started, nothing left behind: no lock, no socket, no lease.
    expect(readdirSync(node.stateDirectory)).toEqual(stateBefore)
    expect(existsSync(node.runtimeDirectory)).toBe(false)
  })

  it("with a configuration that has errors: each is named, with its line", async () => {
    const { configFile } = lab.cluster.layout
    const broken = toml
      .replace('profile = "industrial"', 'profile = "industrious"')
      .replace('site = "a"', 'site = "b"')
      .replace('proof = "self-lease"', 'proof = "self-lease"\nprof = 1')
      .concat('\n[[node]]\nid = 11\nname = "a2"\n')
    writeFileSync(configFile, broken)
    const { status, message } = await failedStart()
    expect(status).toBe(2)
    const lines = broken.split("\n")
    const lineOf = (text: string): number => lines.findIndex((line) => line.includes(text)) + 1
    for (const [text, complaint] of [
      ["industrious", 'profile: found "industrious", expected'],
      ["prof = 1", "service[0].prof: unknown key"],
      ['site = "b"', 'node[0].site: found "b", expected'],
    ] as const) {
      expect(message).toContain(`${configFile}:${lineOf(text)}:1: ${complaint}`)
    }
    expect(message).toContain("node[1].id: found 11, which is already used by node[0].id")
  })

  it("with timings that break a rule: the key is named with a value that works", async () => {
    writeFileSync(lab.cluster.layout.configFile, toml.replace(/^lease_ms = .*$/m, "lease_ms = 300"))
    const { status, message } = await failedStart()
    expect(status).toBe(2)
    expect(message).toMatch(/timings\.lease_ms: .*T1/)
    expect(message).toMatch(/lease_ms is too short.*Set (it to|lease_ms =) \d+/)
  })

  it.each(["node's key", "ring key"])("with a %s that others can read", async (which) => {
    const { ringKeyFile, keyFile } = lab.agent("a1").node
    const file = which === "ring key" ? ringKeyFile : keyFile
    chmodSync(file, 0o440)
    const { status, message } = await failedStart()
    chmodSync(file, 0o400)
    expect(status).toBe(2)
    expect(message).toContain(file)
    expect(message).toMatch(/chmod/)
  })

  it("with the key of another node", async () => {
    const { keyFile } = lab.agent("a1").node
    const own = `${keyFile}.own`
    renameSync(keyFile, own)
    createNodeKey(keyFile)
    const { status, message } = await failedStart()
    renameSync(own, keyFile)
    expect(status).toBe(2)
    expect(message).toContain("not the key of node a1")
  })
})

describe("an agent exits before it has joined a ring", () => {
  it("[D4] with the state of another node", async () => {
    const file = join(lab.agent("a1").node.stateDirectory, stateFileName)
    const own = readFileSync(file, "utf8")
    const state: DurableState = JSON.parse(own.split("\n")[0] ?? "")
    writeFileSync(file, encodeState({ ...state, node: nodeId(2) }))
    const { status, message } = await failedStart()
    writeFileSync(file, own)
    expect(status).toBe(1)
    expect(message).toMatch(
      /^quorumbeat: .*: belongs to node 2 of cluster start, not to node 11 of start; give each node its own/,
    )
  })

  it("[H10] with the profile energy where SCHED_FIFO is not to be had", async () => {
    const { configFile } = lab.cluster.layout
    const toml = readFileSync(configFile, "utf8")
    writeFileSync(configFile, toml.replace('"industrial"', '"energy"').replace(/^lease_ms = .*$/m, ""))
    const { status, message } = await failedStart()
    writeFileSync(configFile, toml)
    expect(status).toBe(1)
    expect(message).toContain(
      "profile energy requires SCHED_FIFO, which was denied (switched off by --scheduling none)",
    )
  })
})

it("[H18] has every right on its own, runs its service, notifies its hook of each change, and shuts down cleanly on SIGTERM", async () => {
  const agent = lab.agent("a1")
  agent.start()
  const status = await lab.statusWhen(agent, "its service runs", ({ services }) =>
    services.every(({ state }) => state === "running"),
  )
  expect(status).toMatchObject({ membership: "operational", services: [{ name: serviceName, owner: "a1" }] })
  await waitFor({ what: "a write", limit: timeout }, () => lab.ledger.last())
  const reported = () => readFileSync(reportedIn(lab.cluster.layout.directory), "utf8").split("\n")
  await waitFor(
    { what: "the hook is told", limit: timeout },
    () => reported().includes(`service ${serviceName} running a1`) || undefined,
  )
  expect(reported()).toContain("voice a held ")

  const { pid } = agent
  agent.signal("SIGTERM")
  await ended()
  expect(lab.exitStatus(pid)).toBe(0)
  expect(reported()).toContain(`service ${serviceName} stopped `)
  const { runtimeDirectory, ledgerDirectory } = agent.node
  expect(existsSync(join(ledgerDirectory, "acting"))).toBe(false)
  expect(readLease(runtimeDirectory, brandServiceName(serviceName))?.deadline).toBeUndefined()
})
