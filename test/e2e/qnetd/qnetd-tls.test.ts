// `quorumbeat qnetd` with TLS and the certificates of corosync-qnetd, with the algorithm lms, asked by corosync-qnetd-tool. Then the
// device is removed from the running cluster and added again.

import { afterAll, beforeAll, expect, it } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { CorosyncMachines } from "../../support/corosync/machines.ts"
import { type ThirdVote, witnessVote } from "../../support/corosync/third-vote.ts"
import { startCluster, together } from "../../support/corosync/trials.ts"
import { blocksOf } from "../../support/pages/pages.ts"

const cluster = "office"
let workplace: Workplace
let machines: CorosyncMachines

/** Makes both databases with the tools of Debian's packages on one node, and exports them as the manual says. */
function certificates(vote: ThirdVote): ThirdVote {
  const server = "/etc/corosync/qnetd/nssdb"
  const client = "/etc/corosync/qdevice/net/nssdb"
  const manual =
    blocksOf("docs/how-to/corosync/quorum-device.md").find(({ text }) => text.includes("pk12util"))?.text ??
    ""
  const script = `set -e
mkdir -p /etc/corosync/qnetd /etc/corosync/qdevice/net
corosync-qnetd-certutil -i -G
corosync-qdevice-net-certutil -i -c ${server}/qnetd-cacert.crt
corosync-qdevice-net-certutil -r -n ${cluster}
corosync-qnetd-certutil -s -c ${client}/qdevice-net-node.crq -n ${cluster}
corosync-qdevice-net-certutil -M -c ${server}/cluster-${cluster}.crt
${manual}`
  const prepare = async (): Promise<void> => {
    await vote.prepare(machines)
    const [first = "", ...others] = machines.nodes
    machines.of(first).run("bash", "-c", script)
    const shared = machines.file("certificates")
    const places = [
      "/etc/corosync/qdevice",
      "/etc/quorumbeat/qnetd/server.pem",
      "/etc/quorumbeat/qnetd/client-ca.pem",
    ]
    machines.of(first).run("sh", "-c", `mkdir ${shared}; cp -rp ${places.join(" ")} ${shared}`)
    for (const node of others)
      machines
        .of(node)
        .run(
          "sh",
          "-c",
          `cp -rp ${shared}/qdevice /etc/corosync/; cp -p ${shared}/*.pem /etc/quorumbeat/qnetd/`,
        )
  }
  return { ...vote, prepare }
}

beforeAll(async () => {
  workplace = await createWorkplace("qnetd-tls")
  const { directory, program } = workplace
  const vote = certificates(witnessVote(program))
  const plan = { name: cluster, nodes: 2, algorithm: "lms", host: vote.host, isSecure: true } as const
  machines = new CorosyncMachines({ ...plan, directory })
  await startCluster(machines, vote)
}, 120_000)

afterAll(async () => {
  await machines?.close()
  removeWorkplace(workplace)
})

it("the node has the vote", () => {
  expect(machines.quorum("n1")).toEqual({ isQuorate: true, members: 2, votes: 3 })
})

it("corosync-qnetd-tool shows it", () => {
  const tool = (...parameters: readonly string[]): string =>
    machines.of("n1").run("corosync-qnetd-tool", ...parameters)
  expect(tool("-s")).toMatch(/TLS:\s+Supported \(client certificate required\)\nConnected clients:\s+1\n/)
  const list = tool("-l", "-v", "-c", cluster)
  expect(list).toMatch(/Algorithm:\s+LMS\n/)
  expect(list).toMatch(/TLS active:\s+Yes \(client certificate verified\)\n\s+Vote:\s+ACK \(ACK\)/)
  expect(tool("-l", "-c", "other")).toBe("")
})

it("the status says that a device with the port of corosync-qnetd and without a witness is unsafe", () => {
  expect(() => quorumbeat("qnetd", "status")).toThrow(
    expect.objectContaining({
      status: 1,
      stdout: expect.stringMatching(
        /has the vote.*! unsafe: the device has port 5403.*does not name the witness/s,
      ),
    }),
  )
})

it("the witness is asked about the cluster without a cluster.toml", () => {
  expect(quorumbeat("alerts", "list", "--credential-file", machines.file("credential"))).toMatch(
    /no .*incidents/,
  )
})

it("the device is removed and added while the nodes run", async () => {
  for (const [word, votes] of [["remove", 2] as const, ["add", 3] as const]) {
    for (const node of machines.nodes)
      quorumbeat("qnetd", "device", word, "--corosync-conf", machines.file(node, "corosync.conf"))
    machines.of("n1").run("corosync-cfgtool", "-R")
    await together(machines, votes)
  }
})

it("[QD13] the device that was added is safe once corosync-qdevice has started again", async () => {
  await machines.of("n1").child("qdevice").kill()
  machines.startDevice("n1")
  const status = [process.execPath, workplace.program, "qnetd", "status"]
  await waitFor(
    { what: "a healthy status", limit: 30_000 },
    () => machines.of("n1").succeeds(...status) || undefined,
  )
  expect(machines.of("n1").run(...status)).toContain("members 1,2; nodelist 1,2 config_version 3; ffsplit")
})

function quorumbeat(...parameters: readonly string[]): string {
  return machines.of("n1").run(process.execPath, workplace.program, ...parameters)
}
