// docs/how-to/corosync/proxmox.md, and what `qnetd setup` does when something is wrong. Cloudflare and Proxmox are mocks.

import { mkdirSync, readFileSync, rmdirSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it, vi } from "vitest"
import { parseInvitation } from "../../../node-agent/host/witness/invitation.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { CorosyncHosts } from "../../support/corosync/hosts.ts"
import { blocksOf, readPage } from "../../support/pages/pages.ts"

vi.setConfig({ testTimeout: 240_000 })

const workplace = await createWorkplace("proxmox")
const hosts = new CorosyncHosts(workplace, "proxmox")
const nodes = ["n1", "n2"]
const blocks = blocksOf("docs/how-to/corosync/proxmox.md").filter(({ machines }) => machines.length > 0)
const sharedFile = hosts.file("pve/corosync.conf")
const lock = hosts.file("pve/priv/lock/file-corosync_conf")
let firstInvitation: string
const secrets: string[] = []

beforeAll(async () => {
  await hosts.start()
  const mock = join(import.meta.dirname, "../../support/corosync/cloudflare.ts")
  const profile = (await hosts.must("own", "echo ~/.profile")).trim()
  hosts.of("own").start("cloudflare", [process.execPath, mock, workplace.directory, profile])
  await hosts.must("own", "until [ -s .profile ]; do sleep 0.1; done")
  for (const node of nodes)
    await hosts.must(node, `install -D ${hosts.file("authority.pem")} /etc/quorumbeat/witness-ca.pem`)
}, 120_000)

afterAll(async () => {
  await hosts.machines.remove()
  removeWorkplace(workplace)
})

it("five commands give the cluster its third vote, witness and installation included", async () => {
  const deployed = await hosts.follow(blocks.slice(0, 1))
  const { url, word } = noted(deployed.join("\n"))
  firstInvitation = word
  for (const node of nodes)
    await hosts.must(node, `echo ${hosts.of("own").address} ${new URL(url).host} >>/etc/hosts`)
  const outputs = [...deployed, ...(await hosts.follow(blocks.slice(1), deployed.join("\n")))]
  expect(outputs).toHaveLength(5)
  expect(blocks.map(({ text }) => text).join()).not.toMatch(/[;&|]/)
  const shown = blocksOf("docs/how-to/corosync/proxmox.md").find(({ text }) =>
    text.startsWith("n1: online"),
  )?.text
  const general = (text = ""): string => text.replace(/\d+ ms|https:\S+/g, "")
  expect(general(outputs.at(-1))).toBe(general(shown))
  await hosts.haveVotes(nodes, 3)
  for (const node of nodes) await hosts.must(node, "quorumbeat qnetd status")
  await hosts.must("n2", "systemctl is-enabled quorumbeat-qnetd corosync-qdevice")
  // An enabled corosync-qdevice would start Corosync at boot.
  await hosts.must("n2", "test ! -e /run/corosync-qdevice.enabled")
})

async function setUpAgain(): Promise<unknown> {
  return JSON.parse(await hosts.must("n2", "quorumbeat qnetd setup --json 2>setup.log"))
}

it("repeated on another node, it restarts nothing, and the services are still answered", async () => {
  const state = () => Promise.all(nodes.map((node) => hosts.must(node, `cat /run/starts ${sharedFile}`)))
  const before = await state()
  expect(await hosts.must("n2", "quorumbeat qnetd setup")).toMatch(/\ndone\n$/)
  expect(await setUpAgain()).toMatchObject({ changed: false })
  expect(await state()).toEqual(before)
})

it("it sets up a node that was reinstalled", async () => {
  await hosts.must("n2", `systemctl stop corosync-qdevice quorumbeat-qnetd; ${forget}`)
  expect(await setUpAgain()).toMatchObject({ changed: true })
  await hosts.haveVotes(nodes, 3)
})

it("it warns of a gateway and name servers that fail with a node", async () => {
  const guest = hosts.machines.addGuest("firewall")
  await guest.turnOn()
  guest.run(
    "sysctl",
    "net.ipv4.ip_forward=1",
    ...["all", "eth0"].map((each) => `net.ipv4.conf.${each}.send_redirects=0`),
  )
  const mac = /link\/ether (\S+)/.exec(guest.ip("link show eth0"))?.[1]?.toUpperCase()
  mkdirSync(hosts.file("pve/nodes/n1/qemu-server"))
  writeFileSync(
    hosts.file("pve/nodes/n1/qemu-server/100.conf"),
    `name: fw\nnet0: virtio=${mac},bridge=vmbr0\n`,
  )
  const route = `${hosts.of("own").address} via ${guest.address}`
  hosts.of("n2").ip(`route add ${route}`)
  const servers = `printf 'nameserver %s\\n' ${guest.address} ${hosts.of("n1").address} >/etc/resolv.conf`
  await hosts.must("n2", servers)
  const output = await hosts.must("n1", "quorumbeat qnetd setup")
  hosts.of("n2").ip(`route del ${route}`)
  await hosts.must("n2", ": >/etc/resolv.conf")
  expect(output.match(/(?<=warning: ).*?(?=\. )/g)).toEqual([
    `n2: the gateway ${guest.address} is the guest 100 (fw) on n1`,
    `n2: the name server ${guest.address} is the guest 100 (fw) on n1`,
    `n2: the name server ${hosts.of("n1").address} is the node n1`,
  ])
  expect(output).toContain("done, but")
})

it("the survivor keeps quorum, and neither removal nor set-up is possible meanwhile", async () => {
  hosts.of("n2").unplug()
  await hosts.must("n1", "until corosync-quorumtool -s | grep -q 'Nodes: *1'; do sleep 0.2; done")
  await hosts.haveVotes(["n1"], 2)
  for (const action of ["device remove", "setup"]) await refused(action, /must be online .* not report n2/)
  hosts.of("n2").plug()
  await hosts.haveVotes(nodes, 3)
})

it("it refuses timeouts with which the vote would come too late", async () => {
  const text = readFileSync(sharedFile, "utf8")
  writeFileSync(sharedFile, text.replace("model: net", "model: net\n    timeout: 30000"))
  await refused("setup", /quorum.device.timeout is above/)
  expect(await hosts.must("n1", "quorumbeat qnetd device update")).toMatch(/warning: quorum.device.timeout/)
  writeFileSync(sharedFile, text)
})

it("the device is not changed while Proxmox's lock is held", async () => {
  mkdirSync(lock)
  await refused("device remove", /another command is changing corosync.conf/)
  rmdirSync(lock)
})

it("the removal leaves no device in the status, and no service", async () => {
  await hosts.must("n1", "quorumbeat qnetd device remove")
  await hosts.haveVotes(nodes, 2)
  for (const node of nodes) {
    expect(await hosts.must(node, "corosync-quorumtool -s")).not.toContain("Qdevice")
    expect(await hosts.must(node, "ls /run")).not.toMatch(/q(netd|device)\.(unit|enabled)/)
    await hosts.must(node, "! systemctl is-enabled corosync-qdevice")
    await hosts.must(node, forget)
  }
  await refused("device remove", /has no quorum device/)
})

it("a used invitation does not replace a registration whose secret no node has", async () => {
  await refused(`setup ${firstInvitation}`, /the witness knows a cluster office already/)
})

it("nothing is added if a node cannot be reached, lacks the package, or has two votes", async () => {
  const setup = `setup --name second ${await invitation()}`
  const away = async (node: string, file: string, message: RegExp): Promise<void> => {
    await hosts.must(node, `mv ${file} ${file}.away`)
    await refused(setup, message)
    await hosts.must(node, `mv ${file}.away ${file}`)
  }
  await away("n1", "~/.ssh/id_ed25519", /n2: root cannot log in .*Permission denied.* --no-ssh/)
  await away("n2", "/usr/local/bin/quorumbeat", /n2: Quorumbeat is not installed/)
  const text = readFileSync(sharedFile, "utf8")
  writeFileSync(sharedFile, text.replace("quorum_votes: 1", "quorum_votes: 2"))
  await refused(setup, /quorum_votes: 2/)
  writeFileSync(sharedFile, text)
  await hosts.haveVotes(nodes, 2)
})

it("it continues after a failure or kill -9 at each step, and adds the device only after all posts", async () => {
  const logged = hosts.logsOf("n1").split("non-primary").length
  const setup = `setup --name third ${await invitation()}`
  // The witness has registered the cluster, but the node cannot store its file.
  await hosts.must("n1", "mkdir -p /etc/quorumbeat/qnetd/third.json.new")
  await refused(setup, /third.json: cannot be written/)
  await hosts.must("n1", "rmdir /etc/quorumbeat/qnetd/third.json.new")
  hosts.of("n2").ip(`route add prohibit ${hosts.of("own").address}`)
  await refused(setup, /n2: a request from node 2 to the witness .* failed/)
  hosts.of("n2").ip(`route del prohibit ${hosts.of("own").address}`)
  const printed = ["registered", "n1: the witness", "n2: the witness"].map((line) => `grep -q '${line}' out`)
  const steps = [
    ...printed,
    `grep -q device ${sharedFile}`,
    "grep -q 'has the quorum' out",
    "grep -q 'n1: has' out",
  ]
  for (const [index, isReached] of steps.entries()) {
    const wait = `until ${isReached}; do kill -0 $! || { cat out; exit 1; }; sleep 0.02; done`
    await hosts.must(
      `n${(index % 2) + 1}`,
      `: >out; quorumbeat qnetd ${setup} >out 2>&1 & ${wait}; kill -9 $! || :`,
    )
    // Proxmox lets the lock of a dead process expire.
    rmSync(lock, { recursive: true, force: true })
  }
  await hosts.must("n1", `echo ${setup.split(" ").at(-1)} | quorumbeat qnetd setup -`)
  await hosts.haveVotes(nodes, 3)
  expect(hosts.logsOf("n1").split("non-primary")).toHaveLength(logged)
})

it("no secret is in an argument of ssh, or in a log", async () => {
  secrets.push(
    JSON.parse(await hosts.must("n2", "cat /etc/quorumbeat/qnetd/third.json")).secret,
    "qbq1",
    "qbw1",
  )
  for (const node of nodes) {
    expect(hosts.logsOf(node)).toMatch(/HostKeyAlias=n\d .* quorumbeat qnetd step/)
    expect(secrets.filter((secret) => hosts.logsOf(node).includes(secret))).toEqual([])
  }
})

const forget = "rm -rf /etc/quorumbeat/qnetd /var/lib/quorumbeat"

/** Remembers the credential of the invitation in this output. */
function noted(output: string): { readonly word: string; readonly url: string } {
  const [word = ""] = /qbw1\.[\w-]+/.exec(output) ?? []
  const parsed = parseInvitation(word)
  if (parsed.kind === "error") throw new Error(output)
  secrets.push(parsed.value.credential)
  return { word, url: parsed.value.url }
}

async function invitation(): Promise<string> {
  return noted(await hosts.must("own", "quorumbeat witness invite")).word
}

/** The action fails on n1, and leaves corosync.conf as it was. */
async function refused(action: string, message: RegExp): Promise<void> {
  const before = readFileSync(sharedFile, "utf8")
  const outcome = await hosts.on("n1", `quorumbeat qnetd ${action}`)
  expect(outcome).toEqual({ status: 1, output: expect.stringMatching(message) })
  expect(readFileSync(sharedFile, "utf8")).toBe(before)
}

it("the page's last command deletes the cluster at the witness", async () => {
  const [command] = /quorumbeat witness delete[^`]*/.exec(readPage("docs/how-to/corosync/proxmox.md")) ?? []
  expect(await hosts.must("own", `${command} --yes`)).toContain("cluster office: deleted")
})
