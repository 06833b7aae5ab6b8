// A machine begins alone. Others join it in quick succession, or it is removed and its first backup is restored.

import { join as joinPath } from "node:path"
import { afterAll, beforeAll, expect, it } from "vitest"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { type MachineName, PageMachines } from "../../support/pages/machines.ts"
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
  await machines.must("a1", `quorumbeat init --cluster office --ip 10.0.0.50/24 ${options} --alone --yes`)
  await machines.must("a1", startAgent)
  await until("a1", "the service", isRunning)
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

it("[V12] a third machine joins while the second one has no vote yet", async () => {
  await begin("")
  await join("a2")
  await until("a1", "a2 in the ring", ({ ring }) => ring?.members.length === 2)
  await join("a3")
  await healthyWith(3)
})

it("[LC33] a removed machine with its first backup starts no service, until its witness is removed", async () => {
  for (const name of ["a1", "a2", "a3"] as const) await reinstall(name)
  const credential = await machines.must("own", "cat ~/operator.credential")
  await machines.must("a1", `umask 077; echo '${credential.trim()}' >~/operator.credential`)
  await begin("--witness https://witness.example --credential-file operator.credential")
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
  const edit = "/^\\[witness\\]/,/^$/d; s/^version = .*/version = 2/"
  await machines.must("a1", `sed '${edit}' /etc/quorumbeat/cluster.toml >next.toml`)
  await machines.must("a1", "quorumbeat config apply next.toml --yes")
  await until("a1", "the service", isRunning)
})
