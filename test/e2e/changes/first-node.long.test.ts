// A machine begins alone. Others join it in quick succession, or it is removed and an early backup is restored.

import { join as joinPath } from "node:path"
import { afterAll, beforeAll, expect, it } from "vitest"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { keyOfCut } from "../../../worker/portable/alerts/outbox/other-senders.ts"
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { addresses, type MachineName, PageMachines } from "../../support/pages/machines.ts"
import { blocksOf } from "../../support/pages/pages.ts"

const installation = blocksOf("README.md").find(({ text }) => text.startsWith("apt install"))?.text ?? ""
const names = ["own", "a1", "a2", "a3"] as const
const startAgent = "quorumbeat agent >>agent.log 2>&1 &"

let workplace: Workplace
let machines: PageMachines

beforeAll(async () => {
  workplace = await createWorkplace("first-node")
  machines = new PageMachines(workplace, names)
  await machines.start("witness.example")
  for (const name of names) await machines.must(name, installation)
  await machines.must("own", "quorumbeat keygen --witness ~/witness.key")
  await machines.must("own", "quorumbeat keygen --credential ~/operator.credential")
  await machines.startWitness()
})

afterAll(async () => {
  await machines.end()
  removeWorkplace(workplace)
})

async function until(name: MachineName, what: string, holds: (status: NodeStatus) => boolean): Promise<void> {
  let last = ""
  await waitFor(
    { what: `${what} on ${name}`, limit: 40_000, interval: pace, instead: () => last },
    async () => {
      const { status } = (await machines.status(name)) ?? {}
      last = JSON.stringify(status?.services)
      return (status !== undefined && holds(status)) || undefined
    },
  )
}

const isRunning = ({ services }: NodeStatus): boolean => services[0]?.state === "running"

async function join(name: MachineName): Promise<void> {
  await machines.must("a1", `quorumbeat invite --token-file ${name}.token >invite.log 2>&1 &`)
  const token = await machines.must("a1", `until [ -s ${name}.token ]; do sleep 0.1; done; cat ${name}.token`)
  await machines.must(name, `quorumbeat join ${token.trim()} --yes`)
  await machines.must(name, startAgent)
}

async function begin(options: string): Promise<void> {
  await machines.must("a1", `quorumbeat init --ip 10.0.0.50/24 ${options} --alone --yes`)
  await machines.must("a1", startAgent)
  await until("a1", "the service", isRunning)
}

async function copyCredential(name: MachineName): Promise<void> {
  const credential = await machines.must("own", "cat ~/operator.credential")
  await machines.must(name, `umask 077; echo '${credential.trim()}' >~/operator.credential`)
}

async function beginWithWitness(cluster: string): Promise<void> {
  await copyCredential("a1")
  await begin(`--cluster ${cluster} --witness https://witness.example --credential-file operator.credential`)
}

async function healthyWith(count: number): Promise<void> {
  await until("a1", `${count} members`, ({ ring }) => ring?.members.length === count)
  await waitFor({ what: "a healthy cluster", limit: 40_000, interval: pace }, async () => {
    const answer = await machines.status("a1")
    return (answer !== undefined && judge(answer).state === "healthy") || undefined
  })
}

async function reinstall(name: MachineName): Promise<void> {
  await machines.replace(name)
  await machines.must(name, installation)
}

async function removeWitness(): Promise<void> {
  const edit = "/^\\[witness\\]/,/^$/d; s/^version = .*/version = 2/"
  await machines.must("a1", `sed '${edit}' /etc/quorumbeat/cluster.toml >next.toml`)
  await machines.must("a1", "quorumbeat config apply next.toml --yes")
}

it("[V12] a third machine joins while the second one has no vote yet", async () => {
  await begin("--cluster office")
  await join("a2")
  await until("a1", "a2 in the ring", ({ ring }) => ring?.members.length === 2)
  await join("a3")
  await healthyWith(3)
})

it("[LC33] a removed machine with its first backup starts no service, until its witness is removed", async () => {
  for (const name of ["a1", "a2", "a3"] as const) await reinstall(name)
  await beginWithWitness("office")
  const backup = joinPath(workplace.directory, "backup.tar")
  await machines.must("a1", `tar -C / -cf ${backup} etc/quorumbeat var/lib/quorumbeat`)
  await join("a2")
  await healthyWith(2)
  await reinstall("a1")
  await until("a2", "a failover", (status) => isRunning(status) && status.services[0]?.owner === "a2")
  await machines.must("a2", "quorumbeat node remove a1 --yes --is-off")
  await machines.must("a1", `tar -C / -xf ${backup}`)
  await machines.must("a1", startAgent)
  await until(
    "a1",
    "quorum, and a service that is held back",
    ({ rights, services }) => rights.voice.held && services[0]?.reason_code === "unknown-to-witness",
  )
  expect((await machines.on("a1", "quorumbeat status")).output).toContain("apply a file without [witness]")
  await machines.cutPower("a2")
  await removeWitness()
  await until("a1", "the service", isRunning)
})

/** a2 runs the service. a1 has its backup from before a2 joined, and the witness has seen higher numbers from it. */
async function restoreFirstBackup(cluster: string, { rotatesKey = false } = {}): Promise<void> {
  for (const name of ["a1", "a2"] as const) await reinstall(name)
  await beginWithWitness(cluster)
  await until("a1", "a trusted witness", ({ witness }) => witness.state === "ok")
  const backup = joinPath(workplace.directory, "early.tar")
  await machines.must("a1", `tar -C / -cf ${backup} etc/quorumbeat var/lib/quorumbeat`)
  await join("a2")
  await healthyWith(2)
  if (rotatesKey) await machines.must("a1", "quorumbeat key rotate")
  // An agent that starts without its record takes a far higher incarnation.
  const files = joinPath(workplace.directory, "files.tar")
  await machines.must("a1", `tar -C / -cf ${files} --exclude=state.json etc/quorumbeat var/lib/quorumbeat`)
  await reinstall("a1")
  await machines.must("a1", `tar -C / -xf ${files}`)
  await machines.must("a1", startAgent)
  await healthyWith(2)
  await reinstall("a1")
  await until("a2", "a failover", (status) => isRunning(status) && status.ring?.members.length === 1)
  await machines.must("a1", `tar -C / -xf ${backup}`)
}

it("[W5] a first backup that hears only the witness starts no service, although its numbers are too low", {
  timeout: 300_000,
}, async () => {
  await restoreFirstBackup("depot")
  const drop = `add rule ip cut in ip saddr ${addresses.a2} drop`
  await machines.must(
    "a1",
    `nft 'add table ip cut; add chain ip cut in { type filter hook input priority 0; }; ${drop}'`,
  )
  await machines.must("a1", startAgent)
  await until("a1", "the refusal", ({ witness }) => witness.reason === "refused:counter-not-rising")
  await until("a1", "the newer file", ({ peers }) => peers.length === 1)
  expect(await machines.must("a1", "cat agent.log")).not.toMatch(/service-assigned|site-restarted/)
  await until("a2", "the service", isRunning)
})

it("[LC33] a first backup with an old ring key starts no service, until its witness is removed", {
  timeout: 300_000,
}, async () => {
  await restoreFirstBackup("yard", { rotatesKey: true })
  await machines.must("a1", startAgent)
  await until(
    "a1",
    "quorum, and a service that is held back",
    ({ rights, services }) => rights.voice.held && services[0]?.reason_code === "unknown-to-witness",
  )
  expect((await machines.on("a1", "quorumbeat status")).output).toContain("After a restore")
  await machines.cutPower("a2")
  await removeWitness()
  await until("a1", "the service", isRunning)
})

const receiver = `[[receiver]]
name = "ops"
kind = "webhook"
url = "http://${addresses.own}:9000/"
secret = "whsec_${"A".repeat(44)}"`

/** Starts the webhook on the operator's computer, and returns a function that reads what it has received. */
async function startReceiver(): Promise<() => Promise<{ kind: string; site: string; dedup_key: string }[]>> {
  const server = `require("http").createServer(async (request, response) => {
    console.log(await require("stream/consumers").text(request))
    response.end()
  }).listen(9000)`
  await machines.must("own", `${process.execPath} -e '${server}' >pages.jsonl &`)
  return async () => {
    const lines = (await machines.must("own", "cat pages.jsonl")).split("\n").slice(0, -1)
    return lines.map((line) => JSON.parse(line).data)
  }
}

it("[W33] a removed pair that is restored from its backups raises a critical alert", {
  timeout: 300_000,
}, async () => {
  const pair = ["a1", "a2"] as const
  const backupOf = (name: MachineName): string => joinPath(workplace.directory, `${name}.tar`)
  for (const name of [...pair, "a3"] as const) await reinstall(name)
  await beginWithWitness("plant")
  await join("a2")
  await healthyWith(2)
  for (const name of pair)
    await machines.must(name, `tar -C / -cf ${backupOf(name)} etc/quorumbeat var/lib/quorumbeat`)
  await join("a3")
  await healthyWith(3)
  for (const name of pair) await machines.must("a3", `quorumbeat node remove ${name} --yes`)
  await until("a3", "the service", isRunning)
  // Duplicate address detection would keep the pair from starting an address that is in use.
  await machines.must("a3", "quorumbeat service stop address")
  await copyCredential("a3")
  const alerts = () => machines.must("a3", "quorumbeat alerts list --credential-file operator.credential")
  const alert = "was removed from the cluster, but runs a service"
  expect(await alerts()).not.toContain(alert)
  const ownPages = await startReceiver()
  for (const name of pair) {
    await reinstall(name)
    await machines.must(name, `tar -C / -xf ${backupOf(name)}`)
    await machines.must(name, `umask 077; echo '${receiver}' >/etc/quorumbeat/alerts.toml`)
    await machines.must(name, startAgent)
  }
  await until("a1", "the service on a removed node", isRunning)
  let last = ""
  await waitFor({ what: "the alert", limit: 60_000, interval: pace, instead: () => last }, async () => {
    last = await alerts()
    return last.includes(`node a1 ${alert}`) || undefined
  })
  const refused = await waitFor({ what: "the pair's own page", limit: 120_000, interval: pace }, async () =>
    (await ownPages()).find(({ kind }) => kind === "witness-unreachable"),
  )
  expect(refused.dedup_key).toMatch(/^plant:/)
  expect(refused.dedup_key, "the key of the real site's silence").not.toBe(keyOfCut("plant", refused.site))
  expect(refused.site).toBe("main")
})
