// docs/how-to/corosync/quorum-device.md with real pcs, pcsd and Pacemaker, and a witness with a pinned certificate.

import { afterAll, beforeAll, expect, it, vi } from "vitest"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { CorosyncHosts } from "../../support/corosync/hosts.ts"
import { blocksOf } from "../../support/pages/pages.ts"

vi.setConfig({ testTimeout: 300_000 })

const workplace = await createWorkplace("pcs")
const hosts = new CorosyncHosts(workplace, "pcs")
const blocks = blocksOf("docs/how-to/corosync/quorum-device.md").filter(({ machines }) => machines.length > 0)
const [pair, all] = [
  ["n1", "n2"],
  ["n1", "n2", "n3"],
]
let invitation: string
let token: string

beforeAll(async () => {
  await hosts.start()
  invitation = await hosts.startWitness(all)
  await hosts.startPcs()
}, 300_000)

afterAll(async () => {
  await hosts.machines.remove()
  removeWorkplace(workplace)
})

it("without root SSH, setup names the way, and that way keeps quorum", async () => {
  const logged = hosts.logsOf("n1").split("non-primary").length
  const refusal = await hosts.on("n1", `quorumbeat qnetd setup ${invitation}`)
  expect(refusal).toEqual({ status: 1, output: expect.stringMatching(/n2: root cannot log in .* --no-ssh/) })
  const [first = "", installed] = await hosts.follow(blocks.slice(0, -1), invitation)
  token = /qbq1[\w-]+/.exec(first)?.[0] ?? ""
  expect(installed).toContain("the witness answered a request from node 2")
  await hosts.haveVotes(pair, 3)
  expect(hosts.logsOf("n1").split("non-primary")).toHaveLength(logged)
})

it("install fails if its post does", async () => {
  hosts.of("n2").ip(`route add prohibit ${hosts.of("own").address}`)
  const outcome = await hosts.on("n2", `echo ${token} | quorumbeat qnetd install -`)
  hosts.of("n2").ip(`route del prohibit ${hosts.of("own").address}`)
  expect(outcome).toEqual({ status: 1, output: expect.stringMatching(/a request from node 2 .* failed/) })
})

it("install starts no corosync-qdevice, and so no Corosync, where Corosync is stopped", async () => {
  expect(await hosts.must("n3", `quorumbeat qnetd install ${token}`)).toContain("starts with Corosync")
  expect(await hosts.must("n3", "cat /run/starts")).not.toContain("corosync")
})

it("pcs adds a node as the page says, and not beside the device", async () => {
  expect((await hosts.on("n1", "pcs cluster node add n3")).output).toContain(
    "'127.0.0.1' is not known to pcs",
  )
  await hosts.allowSsh(...all)
  await hosts.follow(blocks.slice(-1))
  await hosts.haveVotes(all, 5)
  for (const node of all) await hosts.must(node, "quorumbeat qnetd status")
})

it("the device is removed from every node's file, and an odd number of nodes gets none unasked", async () => {
  await hosts.must("n3", "systemctl enable corosync-qdevice")
  await hosts.must("n3", "quorumbeat qnetd device remove")
  await hosts.haveVotes(all, 3)
  for (const node of all)
    expect(await hosts.must(node, "corosync-quorumtool -s; cat /etc/corosync/corosync.conf")).not.toMatch(
      /device/,
    )
  // Only on n3 has the administrator enabled the unit.
  await hosts.must("n3", "systemctl is-enabled corosync-qdevice")
  await hosts.must("n2", "! systemctl is-enabled corosync-qdevice")
  expect((await hosts.on("n1", "quorumbeat qnetd setup")).output).toContain("need no quorum device")
})
