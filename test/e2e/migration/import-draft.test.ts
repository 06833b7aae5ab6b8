// A draft becomes a cluster beside a running keepalived pair, with the commands that `import` prints.

import { mkdirSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { afterAll, beforeAll, expect, it } from "vitest"
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { foregroundKeepalived } from "../../support/migration/keepalived.ts"
import { instance, sample, spellings } from "../../support/migration/keepalived-files.ts"
import { PageMachines } from "../../support/pages/machines.ts"

const nodes = ["a1", "a2"] as const
let workplace: Workplace
let machines: PageMachines

beforeAll(async () => {
  workplace = await createWorkplace("import-draft")
  machines = new PageMachines(workplace, ["own", ...nodes])
  await machines.start("witness.example")
  for (const name of nodes) await machines.must(name, "apt install quorumbeat")
})

afterAll(async () => {
  await machines.end()
  removeWorkplace(workplace)
})

/** Returns the path of `main.conf`. */
function written(folder: string, files: Readonly<Record<string, string>>): string {
  for (const [name, text] of Object.entries(files)) {
    const path = join(workplace.directory, folder, name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text, { mode: 0o644 })
  }
  return join(workplace.directory, folder, "main.conf")
}

it.each(Object.entries(spellings))("keepalived accepts the test input with %s", async (name, files) => {
  const file = written(name.replaceAll(" ", "-"), files)
  expect(await machines.on("a1", `keepalived -t -i a1 -f ${file}`)).toEqual({ status: 0, output: "" })
})

it.each(["proxy", "router", "dns"] as const)("keepalived knows all of the sample %s", async (name) => {
  const text = sample(name).replaceAll(/\/usr\/[\w/-]+/g, "/bin/true")
  const file = written(name, { "main.conf": text })
  await machines.must(
    "own",
    "[ -e /sys/class/net/eth1 ] || ip link add eth1 type veth peer name eth2 || true",
  )
  const { output } = await machines.on("own", `keepalived -t -f ${file}`)
  // The host may lack the user for scripts, and one sample has an instance without an address on purpose.
  const complaints = output.split("\n").filter((line) => !/^$|SECURITY|keepalived_script|No VIP/.test(line))
  expect(complaints).toEqual([])
})

it("the cluster runs beside keepalived, and takes the address only when keepalived has stopped everywhere", async () => {
  const files = nodes.map((name, index) => {
    const lines = `version 3\nadvert_int 0.2\nunicast_peer {\n10.0.0.${2 - index}\n}\ntrack_script {\nwell\n}`
    const script = 'vrrp_script well {\nscript "/bin/true"\nuser root\n}\n'
    return written(name, { "main.conf": script + instance(lines, { priority: 100 + 10 * index }) })
  })
  for (const [index, name] of nodes.entries())
    await machines.must(
      name,
      `${foregroundKeepalived} -f ${files[index]} -p ~/main.pid -r ~/vrrp.pid >old.log 2>&1 &`,
    )
  const holders = (): readonly string[] =>
    nodes.filter((name) => machines.of(name).ip("addr show dev eth0").includes("10.0.0.57/"))
  const until = (what: string, holds: () => boolean | Promise<boolean>) =>
    waitFor({ what, limit: 40_000, interval: pace }, async () => (await holds()) || undefined)
  await until("keepalived has the address on a2", () => holders().join() === "a2")

  const printed = await machines.must("a2", `quorumbeat import keepalived a2=${files[1]} a1=${files[0]}`)
  const commandOf = (start: string): string =>
    new RegExp(`quorumbeat ${start} .*`).exec(printed)?.[0] ?? "false"
  await machines.must("a2", "quorumbeat config check draft.toml")
  await machines.must("a2", `${commandOf("init").replace(" INVITATION", "")} >init.log 2>&1 &`)
  const joinCommand = await waitFor({ what: "a token", limit: 30_000, interval: pace }, async () => {
    return /quorumbeat join qb1.*/.exec((await machines.on("a2", "cat init.log")).output)?.[0]
  })
  expect(joinCommand.replace(/qb1\S+/, "TOKEN")).toBe(commandOf("join"))
  await machines.must("a1", joinCommand)
  for (const name of nodes) await machines.must(name, "quorumbeat agent >agent.log 2>&1 &")
  await until(
    "both are members",
    async () => (await machines.status("a2"))?.status.ring?.members.length === 2,
  )
  expect(await machines.must("a2", commandOf("import apply"))).toContain(
    "every node can run its services: web",
  )
  const patient = `sed 's/advert_int 0.2/advert_int 3/' ${files[1]} >slow.conf
    quorumbeat import keepalived a2=slow.conf a1=${files[0]} -o slow.toml; quorumbeat import apply slow.toml`
  expect((await machines.on("a2", patient)).output).toContain("but the running cluster only 750 ms")
  expect(await machines.on("a2", "quorumbeat import apply draft.toml")).toMatchObject({
    status: 1,
    output: expect.stringContaining("the required checks of web have not run"),
  })
  await machines.must("a2", "sed s,/bin/true,/bin/false, draft.toml >failing.toml")
  const stranded = { status: 1, output: expect.stringContaining("no node passes the required checks of web") }
  const trial = await machines.on("a2", "quorumbeat import apply failing.toml --run-checks")
  expect(trial).toMatchObject(stranded)
  expect(trial.output).not.toContain("NOT SURVIVED")
  await until("the trial has left no service and no check", async () => {
    const { status } = (await machines.status("a2")) ?? {}
    return status?.services.length === 0 && status.checks === undefined
  })
  await machines.must("own", "ping -c 1 -W 5 10.0.0.57")

  const cutOver = "quorumbeat import apply draft.toml --yes"
  const stop = "pid=$(cat main.pid); kill $pid; while kill -0 $pid 2>/dev/null; do sleep 0.05; done"
  expect(await machines.on("a2", `${cutOver} --partial --force`)).toMatchObject({
    status: 1,
    output: expect.stringContaining("10.0.0.57 is an address of eth0"),
  })
  await machines.must("a2", stop)
  expect(await machines.on("a2", cutOver)).toMatchObject({
    status: 1,
    output: expect.stringContaining("because keepalived (VRRP) still runs on a1. "),
  })
  await machines.must("a1", stop)
  expect(await machines.on("a2", cutOver.replace("draft", "failing"))).toMatchObject(stranded)
  expect(await machines.must("a2", cutOver)).toMatch(/web runs on a[12]/)
  await until("the address is on the node with the higher priority", () => holders().join() === "a2")
  await machines.must("own", "ping -c 1 -w 10 10.0.0.57")
  expect(await machines.must("a2", `${cutOver} --json`)).toContain('"changed": false')
})
