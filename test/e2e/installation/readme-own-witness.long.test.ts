// A newcomer's way with a witness on a third machine: the README, and then the tutorials for a pair.
// The tests share one cluster, and each continues where the last one ended.

import { readFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it, vi } from "vitest"
import { agentPackage, witnessPackage } from "../../../node-agent/packaging/packages.ts"
import { Child } from "../../support/cluster/child.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { Containers, nginx, postgresql } from "../../support/containers/containers.ts"
import { printJournalsOnFailure } from "../../support/containers/journals.ts"
import { type Block, blocksBelow } from "../../support/pages/pages.ts"
import {
  closeFirewall,
  namedPorts,
  nameThePages,
  ReadmeWalk,
  servedBy,
  stepsOf,
} from "../../support/pages/readme-walk.ts"

vi.setConfig({ testTimeout: 400_000 })

const workplace = await createWorkplace("own-witness-walk")
const containers = new Containers(workplace, {
  names: ["a1", "a2", "witness"],
  packages: [agentPackage, witnessPackage],
  copied: ["openssl"],
  configured: [...nginx, ...postgresql],
})
const [a1, a2, witness] = [containers.of("a1"), containers.of("a2"), containers.of("witness")]
const tutorial = "docs/tutorial/first-cluster.md"
const receiverLog = join(workplace.directory, "receiver.log")
let receiver: Child | undefined

beforeAll(async () => {
  await containers.start()
  nameThePages([a1, a2])
  const ports = [
    ...namedPorts().map((each) => ({ ...each, port: each.port.replace("443", "8787") })),
    { port: "tcp dport 8080", direction: "outgoing" },
    { port: "tcp dport 5432", direction: "between the nodes" },
  ]
  for (const node of [a1, a2]) await closeFirewall(node, ports)
  const server = `http.createServer(async (request, response) => {
    console.error(request.socket.remoteAddress, (await request.toArray()).join(""))
    response.end()
  }).listen(8080, "10.0.0.9")`
  const program = [...containers.outside, process.execPath, "-e", server]
  receiver = new Child({ name: "the receiver", logFile: receiverLog, program })
}, 600_000)

printJournalsOnFailure(() => containers)

afterAll(async () => {
  await receiver?.kill()
  await containers.end()
  removeWorkplace(workplace)
})

/** Returns what the blocks print. */
async function run(blocks: readonly Block[]): Promise<string> {
  expect(blocks).not.toEqual([])
  let output = ""
  for (const { text, machines } of blocks) {
    const commands = text.replace("https://alerts.example.com", "http://10.0.0.9:8080")
    for (const name of machines) output += await containers.of(name).must(commands)
  }
  return output
}

const step = (heading: string) => run(blocksBelow(tutorial, `## ${heading}`))
const received = (alert: RegExp) =>
  expect.poll(() => readFileSync(receiverLog, "utf8"), { timeout: 180_000, interval: 500 }).toMatch(alert)
const healthy = () => Promise.all([a1, a2].map((node) => node.until("quorumbeat status")))

it("at most ten commands and two pasted values lead to nginx at the virtual IP", async () => {
  const own = stepsOf("## On your own machine", "docs/how-to/set-up/witness.md")
  const steps = stepsOf("## nginx with failover").flatMap((each) => {
    if (each.command === "quorumbeat witness deploy") return own
    return each.command.startsWith("quorumbeat init") ? [] : each
  })
  const walk = new ReadmeWalk(containers)
  await walk.follow([...steps, ...stepsOf("## 1. Read the status", tutorial)])
  expect(steps.length).toBeLessThanOrEqual(10)
  expect(walk.pasted).toEqual(["INVITATION", "TOKEN"])
  await servedBy(containers, "a1")
})

it("the first tutorial adds alerts, and its checks and rehearsal pass", async () => {
  expect(await step("3. Check the fencing")).toContain("proof gate")
  witness.write("/etc/default/quorumbeat-witness", "QUORUMBEAT_WITNESS_OPTIONS=--allow-private-receivers\n")
  await witness.must("systemctl restart quorumbeat-witness")
  await a1.until("quorumbeat alerts list")
  await step("4. Get alerts")
  await healthy()
  // The findings, and so the exit status, depend on the machine that runs the containers.
  const [doctor] = blocksBelow(tutorial, "## 5. Check the machines")
  const { status, output } = await a1.run(doctor?.text ?? "")
  expect([0, 1], output).toContain(status)
  expect(output).toContain("a2")
  expect(await step("6. Rehearse a switchover")).toMatch(/\npassed.*\n$/)
})

it("a power cut causes a failover and an alert, and the service moves back", async () => {
  await healthy()
  await a1.cutPower()
  await servedBy(containers, "a2")
  await a2.until("quorumbeat status | grep ^degraded")
  await received(/"node-down"/)
  await a1.turnOn()
  await healthy()
  await step("7. Cause a failover")
  await servedBy(containers, "a1")
})

it("[A30] a replacement gets the receiver, and its running nginx is no split brain", async () => {
  await healthy()
  await a2.must("systemctl stop quorumbeat")
  await a2.must("rm -rf /etc/quorumbeat/* /var/lib/quorumbeat/* /run/quorumbeat/*")
  await a2.must("rm -rf /etc/systemd/system/nginx.service.d /run/systemd/system/nginx.service.d")
  await a2.must("systemctl daemon-reload && systemctl enable --now nginx && systemctl is-active nginx")
  await a1.until("quorumbeat status | grep 'a2 is down'")
  await a1.must("systemd-run -p StandardOutput=file:/run/invite quorumbeat invite --replace a2 --yes")
  const command = (await a1.until("grep -o -m1 'quorumbeat join .*' /run/invite")).trim()
  expect(await a2.must(`${command} --yes`)).toContain("stopped: nginx.service on a2")
  await a2.must("systemctl start quorumbeat")
  await healthy()
  await a1.until("quorumbeat alerts test webhook | grep -E 'from a2 +trigger +delivered'")
  expect(await a1.must("quorumbeat alerts list --all")).not.toContain("split brain")
})

it("[H25] a typo in the unit's options is paged before the next start", async () => {
  const before = await a2.must("cat /etc/default/quorumbeat")
  a2.write("/etc/default/quorumbeat", `${before}QUORUMBEAT_OPTIONS="--metrcs 10.0.0.2"\n`)
  await received(/"restart-blocked".*\/etc\/default\/quorumbeat.*correct QUORUMBEAT_OPTIONS/)
  // What the file contains stays on the node.
  await a2.must("quorumbeat status | grep -e --metrcs")
  a2.write("/etc/default/quorumbeat", `${before}QUORUMBEAT_OPTIONS="--metrics 10.0.0.2"\n`)
  await healthy()
  a2.write("/etc/default/quorumbeat", before)
})

it("a node reports the loss of the witness", async () => {
  await healthy()
  await witness.must("systemctl stop quorumbeat-witness")
  await received(/10\.0\.0\.[12] .*"witness-unreachable"/)
  await witness.must("systemctl start quorumbeat-witness")
})

it("the PostgreSQL tutorial leads to a database that survives a power cut", async () => {
  const blocks = blocksBelow("docs/tutorial/postgresql.md", "## Set it up")
  await healthy()
  await run(blocks.slice(0, 2))
  await a1.must(`${blocks[2]?.text.trim()} --yes`)
  await healthy()
  await run(blocks.slice(3, 4))
  await a2.until("quorumbeat status | grep -E '^accounts +running +a2 '")
  expect(await run(blocks.slice(4))).toMatch(/ 42\n.*DROP TABLE/s)
  await healthy()
  await a2.must(`su - postgres -c "psql -c 'CREATE TABLE kept AS SELECT 1'"`)
  await a2.cutPower()
  await a1.until(`su - postgres -c "psql -c 'INSERT INTO kept VALUES (2)'"`)
})
