// Real agents with a service without resources, `quorumbeat holds`, and commands without `monitor`.

import { spawnSync } from "node:child_process"
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from "node:fs"
import { basename, dirname, join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { holds } from "../../../node-agent/cli/holds.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { timeout, useLab } from "../lab.ts"
import { operatorOf } from "../rehearse/operator.ts"

const lab = useLab({
  name: "jobs",
  sites: [{ name: "site", nodes: ["a1", "a2", "a3"] }],
  hasWitness: false,
  hasLedger: false,
  services: ({ directory }) => {
    const note = [
      "/bin/sh",
      "-c",
      `echo $QUORUMBEAT_ACTION >>${directory}/$QUORUMBEAT_SERVICE-$QUORUMBEAT_NODE`,
    ]
    const resources = [{ kind: "command", name: "script", start: note, stop: note }]
    return [
      { name: "jobs", resources: [] },
      { name: "notify", keys: { proof: "self-lease", self_lease_margin_ms: 50, nodes: ["a1"] }, resources },
      { name: "everywhere", keys: { clone: true }, resources },
    ]
  },
})
const { run } = operatorOf(lab)

function actions(service: string): readonly string[] {
  const file = join(lab.cluster.layout.directory, `${service}-a1`)
  return existsSync(file) ? readFileSync(file, "utf8").trim().split("\n") : []
}

async function holder(): Promise<Agent> {
  const { agents } = lab.cluster
  let statuses: readonly (number | null)[] = []
  const ask = async () => {
    statuses = await Promise.all(agents.map(async ({ name }) => (await run(name, "holds jobs")).status))
    return statuses.toSorted()
  }
  await expect.poll(ask, { timeout }).toEqual([0, 1, 1])
  return lab.agent(agents[statuses.indexOf(0)]?.name ?? "")
}

it("[H7] a command without monitor survives a restart of the control process, and is stopped after a crash", async () => {
  const agent = lab.agent("a1")
  const isRunning = async () => /running.*script \(not monitored\)/.test((await run("a1", "status")).output)
  await expect
    .poll(() => [actions("notify"), actions("everywhere")], { timeout })
    .toEqual([["start"], ["start"]])
  await expect.poll(() => agent.complaints(), { timeout }).toEqual([])
  const before = agent.controlPid
  agent.signalControl("SIGKILL")
  await expect.poll(() => agent.controlPid ?? before, { timeout }).not.toBe(before)
  await lab.settled()
  await expect.poll(isRunning, { timeout }).toBe(true)
  await expect.poll(() => agent.complaints(), { timeout }).toEqual([])
  expect([actions("notify"), actions("everywhere")]).toEqual([["start"], ["start"]])
  await agent.kill()
  agent.start()
  await expect.poll(() => actions("notify"), { timeout }).toEqual(["start", "stop", "start"])
  expect(actions("everywhere")).toEqual(["start"])
})

it("holds is silent for yes and no, and fails with a reason for anything else", async () => {
  const agent = await holder()
  expect(await run(agent.name, "holds jobs")).toEqual({ status: 0, output: "" })
  expect(await run(lab.neighbour(agent).name, "holds jobs")).toEqual({ status: 1, output: "" })
  for (const [line, text] of [
    ["holds job", "this node has no service job"],
    ["holds ../jobs", "expected a name"],
    ["holds", "SERVICE"],
  ] as const)
    expect(await run("a1", line)).toEqual({ status: 255, output: expect.stringContaining(text) })
  // Other users cannot reach the test's own directories.
  const copy = mkdtempSync("/tmp/quorumbeat-holds-")
  onTestFinished(() => rmSync(copy, { recursive: true }))
  cpSync(dirname(lab.program), copy, { recursive: true })
  for (const directory of [copy, dirname(agent.node.runtimeDirectory)]) chmodSync(directory, 0o755)
  const words = [
    join(copy, basename(lab.program)),
    "holds",
    "jobs",
    "--runtime-dir",
    agent.node.runtimeDirectory,
  ]
  const asNobody = spawnSync(process.execPath, words, { uid: 65_534, gid: 65_534, encoding: "utf8" })
  expect(asNobody).toMatchObject({ status: 0, stderr: "" })
})

const noAgent = { status: 255, output: expect.stringContaining("the agent is not running") }

it.each(["SIGKILL", "SIGSTOP"] as const)("[H24] two nodes never both say yes after %s", async (signal) => {
  const old = await holder()
  // In this process, an answer takes microseconds, so a short overlap would be seen.
  const saysYes = async ({ node }: Agent) =>
    (await holds.run(["jobs", "--runtime-dir", node.runtimeDirectory]).catch(() => 255)) === 0
  old.signalGroup(signal)
  const isTakenOver = async () => (await Promise.all(lab.others(old).map(saysYes))).includes(true)
  await expect.poll(isTakenOver, { timeout, interval: 1 }).toBe(true)
  expect(await Promise.all([saysYes(old), run(old.name, "holds jobs")])).toEqual([false, noAgent])
  if (signal === "SIGKILL") return
  old.wake()
  for (let round = 0; round < 5; round += 1) expect((await run(old.name, "holds jobs")).status).not.toBe(0)
})

it("[H24] a node whose agent has left, or whose lease is from an earlier boot, says why it does not hold", async () => {
  const agent = await holder()
  await agent.stop(timeout)
  expect(await run(agent.name, "holds jobs")).toEqual(noAgent)
  const file = join(agent.node.runtimeDirectory, "jobs.lease")
  writeFileSync(file, `${process.hrtime.bigint() + 10n ** 12n}\n0.0.1.1\n`)
  utimesSync(file, 1, 1)
  expect(await run(agent.name, "holds jobs")).toEqual(noAgent)
})
