// A draft of three nodes with other ports and another profile becomes a cluster with a witness.

import { afterAll, beforeAll, expect, it } from "vitest"
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { instance } from "../../support/migration/keepalived-files.ts"
import { type MachineName, PageMachines } from "../../support/pages/machines.ts"

const names = ["own", "a1", "a2", "a3"] as const
let workplace: Workplace
let machines: PageMachines

beforeAll(async () => {
  workplace = await createWorkplace("import-three")
  machines = new PageMachines(workplace, names)
  await machines.start("witness.example")
  for (const name of names) await machines.must(name, "apt install quorumbeat")
  await machines.must("own", "quorumbeat keygen --witness ~/witness.key")
  await machines.must("own", "quorumbeat keygen --credential ~/operator.credential")
  const credential = await machines.must("own", "cat ~/operator.credential")
  await machines.must("a2", `umask 077; echo '${credential.trim()}' >~/operator.credential`)
  await machines.startWitness()
})

afterAll(async () => {
  await machines.end()
  removeWorkplace(workplace)
})

/** Runs `command` on a2, and joins the machine with the token that it prints. */
async function admit(command: string, name: MachineName, members: number): Promise<void> {
  await machines.must("a2", `${command} >${name}.log 2>&1 &`)
  let printed = ""
  const token = await waitFor(
    { what: "a token", limit: 40_000, interval: pace, instead: () => printed },
    async () => {
      printed = (await machines.on("a2", `cat ${name}.log`)).output
      return /quorumbeat join (qb1.*)/.exec(printed)?.[1]
    },
  )
  await machines.must(name, `quorumbeat join ${token}`)
  for (const each of members === 2 ? (["a2", name] as const) : [name])
    await machines.must(each, "quorumbeat agent >agent.log 2>&1 &")
  await waitFor({ what: `${members} members`, limit: 60_000, interval: pace }, async () => {
    const { ring, rights } = (await machines.status("a2"))?.status ?? {}
    return (ring?.members.length === members && rights?.voice.held) || undefined
  })
}

it("any node can begin, and the cut-over waits for all nodes and keeps other services", async () => {
  const links = [1, 2, 3].map((node) => `--link a${node}=10.0.0.${node}:5415`).join(" ")
  await machines.must(
    "a2",
    `echo '${instance("@a3 priority 200")}' >k.conf
    quorumbeat import keepalived a1=k.conf a2=k.conf a3=k.conf --cluster edge ${links}`,
  )
  const witness = "--witness https://witness.example --credential-file operator.credential"
  await admit(`quorumbeat init --draft draft.toml ${witness}`, "a1", 2)
  const cutOver = "quorumbeat import apply draft.toml --yes"
  expect(await machines.on("a2", cutOver)).toMatchObject({
    status: 1,
    output: expect.stringContaining("the cluster has no node a3 yet"),
  })
  await admit("quorumbeat invite", "a3", 3)
  await machines.must("a2", "quorumbeat service add other --ip 10.0.0.70/24")
  expect(await machines.must("a2", cutOver)).toContain("web runs on a3")
  const file = await machines.must("a2", "cat /etc/quorumbeat/cluster.toml")
  expect(file.match(/:5415/g)).toHaveLength(3)
  expect(file).toMatch(/profile = "relaxed".*\[witness\]/s)
  expect(file).toContain("misses = 10")
  expect(file).not.toContain("placeholder")
  await machines.must("own", "ping -c 1 -w 10 10.0.0.57 && ping -c 1 -w 10 10.0.0.70")
}, 240_000)
