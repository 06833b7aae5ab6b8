// "Force quorum" in docs/how-to/corosync/quorum-device.md and docs/how-to/corosync/proxmox.md, with real Corosync but without Proxmox.

import { afterAll, expect, it } from "vitest"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { CorosyncHosts } from "../../support/corosync/hosts.ts"
import { readPage } from "../../support/pages/pages.ts"

const workplace = await createWorkplace("forced-quorum")
const hosts = new CorosyncHosts(workplace, "pcs")
const nodes = ["n1", "n2"]

afterAll(async () => {
  await hosts.machines.remove()
  removeWorkplace(workplace)
})

function commandsOf(page: string): readonly string[] {
  const section = readPage(page).split("\n## Force quorum\n")[1]?.split("\n## ")[0] ?? ""
  return [...section.matchAll(/^```sh\n(.*?)^```/gms)].map(([, text = ""]) => text)
}

it("a survivor without the witness gets quorum, and the device works again afterwards", async () => {
  const [force = "", restore = ""] = commandsOf("docs/how-to/corosync/quorum-device.md")
  expect(commandsOf("docs/how-to/corosync/proxmox.md")).toEqual([force, restore])
  await hosts.start()
  await hosts.allowSsh(...nodes)
  await hosts.must("n1", `quorumbeat qnetd setup ${await hosts.startWitness(nodes)}`)

  const route = `prohibit ${hosts.of("own").address}`
  hosts.of("n2").ip(`route add ${route}`)
  hosts.of("n1").unplug()
  await hosts.must("n1", "systemctl stop corosync-qdevice quorumbeat-qnetd corosync")
  await hosts.until("n2", "corosync-quorumtool -s | grep -q 'Activity blocked'")
  await hosts.must("n2", force)
  await hosts.haveVotes(["n2"], 1)
  expect((await hosts.on("n2", "quorumbeat status")).output).toMatch(/force quorum.*corosync-cfgtool -R/s)

  hosts.of("n2").ip(`route del ${route}`)
  hosts.of("n1").plug()
  await hosts.must("n1", "systemctl start corosync quorumbeat-qnetd corosync-qdevice")
  await hosts.until("n2", "corosync-quorumtool -s | grep -q 'Nodes: *2'")
  await hosts.must("n2", restore)
  await hosts.haveVotes(nodes, 3)
  for (const node of nodes) await hosts.until(node, "quorumbeat check")
}, 300_000)
