// `qnetd setup` and `device remove` on a cluster with two_node, when they fail or are interrupted.

import { readFileSync, writeFileSync } from "node:fs"
import { afterAll, beforeAll, expect, it, vi } from "vitest"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { CorosyncHosts } from "../../support/corosync/hosts.ts"

vi.setConfig({ testTimeout: 240_000 })

const workplace = await createWorkplace("qnetd-changes")
const hosts = new CorosyncHosts(workplace, "pcs")
const nodes = ["n1", "n2"]
const file = "/etc/corosync/corosync.conf"
let setup: string

/** `corosync -t` rejects the first edit. It accepts the second, but a running Corosync does not. */
const typo = "s/^totem {/&\\n  token: 3ooo/"
const otherAddress = (node: string): string => `s/10.98.0.${node === "n1" ? 2 : 1}$/10.98.0.77/`

beforeAll(async () => {
  await hosts.start()
  await hosts.allowSsh(...nodes)
  setup = `quorumbeat qnetd setup ${await hosts.startWitness(nodes)}`
  // two_node is in a second section, which Corosync merges with the first.
  const edits = "s/^  two_node/}\\nquorum {\\n&/; s/^totem {/&\\n  config_version: 1/"
  for (const node of nodes) await hosts.must(node, `sed -i '${edits}' ${file}`)
  await hosts.must("n1", "corosync-cfgtool -R")
}, 240_000)

afterAll(async () => {
  await hosts.machines.remove()
  removeWorkplace(workplace)
})

it("before any setup, and without the witness, the commands say what to do", async () => {
  await fails("n1", "quorumbeat check", 2, /no quorum device.*qnetd setup/)
  const route = `prohibit ${hosts.of("own").address}`
  hosts.of("n1").ip(`route add ${route}`)
  const outcome = await hosts.on("n1", setup)
  hosts.of("n1").ip(`route del ${route}`)
  expect(outcome.output).toMatch(/cannot be reached.*check that the witness is running/)
})

it.each(nodes)("setup changes nothing if Corosync rejects the file of %s", async (node) => {
  await withEdit(node, typo, async () => {
    const before = await onBoth(`cat ${file}`)
    await fails("n1", setup, 1, new RegExp(`${node}: Corosync rejects ${file} .*3ooo`))
    expect(await onBoth(`cat ${file}`)).toEqual(before)
  })
})

it.each(nodes)("setup is undone if %s does not reload its file", async (node) => {
  await withEdit(node, otherAddress(node), async () => {
    await fails("n1", setup, 1, new RegExp(`${node}: Corosync did not reload .* two_node.* were undone`))
    await hasTwoNodeOnly()
  })
})

it("setup is undone if the last node gets no vote", async () => {
  await hosts.must("n2", "ln -s /usr/bin/false /usr/local/bin/corosync-qdevice")
  const outcome = await hosts.on("n1", setup)
  await hosts.must("n2", "rm /usr/local/bin/corosync-qdevice")
  expect(outcome).toEqual({ status: 1, output: expect.stringMatching(/n1: has the .*n2: .* were undone/s) })
  await hasTwoNodeOnly()
})

it("a killed setup is reported, and can be taken back", async () => {
  await hosts.must("n1", signalled("KILL", "|| :"))
  for (const node of nodes) await fails(node, "quorumbeat check", 2, /two_node.*unfinished/s)
  await hosts.must("n2", "quorumbeat qnetd device remove")
  await hasTwoNodeOnly()
})

it("[QD18] at no step of setup, which Ctrl-C lets finish, does two_node exist beside the device", async () => {
  await neverBoth(async () => {
    expect(await hosts.must("n1", signalled("INT"))).toMatch(/finishing the change.*\ndone\n/s)
  })
  await hosts.haveVotes(nodes, 3)
})

it("Corosync starts with the new file, and a peer without the vote is a warning", async () => {
  await hosts.must("n2", "systemctl stop corosync-qdevice; systemctl restart corosync")
  await hosts.until("n1", "quorumbeat check | grep -q 'node 2 has no third vote'")
  await fails("n1", "quorumbeat check", 1, /WARNING/)
  await fails("n1", "quorumbeat doctor --only third-vote", 1, /node 2 has no third vote/)
  await hosts.must("n2", "systemctl start corosync-qdevice")
  await hosts.until("n1", "quorumbeat check")
  await hosts.must("n2", "systemctl stop quorumbeat-qnetd")
  await hosts.until("n1", "quorumbeat check | grep -q 'node 2 has no third vote'")
  await hosts.must("n1", "quorumbeat qnetd setup")
  await hosts.until("n1", "quorumbeat check")
})

it("a removal that a node does not load fails, and two_node stays off", async () => {
  const remove = "quorumbeat qnetd device remove"
  await withEdit("n2", typo, () => fails("n1", remove, 1, /n2: Corosync rejects/))
  await hosts.haveVotes(nodes, 3)
  await withEdit("n2", otherAddress("n2"), () =>
    fails("n1", remove, 1, /n2: .* still runs with the device.* removal is unfinished/),
  )
  expect((await onBoth("corosync-quorumtool -s")).join()).not.toContain("2Node")
})

it("[QD18] the repeated removal restores two_node last", async () => {
  await neverBoth(() => hosts.must("n1", "quorumbeat qnetd device remove"))
  await hasTwoNodeOnly()
  await fails("n2", "quorumbeat status", 3, /no quorum device: it was removed/)
})

async function fails(node: string, command: string, status: number, output: RegExp): Promise<void> {
  expect(await hosts.on(node, command)).toEqual({ status, output: expect.stringMatching(output) })
}

function onBoth(command: string): Promise<readonly string[]> {
  return Promise.all(nodes.map((node) => hosts.must(node, command)))
}

/** Runs `work` while the node's file has an edit that was never loaded. */
async function withEdit(node: string, edit: string, work: () => Promise<void>): Promise<void> {
  await hosts.must(node, `sed -i '${edit}' ${file}`)
  try {
    await work()
  } finally {
    await hosts.must(node, `sed -i '/3ooo/d; s/10.98.0.77/10.98.0.${node === "n1" ? 2 : 1}/' ${file}`)
  }
}

/** A setup that gets the signal when it has changed the file of n1, at its next call of ssh. */
function signalled(signal: string, ending = ""): string {
  const once = `grep -q "# two_node" ${file} && rm /run/signal 2>/dev/null && kill -${signal} $PPID`
  const hook = `${once}${signal === "KILL" ? " && exit 1" : ""}\nexec /usr/local/bin/ssh "$@"`
  return `mkdir -p hook; printf '#!/bin/sh\\n%s\\n' '${hook}' >hook/ssh; chmod +x hook/ssh; touch /run/signal
    PATH=$PWD/hook:$PATH ${setup} ${ending}`
}

async function hasTwoNodeOnly(): Promise<void> {
  const states = await onBoth(`corosync-quorumtool -s; cat ${file}`)
  for (const state of states) {
    expect(state).toMatch(/2Node Quorate.*\n +two_node: 1/s)
    expect(state).not.toContain("device")
  }
  expect(new Set(states.map((state) => /config_version: \d+/.exec(state)?.[0])).size).toBe(1)
}

/** Looks at both nodes before each call of ssh on n1, which is where a killed command would leave them. */
async function neverBoth(work: () => Promise<unknown>): Promise<void> {
  const [probe, log] = [hosts.file("probe"), hosts.file("states")]
  writeFileSync(probe, `corosync-quorumtool -s; corosync-cmapctl quorum.device; grep -v '#' ${file}\n`)
  writeFileSync(log, "")
  const look = `{ sh ${probe}; /usr/bin/ssh -n n2 PATH=$PATH sh ${probe}; echo END; } >>${log} 2>&1`
  await hosts.must("n1", `sed -i '1a ${look}' /usr/local/bin/ssh`)
  await work().finally(() => hosts.must("n1", "sed -i 2d /usr/local/bin/ssh"))
  const states = readFileSync(log, "utf8").split("END\n").slice(0, -1)
  for (const state of states) expect(state.match(/^Flags:/gm)).toHaveLength(2)
  const kinds = states.map((state) => `${/2Node|two_node:/.test(state)} ${/device[ .]/.test(state)}`)
  expect(new Set(kinds)).toEqual(new Set(["true false", "false false", "false true"]))
}
