// The lifecycle of a Corosync cluster whose device was added by 0.2.0: corosync-qnetd is installed, the device is updated, the
// cluster moves to another witness, a node is reinstalled, and a dead node is deleted and comes back.

import { readFileSync, writeFileSync } from "node:fs"
import { afterAll, beforeAll, expect, it } from "vitest"
import type { ClusterReport } from "../../../node-agent/qnetd/host/report.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { CorosyncMachines } from "../../support/corosync/machines.ts"
import { type ThirdVote, witnessVote } from "../../support/corosync/third-vote.ts"
import { startCluster, together } from "../../support/corosync/trials.ts"

let workplace: Workplace
let machines: CorosyncMachines
let vote: ThirdVote
const limit = 60_000

beforeAll(async () => {
  workplace = await createWorkplace("qnetd-setup")
  const { directory, program } = workplace
  vote = witnessVote(program)
  const plan = { name: "office", nodes: 2, algorithm: "2nodelms", host: vote.host } as const
  machines = new CorosyncMachines({ ...plan, directory })
  await startCluster(machines, vote)
}, 120_000)

afterAll(async () => {
  await machines?.close()
  removeWorkplace(workplace)
})

it("[QD14] the status and the log say what is unsafe", async () => {
  const kinds = ["stock-port", "witness-not-named", "no-takeover"]
  await shows("n1", "ack", kinds)
  for (const kind of kinds) expect(logOf("n1")).toContain(`"event":"${kind}"`)
})

it("[QD13] no command changes the witness before corosync.conf names it", () => {
  expect(() => register("n1", "--name", "second")).toThrow(
    /the cluster already uses the witness .* add --replace/,
  )
  expect(() => register("n1", "--name", "second", "--replace")).toThrow(/does not name the witness yet/)
})

it("[QD1] corosync-qnetd cannot start on the port that the device still has", () => {
  const stock = ["timeout", "20", "corosync-qnetd", "-f", "-s", "off", "-c", "off"]
  expect(() => machines.of("n1").run(...stock)).toThrow(/address is in use/)
})

it("[QD1] a corosync-qnetd that has taken the port is reported", async () => {
  await machines.of("n2").child("bridge").kill()
  machines.start("n2", "stock", ["corosync-qnetd", "-f", "-s", "off", "-c", "off"])
  await waitFor({ what: "corosync-qnetd", limit }, () => stockClients("n2"))
  vote.startNode(machines, "n2")
  await shows("n2", undefined, ["stock-port-taken", "stock-port", "witness-not-named"])
})

it("[QD1] the device is updated without a loss of quorum, and corosync-qnetd then has no client", async () => {
  const logged = machines.nodes.map((node) => machines.logOf(node).length)
  qnetd("n1", "device", "update", "--corosync-conf", fileOf("n1"))
  distribute()
  await shows("n1", "ack", ["device-not-restarted", "no-takeover", "device-settings-stale"])
  for (const node of machines.nodes) {
    await machines.of(node).child("qdevice").kill()
    machines.startDevice(node)
    await shows(node, "ack", [])
  }
  await together(machines, 3)
  for (const [index, node] of machines.nodes.entries())
    expect(machines.logOf(node).slice(logged[index])).not.toContain("non-primary")
  expect(stockClients("n2")).toBe("0")
  expect(qnetd("n2", "status")).toMatch(
    /ffsplit\n +witness: +answered \d+ s ago; nodelist 1,2 config_version 2\n$/,
  )
})

it("[QD13] the cluster moves to another witness, and no node has a vote that corosync.conf does not name", async () => {
  // It would still vote for a node that misses the new corosync.conf.
  expect(() => register("n1", "--name", "second", "--replace")).toThrow(/still votes/)
  const bearer = `Authorization: Bearer ${readFileSync(machines.file("credential"), "utf8").trim()}`
  machines
    .of("n1")
    .run(
      "curl",
      "-fsS",
      "--noproxy",
      "*",
      "--cacert",
      "/etc/quorumbeat/witness-ca.pem",
      "-X",
      "DELETE",
      "-H",
      bearer,
      "https://witness.example/v1/clusters/office",
    )
  const [, token = ""] = /qnetd install (\S+)/.exec(register("n1", "--name", "second", "--replace")) ?? []
  await restartService("n1")
  await shows("n1", "nack", ["other-witness"])
  expect(() => qnetd("n2", "install", token)).toThrow(/Nothing was changed/)
  const update = ["device", "update", "--corosync-conf", fileOf("n1")]
  expect(() => qnetd("n1", ...update)).toThrow(/add --replace/)
  qnetd("n1", ...update, "--replace")
  expect(() => qnetd("n1", "install", token, "--corosync-conf", fileOf("n1"))).toThrow(
    /Corosync still runs with/,
  )
  distribute()
  await shows("n1", "ack", [])
  await shows("n2", "nack", ["other-witness"])
  expect(qnetd("n2", "install", token)).toContain("replaces")
  await restartService("n2")
  await shows("n2", "ack", [])
  await together(machines, 3)
})

it("[QD15] a node that once started with its clock a year ahead is answered after it has lost its state", async () => {
  const ahead = Math.floor(Date.now() / 1_000) + 366 * 86_400
  await restartService("n2", `echo ${ahead} >/var/lib/quorumbeat/qnetd/second-2.starts`)
  await shows("n2", "ack", [])
  await restartService("n2", "rm -r /var/lib/quorumbeat")
  await shows("n2", "ack", [])
  expect(logOf("n2")).toContain("incarnation-raised")
})

it("[QD15] a service that was answered does not overtake a later start of its node", async () => {
  const starts = () => machines.of("n2").run("cat", "/var/lib/quorumbeat/qnetd/second-2.starts")
  const before = starts()
  // A second service stands for a copy of the node. corosync-qdevice moves to it and back.
  const copy = ["--listen", "127.0.0.1:5424", "--state-dir", "/run/copy", "--status-socket", "/run/copy.sock"]
  machines.start("n2", "copy", [process.execPath, workplace.program, "qnetd", ...copy])
  const usePort = async (port: number): Promise<void> => {
    await machines.of("n2").child("qdevice").kill()
    machines.of("n2").run("corosync-cmapctl", "-s", "quorum.device.net.port", "str", String(port))
    machines.startDevice("n2")
  }
  await usePort(5424)
  const status = [process.execPath, workplace.program, "qnetd", "status", "--status-socket", "/run/copy.sock"]
  await waitFor({ what: "the copy", limit }, () => machines.of("n2").succeeds(...status) || undefined)
  await usePort(5423)
  const isRefused = () => reportOf("n2")?.nodes[0]?.witness_failure === "refused:counter-not-rising"
  await waitFor({ what: "a refusal", limit }, () => isRefused() || undefined)
  expect(starts()).toBe(before)
  await machines.of("n2").child("copy").kill()
})

it("[QD13] the witness does not change while a node is away", async () => {
  await machines.of("n2").kill()
  await waitFor({ what: "n1 alone", limit }, () => machines.quorum("n1")?.members === 1 || undefined)
  const copy = machines.file("other.conf")
  writeFileSync(copy, readFileSync(fileOf("n1"), "utf8").replace(/(quorumbeat_witness:).*/, "$1 other"))
  expect(() => qnetd("n1", "device", "update", "--replace", "--corosync-conf", copy)).toThrow(
    /all nodes must be online .* does not report n2/,
  )
})

it("[QD10] a dead node that was deleted gets no vote when it starts again", async () => {
  const file = readFileSync(fileOf("n1"), "utf8")
  const single = file.replace(/ {2}node \{[^}]*name: n2[^}]*\}\n/, "")
  writeFileSync(fileOf("n1"), single.replace(/config_version: \d+/, "config_version: 9"))
  machines.of("n1").run("corosync-cfgtool", "-R")
  const isRegistered = () => reportOf("n1")?.nodes[0]?.witness_nodelist === "nodelist 1 config_version 9"
  await waitFor({ what: "the new list at the witness", limit }, () => isRegistered() || undefined)
  await shows("n1", "ack", [])
  expect(() => register("n2")).toThrow(/is older than what the witness has/)
  machines.of("n2").run("sh", "-c", "rm -rf /dev/shm/* /run/*.pid")
  machines.startCorosync("n2")
  vote.startNode(machines, "n2")
  machines.startDevice("n2")
  await shows("n2", "nack", ["node-not-registered"])
  expect(machines.nodes.map((node) => machines.quorum(node)?.isQuorate)).toEqual([true, false])
  expect(register("n1")).toContain("with the nodes n1;")
})

function qnetd(node: string, ...parameters: readonly string[]): string {
  return machines.of(node).run(process.execPath, workplace.program, "qnetd", ...parameters)
}

function register(node: string, ...more: readonly string[]): string {
  const witness = ["--url", "https://witness.example", "--credential-file", machines.file("credential")]
  return qnetd(node, "register", ...witness, ...more)
}

const fileOf = (node: string): string => machines.file(node, "corosync.conf")
const logOf = (node: string): string => readFileSync(machines.file(node, "bridge.log"), "utf8")

/** Copies the corosync.conf of n1, and reloads it. Each node keeps its own log. */
function distribute(): void {
  const text = readFileSync(fileOf("n1"), "utf8")
  writeFileSync(fileOf("n2"), text.replace(machines.file("n1", "log"), machines.file("n2", "log")))
  machines.of("n1").run("corosync-cfgtool", "-R")
}

/** `meanwhile` runs while the service is stopped. */
async function restartService(node: string, meanwhile = "true"): Promise<void> {
  await machines.of(node).child("bridge").kill()
  machines.of(node).run("sh", "-c", meanwhile)
  vote.startNode(machines, node)
}

/** Undefined unless the original server answers. */
function stockClients(node: string): string | undefined {
  const said = machines.of(node).run("sh", "-c", "corosync-qnetd-tool -s || true")
  return /\*:5403.*Connected clients:\s+(\d+)/s.exec(said)?.[1]
}

function reportOf(node: string): ClusterReport | undefined {
  const command = `${process.execPath} ${workplace.program} qnetd status --json || true`
  const said = machines.of(node).run("sh", "-c", command)
  return said === "" ? undefined : JSON.parse(said).clusters[0]
}

/** Waits for this vote and exactly these problems. A node with the vote must have heard the witness. */
async function shows(node: string, expected: string | undefined, kinds: readonly string[]): Promise<void> {
  let report: ClusterReport | undefined
  const what = `${node}: ${expected} with [${kinds.join()}]`
  await waitFor({ what, limit, interval: 300, instead: () => JSON.stringify(report) }, () => {
    report = reportOf(node)
    const [own] = report?.nodes ?? []
    const isHeard = own?.witness_answered_ms_ago !== undefined && own.witness_failure === undefined
    const hasProblems = report?.problems.map(({ kind }) => kind).join() === kinds.join()
    return (hasProblems && own?.vote === expected && (expected !== "ack" || isHeard)) || undefined
  })
}
