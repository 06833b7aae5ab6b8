// A takeover that needs the witness over a bad path: a round trip of 300 ms, IPv6 that drops every packet, a
// server that closes idle connections, and slow or dead name servers. The name server is a mock.

import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { Authority } from "../../support/equipment/certificates.ts"
import { type Lab, timeout, useLab } from "../lab.ts"

const sites = [{ name: "a", nodes: ["a1", "a2"] }]

/** Answers A with its own address and AAAA with 2001:db8::99, after the delay in its file, or never. */
const nameServer = `
const [, address, file] = process.argv
const socket = require("node:dgram").createSocket("udp4").on("message", (question, from) => {
  const delay = Number(require("node:fs").readFileSync(file, "utf8"))
  const end = question.indexOf(0, 12) + 5
  const type = question[end - 3]
  const data = type === 1 ? address.split(".") : [0x20, 1, 0xd, 0xb8, ...Array(11).fill(0), 0x99]
  const head = [question[0], question[1], 0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0]
  const record = [0xc0, 12, 0, type, 0, 1, 0, 0, 0, 60, 0, data.length, ...data]
  const answer = Buffer.from([...head, ...question.subarray(12, end), ...record])
  if (delay >= 0) setTimeout(() => socket.send(answer, from.port, from.address), delay)
})
socket.bind(53, address)`

const lab = useLab({
  name: "witness-path",
  sites,
  hasWitness: true,
  machines: {
    sites,
    roundTrip: 300,
    setup: `
      for file in resolv.conf nsswitch.conf; do
        [ ! -e "$0/../../$file" ] || mount --bind "$0/../../$file" /etc/$file
      done
      sysctl -qw net.ipv6.conf.eth0.disable_ipv6=0
      ip address replace 2001:db8::1/64 dev eth0 nodad noprefixroute
      ip route replace 2001:db8::99 dev eth0
      ip neighbour replace 2001:db8::99 lladdr 02:00:00:00:00:99 dev eth0`,
  },
  configure: (toml) => toml.replace(/witness_url = ".*"/, 'witness_url = "https://witness.test"'),
  agentOptions: (directory) => ["--witness-ca", join(directory, "authority.pem")],
  companions: startOutside,
})

function startOutside({ cluster, machines }: Lab): void {
  const { directory } = cluster.layout
  const outside = machines.addGuest("outside")
  const { cert, key } = new Authority(directory).issue("witness.test")
  const pem = join(directory, "front.pem")
  writeFileSync(pem, cert + key)
  const listen = `OPENSSL-LISTEN:443,bind=${outside.address},cert=${pem},verify=0,fork,reuseaddr,nodelay`
  outside.startOnNetwork("front", [
    "socat",
    "-T",
    "1.5",
    listen,
    `UNIX-CONNECT:${join(directory, "a.relay")}`,
  ])
  setNameDelay(2_500)
  outside.startOnNetwork("names", [
    process.execPath,
    "-e",
    nameServer,
    outside.address,
    join(directory, "delay"),
  ])
  writeFileSync(join(directory, "resolv.conf"), `nameserver ${outside.address}\n`)
  writeFileSync(join(directory, "nsswitch.conf"), "passwd: files\ngroup: files\nhosts: dns\n")
  for (const machine of machines.nodes)
    for (const file of ["resolv.conf", "nsswitch.conf"])
      machine.run("mount", "--bind", join(directory, file), `/etc/${file}`)
}

function setNameDelay(delay: number | "dead"): void {
  writeFileSync(join(lab.cluster.layout.directory, "delay"), String(delay))
}

/** A node that was alone holds the witness's vote. Until it releases it, a takeover waits for its expiry. */
async function isVoteFree(): Promise<boolean> {
  const { witnessUrl, name, credentialFile } = lab.cluster.layout
  const authorization = `Bearer ${readFileSync(credentialFile, "utf8").trim()}`
  const answer = await fetch(`${witnessUrl}/v1/clusters/${name}`, { headers: { authorization } })
  const { leases } = (await answer.json()) as { leases: readonly { name: string; holder?: unknown }[] }
  return !leases.some((lease) => lease.name === "voice:a" && lease.holder)
}

async function expectTakeover(): Promise<void> {
  await waitFor(
    { what: "the witness's vote is free", limit: timeout },
    async () => (await isVoteFree()) || undefined,
  )
  const before = lab.owner()
  const from = now()
  await lab.cluster.turnOff(before.node)
  const first = await lab.succession(before, from)
  console.log(`takeover after ${Math.round(first.at - from)} ms`)
}

const addressesStored = () =>
  waitFor({ what: "both nodes have stored the addresses", limit: timeout }, () => {
    const files = lab.cluster.layout.nodes.map((node) => join(node.stateDirectory, "witness-addresses.json"))
    return files.every(existsSync) || undefined
  })

it("[W17] a node takes over while its name server takes 2.5 s and IPv6 is broken", async () => {
  expect(lab.machines.of("a1").run("getent", "ahosts", "witness.test")).toMatch(/^2001:db8::99/)
  await addressesStored()
  await expectTakeover()
}, 90_000)

it("[W17] a node that was restarted after its name server died takes over", async () => {
  await addressesStored()
  setNameDelay("dead")
  const survivor = lab.neighbour(lab.ownerAgent())
  await survivor.stop(timeout)
  survivor.start()
  await lab.settled()
  await expectTakeover()
}, 90_000)
