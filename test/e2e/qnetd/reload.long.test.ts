// Settings that a reload changes only in part, with real Corosync and corosync-qdevice.

import { afterAll, expect, it } from "vitest"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { CorosyncHosts } from "../../support/corosync/hosts.ts"

const workplace = await createWorkplace("reload")
const hosts = new CorosyncHosts(workplace, "pcs")
const nodes = ["n1", "n2"]
const file = "/etc/corosync/corosync.conf"

afterAll(async () => {
  await hosts.machines.remove()
  removeWorkplace(workplace)
})

async function reload(edit: string): Promise<void> {
  for (const node of nodes) await hosts.must(node, `sed -i '${edit}' ${file}`)
  await hosts.must("n1", "corosync-cfgtool -R")
}

const says = (node: string, text: string) => hosts.until(node, `quorumbeat status | grep '${text}'`)

it("[QD19] status names the restart that is due, and the way out of wait_for_all", async () => {
  await hosts.start()
  await hosts.allowSsh(...nodes)
  await reload("s/two_node: 1/wait_for_all: 1/")
  for (const node of nodes) await hosts.must(node, "systemctl restart corosync")
  await hosts.haveVotes(nodes, 2)
  const setup = await hosts.must("n1", `quorumbeat qnetd setup ${await hosts.startWitness(nodes)}`)
  expect(setup).toContain("with wait_for_all")

  await reload("s/model: net/&\\ntimeout: 12000/; /wait_for_all/d")
  await says("n1", "restart corosync-qdevice.*change of timeout")
  await says("n1", "restart Corosync.*change of wait_for_all")

  await hosts.must("n1", "systemctl stop corosync-qdevice quorumbeat-qnetd corosync")
  await hosts.must("n2", "systemctl stop corosync-qdevice")
  await hosts.until("n2", "corosync-quorumtool -s | grep 'Activity blocked'")
  await hosts.must("n2", "systemctl start corosync-qdevice")
  await says("n2", "node 2: has the vote")
  const { status, output } = await hosts.on("n2", "quorumbeat status")
  expect([status, output.includes("within a minute")]).toEqual([2, false])
  await hosts.must("n2", /`(corosync-cmapctl .*?)`/.exec(output)?.[1] ?? "false")
  await hosts.haveVotes(["n2"], 2)

  const away = `prohibit ${hosts.of("own").address}`
  await hosts.must("n1", "systemctl start corosync quorumbeat-qnetd corosync-qdevice")
  await hosts.until("n1", "quorumbeat check")
  hosts.of("n1").ip(`route add ${away}`)
  expect((await hosts.on("n1", "quorumbeat qnetd setup")).status).not.toBe(0)
  await hosts.must("n1", "timeout 20 sh -c 'while quorumbeat check; do sleep 1; done'")
}, 300_000)
