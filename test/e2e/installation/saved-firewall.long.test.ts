// An operator saves the firewall with `nft list ruleset` while a real agent has its gate in it.

import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { prepareCluster } from "../../support/virtual-ips/agents.ts"
import { Stage } from "../../support/virtual-ips/stage.ts"

it("[GN1] [GN2] another node reports the file, and the advised commands save it without the gate", async () => {
  const workplace = await createWorkplace("saved-firewall")
  onTestFinished(() => removeWorkplace(workplace))
  const stage = new Stage({ number: 9, nodes: ["a1", "a2"], directory: join(workplace.directory, "stage") })
  onTestFinished(() => stage.machines.remove())
  await stage.open()
  const cluster = await prepareCluster(stage, { program: workplace.program, profile: "relaxed" })
  onTestFinished(() => cluster.end())
  await cluster.heal()
  await cluster.whole(60_000)
  const { machine, node } = cluster.agent("a1")
  const shell = (command: string): string => machine.run("sh", "-c", command)
  const [main, file] = [machine.folder("nftables.conf"), machine.folder("saved.nft")]
  writeFileSync(main, `include "${machine.folder("*.nft")}"\n`)
  shell(`mount --make-rprivate / && mount --bind ${main} /etc/nftables.conf`)
  shell("nft 'table inet filter { chain input { tcp dport 23 drop; }; }'")
  const wanted = `flush ruleset\n${shell("nft list table inet filter")}`
  shell(`{ echo flush ruleset; nft list ruleset; } > ${file}`)

  const faults = (count: number) =>
    waitFor({ what: `a2 lists ${count} saved firewalls`, limit: 60_000, interval: 500 }, async () => {
      const answer = await cluster.agent("a2").status()
      const found = answer && judge(answer).faults.filter(({ text }) => text.includes("saved firewall of a1"))
      return found?.length === count ? found : undefined
    })
  const command = (await faults(1))[0]?.fix?.replace("On a1: ", "") ?? "no advice"
  const doctor = `doctor --before-join --only saved-firewall --runtime-dir ${node.runtimeDirectory}`
  expect(shell(`! ${process.execPath} ${workplace.program} ${doctor}`)).toContain(command)
  shell(command)
  expect(readFileSync(file, "utf8")).toBe(wanted)
  shell(`nft -f ${file}`)
  await faults(0)

  const page = readFileSync(join(import.meta.dirname, "../../../docs/explanation/virtual-ips.md"), "utf8")
  const save = `f=${file}\n${/^f=\/etc\/nftables.conf.*\n([^`]+)/m.exec(page)?.[1]}`
  writeFileSync(file, "old")
  expect(() => shell(`nft() { false; }; ${save}`)).toThrow()
  expect(readFileSync(file, "utf8")).toBe("old")
  shell(save)
  expect(readFileSync(file, "utf8")).toBe(wanted)
}, 240_000)
