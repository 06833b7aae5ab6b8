// `status`, `check` and `doctor` on a Corosync node. The reports are those of the real vote, behind a real socket.

import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { check } from "../../../../node-agent/cli/check.ts"
import type { Command } from "../../../../node-agent/cli/command-line/parse.ts"
import { doctor } from "../../../../node-agent/cli/doctor/doctor.ts"
import { serviceSocketHere } from "../../../../node-agent/cli/qnetd/status.ts"
import { status } from "../../../../node-agent/cli/status/status.ts"
import { readCorosyncConf } from "../../../../node-agent/qnetd/host/corosync-conf.ts"
import { isWholeQuorate, timeoutProblems } from "../../../../node-agent/qnetd/host/device-settings.ts"
import type { Enrolment } from "../../../../node-agent/qnetd/host/enrolment.ts"
import { type ClusterReport, reportOf, summaryOf } from "../../../../node-agent/qnetd/host/report.ts"
import { openToolSocket } from "../../../../node-agent/qnetd/host/tool-socket.ts"
import { startVote, step, type VoteEvent } from "../../../../node-agent/qnetd/vote/vote.ts"
import { incarnation, instant, millis, nodeId, siteId } from "../../../../protocol/units.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

function corosyncConf({ quorum = "", device = "votes: 1", node = "" } = {}) {
  const read = readCorosyncConf(
    `totem {\ncluster_name: office\n}\nnodelist {\nnode {\nnodeid: 1\n${node}\n}\nnode {\nnodeid: 2\n}\n}\n` +
      `quorum {\n${quorum}\ndevice {\nmodel: net\n${device}\nnet {\nport: 5423\nquorumbeat_witness: w\n}\n}\n}\n`,
  )
  if (read.kind === "error") throw new Error(read.error)
  return read.value
}

interface Situation {
  /** Undefined: corosync-qdevice is not connected. */
  readonly members?: readonly number[]
  readonly quorate?: boolean
  readonly failure?: string
  readonly unheard?: number
}

function reportIn({ members, quorate = true, failure, unheard = 16_000 }: Situation): ClusterReport {
  const configuration = { version: 1, checksum: "nodelist 1,2" }
  const ids = { cluster: "office", node: nodeId(1), incarnation: incarnation(1), witness: "w" }
  const options = { ...ids, site: siteId("main"), configuration, agreed: [1, 2], rho: 0.001 }
  let state = startVote({ ...options, unheard: millis(unheard) }, instant(0))
  const tell = (event: VoteEvent, at: number): void => {
    state = step(state, event, instant(at)).state
  }
  const ring = { ring: { node: 1, sequence: 8n }, configured: [1, 2], isWholeQuorate: true }
  const device = { algorithm: "ffsplit", tieBreaker: { kind: "lowest" }, heuristics: "undefined" } as const
  if (members) tell({ kind: "partition-reported", partition: { ...ids, ...ring, ...device, members } }, 0)
  tell({ kind: "quorum-reported", quorate }, 5_000)
  const post = state.counter
  const reply = { ...ids, counter: post, leases: [], answers: [], interval: millis(2_000), quotaPercent: 1 }
  tell(
    failure ? { kind: "witness-failed", post, reason: failure } : { kind: "witness-replied", post, reply },
    5_000,
  )
  const enrolment = { corosync_cluster: "office", url: "https://witness.example", witness: "w" } as Enrolment
  const localNodes = members ? [{ enrolment, node: 1, port: 5423, state }] : []
  const view = { enrolment, corosync: corosyncConf(), localNodes, ports: [5423], isStockPortTaken: false }
  return reportOf(view, instant(6_000))
}

/** Without a situation, the service is down. */
async function run(command: Command, situation: Situation | undefined, ...parameters: readonly string[]) {
  const socket = join(temporaryDirectory(), "status.sock")
  if (situation !== undefined) {
    const server = await openToolSocket(socket, () => JSON.stringify({ clusters: [reportIn(situation)] }))
    onTestFinished(() => void server.close())
  }
  let output = ""
  const write = vi.spyOn(process.stdout, "write").mockImplementation((text) => {
    output += text
    return true
  })
  try {
    return { exit: await command.run(["--qnetd-socket", socket, ...parameters]), output }
  } finally {
    write.mockRestore()
  }
}

const both = [1, 2]

describe("status, check and doctor", () => {
  it.each<[string, Situation, readonly number[], string]>([
    ["healthy", { members: both }, [0, 0, 0], "the witness answers"],
    ["degraded", { members: both, failure: "timeout" }, [1, 1, 1], "the witness does not answer: timeout"],
    ["degraded", { members: both, unheard: 48_000 }, [1, 1, 0], "quorum.device.timeout is above 15000"],
    ["no-rights", { members: [1], quorate: false }, [2, 2, 1], "node 2 is not a member"],
    ["unknown", {}, [3, 2, 1], "corosync-qdevice is not connected"],
  ])("%s: %j", async (state, situation, exits, text) => {
    const results = [
      await run(status, situation),
      await run(check, situation),
      await run(doctor, situation, "--only", "third-vote"),
    ]
    expect(results.map(({ exit }) => exit)).toEqual(exits)
    for (const { output } of results) expect(output).toContain(text)
    expect(JSON.parse((await run(status, situation, "--json")).output).verdict.state).toBe(state)
  })

  it("name the service if it is down", async () => {
    const unit = expect.stringContaining("quorumbeat-qnetd")
    await expect(run(status, undefined)).rejects.toMatchObject({ status: 3, message: unit })
    expect(await run(check, undefined)).toEqual({ exit: 2, output: unit })
    const { exit, output } = await run(doctor, undefined, "--only", "third-vote", "--json")
    expect([exit, JSON.parse(output)]).toMatchObject([1, [{ verdict: "fail", fix: unit }]])
  })

  it("give no advice about the agent's file", async () => {
    const { output } = await run(status, { members: both, failure: "connection-refused" })
    expect(output).toContain("    -> ")
    expect(output).not.toContain("cluster.toml")
  })

  it("name the cure if the witness has lost the cluster", async () => {
    const { output } = await run(status, { members: both, failure: "refused:unknown-cluster" })
    expect(output).toMatch(/qnetd device remove.*qnetd setup INVITATION/)
  })

  it("ask the service on a node that has a cluster's file and no cluster.toml", () => {
    const at = temporaryDirectory()
    const paths = {
      runtime: at,
      config: join(at, "cluster.toml"),
      qnetd: join(at, "qnetd"),
      qnetdStatusSocket: join(at, "s"),
    }
    const socket = (runtime = at) => serviceSocketHere({ "runtime-dir": runtime }, paths)
    expect(socket()).toBeUndefined()
    mkdirSync(paths.qnetd)
    writeFileSync(join(paths.qnetd, "office.json"), "")
    expect([socket(), socket(join(at, "other"))]).toEqual([paths.qnetdStatusSocket, undefined])
    writeFileSync(paths.config, "")
    expect(socket()).toBeUndefined()
  })
})

it("systemd's status line shows a witness that does not answer", () => {
  expect(summaryOf([reportIn({ members: both })])).toBe("office: has the vote")
  expect(summaryOf([reportIn({ members: both, failure: "timeout" })])).toBe(
    "office: has no third vote; the witness does not answer: timeout",
  )
})

it.each([
  [{}, true],
  [{ device: "" }, true],
  [{ quorum: "expected_votes: 3" }, true],
  [{ quorum: "expected_votes: 4" }, false],
  [{ quorum: "wait_for_all: 1" }, false],
  [{ device: "votes: 2" }, false],
  [{ node: "quorum_votes: 0" }, false],
])("[QD17] with %j, two nodes can do without the vote: %s", (lines, expected) => {
  expect(isWholeQuorate(corosyncConf(lines))).toBe(expected)
})

it("[QD16] timeouts that endanger the vote are reported", () => {
  const problems = (nodes: readonly number[], timeout: number, sync?: number) => [
    ...timeoutProblems({ configured: nodes, algorithm: "ffsplit" }, Math.min(0.8 * timeout, 120_000), sync),
  ]
  expect(problems(both, 10_000, 30_000)).toEqual([])
  expect(problems(both, 30_000)).toEqual(["timeout-long"])
  expect(problems([1, 2, 3, 4], 30_000)).toEqual(["timeout-unusable"])
  expect(problems(both, 600_000)).toEqual(["timeout-unusable"])
  expect(problems(both, 1_000, 1_000)).toEqual(["sync-timeout-short"])
})
