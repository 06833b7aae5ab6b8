// Two hosts on which only Quorumbeat is installed become a cluster with a virtual IP, with the commands that a user
// types, and a third machine joins it while it runs.

import { afterAll, beforeAll, expect, it } from "vitest"
import { newClusterText } from "../../../node-agent/cli/config/text/cluster-text.ts"
import { plainOfText } from "../../../node-agent/host/files/toml-file.ts"
import { judge, reasonsOf } from "../../../node-agent/status/verdict/verdict.ts"
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import type { Plain } from "../../support/config-builder.ts"
import { inlineToml } from "../../support/largest-config.ts"
import { type MachineName, PageMachines } from "../../support/pages/machines.ts"
import { blocksOf } from "../../support/pages/pages.ts"

const installation = blocksOf("README.md").find(({ text }) => text.startsWith("apt install"))?.text ?? ""
const names = ["own", "a1", "a2", "a3"] as const

let workplace: Workplace
let machines: PageMachines

beforeAll(async () => {
  workplace = await createWorkplace("joining")
  machines = new PageMachines(workplace, names)
  await machines.start("witness.example")
  for (const name of names) await machines.must(name, installation)
  await machines.must("own", "quorumbeat keygen --witness ~/witness.key")
  await machines.must("own", "quorumbeat keygen --credential ~/operator.credential")
  const credential = await machines.must("own", "cat ~/operator.credential")
  await machines.must("a1", `umask 077; echo '${credential.trim()}' >~/operator.credential`)
  await machines.startWitness()
})

afterAll(async () => {
  await machines.end()
  removeWorkplace(workplace)
})

const startAgent = "quorumbeat agent >agent.log 2>&1 &"

/** Runs `quorumbeat join` without a token in the background, and returns the code that it shows. */
async function codeOn(name: MachineName, options = ""): Promise<string> {
  await machines.must(name, `quorumbeat join --code ${options} >join.log 2>&1 &`)
  return waitFor({ what: `a code on ${name}`, limit: 20_000, interval: 100 }, async () => {
    const { output } = await machines.on(name, "cat join.log")
    return /quorumbeat invite ([a-z0-9-]{24})/.exec(output)?.[1]
  })
}

async function hasJoined(name: MachineName): Promise<void> {
  let last = ""
  const timeout = { what: `${name} has joined`, limit: 30_000, interval: 200, instead: () => last }
  await waitFor(timeout, async () => {
    last = (await machines.on(name, "cat join.log")).output
    return last.includes(`${name} is a node of cluster office`) || undefined
  })
}

/** The owner and the epoch of the service, once a node calls its cluster healthy. */
async function healthyService(name: MachineName, nodes: number): Promise<string> {
  let last = ""
  const timeout = { what: `${name} is healthy`, limit: 40_000, interval: pace, instead: () => last }
  return waitFor(timeout, async () => {
    const answer = await machines.status(name)
    last = answer === undefined ? "no answer" : reasonsOf(judge(answer)).join("; ")
    if (answer === undefined || last !== "") return undefined
    const { ring, services } = answer.status
    const { owner, epoch } = services.find((each) => each.name === "address") ?? {}
    return ring?.members.length === nodes && owner !== undefined ? `${owner} ${epoch}` : undefined
  })
}

it("nothing answers on a network where no machine may be found", async () => {
  await machines.must("own", "ip link add dark type veth peer name unused && ip link set dark up")
  const { status, output } = await machines.on("own", "quorumbeat discover --seconds 1")
  expect({ status, output }).toMatchObject({
    status: 1,
    output: expect.stringContaining("no machine answers on eth0"),
  })
  expect(output).toContain("dark: no carrier")
})

it.each([
  ["C", "\\003"],
  ["D", "\\004"],
])("Ctrl-%s at a prompt of init exits with a line of text, and leaves no file", async (_, key) => {
  const typed = `until grep -qs Create asked; do sleep 0.1; done; printf '${key}'; until grep -qs quorumbeat: asked; do sleep 0.1; done`
  const { status } = await machines.on(
    "a1",
    `rm -f asked; timeout 20 sh -c "${typed}" | script -qfec 'quorumbeat init' asked`,
  )
  expect(status).toBe(130)
  expect(await machines.must("a1", "cat asked")).toContain("quorumbeat: interrupted; nothing has changed")
  expect((await machines.on("a1", "ls /etc/quorumbeat/node.key")).status).not.toBe(0)
})

it("two hosts become a cluster with a virtual IP, with four commands and within a minute", async () => {
  const from = performance.now()
  const code = await codeOn("a2")
  const answers = ["", "office", "berlin", "10.0.0.50/24", "https://witness.example", "operator.credential"]
  const token = await machines.tokenFrom("a1", "quorumbeat init", answers)
  await machines.type("a1", code)
  await hasJoined("a2")
  const foundAgent = startAgent.replace("agent ", "agent --discoverable names ")
  await Promise.all([machines.must("a1", foundAgent), machines.must("a2", startAgent)])
  await healthyService("a1", 2)
  await machines.must("own", "ping -c 1 -W 2 10.0.0.50")
  expect(performance.now() - from).toBeLessThan(60_000)
  const again = await machines.on("a3", `quorumbeat join ${token}`)
  expect(again).toMatchObject({ status: 1, output: expect.stringContaining("no invitation is open") })
})

it("[M9] a lost machine is replaced by one without a record, and the service stays as it is", async () => {
  const invite = "quorumbeat invite --replace a2"
  expect(await machines.on("a1", `${invite} --yes`)).toMatchObject({
    status: 1,
    output: expect.stringContaining("a2 is a member of the ring"),
  })
  await machines.replace("a2")
  const before = await waitFor(
    { what: "a1 runs the service alone", limit: 10_000, interval: pace },
    async () => {
      const { status } = (await machines.status("a1")) ?? {}
      const { owner, state, epoch } = status?.services[0] ?? {}
      const isAlone = status?.peers[0]?.state === "down" && owner === "a1" && state === "running"
      return isAlone ? `${owner} ${epoch}` : undefined
    },
  )
  expect((await machines.on("a1", invite)).output).toContain("if you are sure, add --yes")
  await machines.must("a1", `${invite} --yes >invite.log 2>&1 &`)
  const token = await waitFor({ what: "a token", limit: 10_000, interval: 100 }, async () => {
    return /quorumbeat join (qb1[\w-]+)/.exec((await machines.on("a1", "cat invite.log")).output)?.[1]
  })
  await machines.must("a2", installation)
  expect((await machines.on("a2", `quorumbeat join ${token} --node a4`)).output).toContain("with --node a2")
  // [C22] The stored addresses are tested, also where any address can be bound.
  await machines.must("a2", "ip link add unplugged type veth peer name unused")
  await machines.must(
    "a2",
    "sysctl -w net.ipv4.ip_nonlocal_bind=1 && ip address add 10.0.0.50/32 dev unplugged",
  )
  for (const [options, refusal] of [
    ["--link 10.0.0.22", "--link 10.0.0.22: this machine does not have that address"],
    ["", "node a2: the virtual IP 10.0.0.50 is an address of unplugged"],
  ])
    expect(await machines.on("a2", `quorumbeat join ${token} ${options}`)).toMatchObject({
      status: 1,
      output: expect.stringContaining(refusal ?? ""),
    })
  await machines.must("a2", "sysctl -w net.ipv4.ip_nonlocal_bind=0 && ip link delete unplugged")
  await machines.must("a2", `quorumbeat join ${token}`)
  // As if the command had ended before the answer: the cluster has the key, and the machine has no other file.
  await machines.must("a2", "rm /etc/quorumbeat/cluster.toml /etc/quorumbeat/ring.key")
  await machines.must("a1", "quorumbeat invite >again.log 2>&1 &")
  const again = await waitFor({ what: "another token", limit: 10_000, interval: 100 }, async () => {
    return /quorumbeat join (qb1[\w-]+)/.exec((await machines.on("a1", "cat again.log")).output)?.[1]
  })
  expect(await machines.must("a2", `quorumbeat join ${again}`)).toContain("a2 has the key of this machine")
  await machines.must("a2", startAgent)
  expect(await healthyService("a1", 2)).toBe(before)
})

it("machines are found that may be found, by broadcast and by IPv6 multicast", async () => {
  await codeOn("a3", "--show-name")
  const found = async (): Promise<readonly string[]> => {
    const { output } = await machines.on("own", "quorumbeat discover --json")
    const { machines: all = [] } = output.startsWith("{")
      ? JSON.parse(output.slice(0, output.lastIndexOf("}") + 1))
      : {}
    return all
      .map(({ node, cluster = "-", state, addresses }: Record<string, string | string[]>) => {
        const families = [addresses].flat().map((address) => (address?.includes(":") ? "IPv6" : "IPv4"))
        return [node, cluster, state, ...families.sort()].join(" ")
      })
      .sort()
  }
  const block = (rule: string) =>
    `nft 'add table inet block; add chain inet block c { type filter hook input priority 0; }; add rule inet block c ${rule} drop'`
  expect(await found()).toEqual(["a1 office agent IPv4 IPv6", "a3 - joining IPv4 IPv6"])
  await machines.must("a3", block("meta nfproto ipv4 udp dport 5409"))
  expect(await found()).toEqual(["a1 office agent IPv4 IPv6", "a3 - joining IPv6"])
  await machines.must("own", block("meta nfproto ipv6 udp dport 5409"))
  expect(await found()).toEqual(["a1 office agent IPv4"])
  for (const name of ["a3", "own"] as const) await machines.must(name, "nft delete table inet block")
})

it("an unknown client gets few answers, and none that is longer than the request", async () => {
  const script = `const socket = require("dgram").createSocket("udp4")
    const question = (length) => JSON.stringify({ quorumbeat: "question", id: "0".repeat(32) }).padEnd(length)
    const answers = []
    socket.on("message", (answer) => answers.push(answer.length))
    for (let count = 0; count < 60; count += 1) socket.send(question(count < 10 ? 449 : 450), 5409, "10.0.0.1")
    setTimeout(() => { console.log(JSON.stringify(answers)); socket.close() }, 700)`
  const answers: readonly number[] = JSON.parse(
    await machines.must("own", `${process.execPath} -e '${script}'`),
  )
  expect(answers.length).toBeGreaterThan(0)
  expect(answers.length, "ten in each second").toBeLessThanOrEqual(20)
  expect(Math.max(...answers)).toBeLessThanOrEqual(450)
})

it("a third machine joins while the service runs, and the service stays as it is", async () => {
  const before = await healthyService("a1", 2)
  const code = /invite ([a-z0-9-]{24})/.exec(await machines.must("a3", "cat join.log"))?.[1] ?? ""
  const wrong = await machines.on("a1", `quorumbeat invite ${code.slice(0, -1)}`)
  expect(wrong).toMatchObject({ status: 2, output: expect.stringContaining("this one is mistyped") })
  await machines.must("a1", `quorumbeat invite ${code}`)
  await hasJoined("a3")
  expect(await machines.must("a3", "cat join.log")).toMatch(/network +ok: this machine reaches 10.0.0.1/)
  expect(await machines.must("a3", "cat join.log")).toMatch(/machine +ok: it can run address/)
  await machines.must("a3", startAgent)
  expect(await healthyService("a3", 3)).toBe(before)
})

it("[LC8] a virtual IP is added and removed again, and the other service stays as it is", async () => {
  const before = await healthyService("a2", 3)
  await machines.must("a2", "quorumbeat service add ip 10.0.0.51/24 billing")
  const answers = { what: "the new address answers", limit: 30_000, interval: 300 }
  await waitFor(answers, async () => {
    const { status } = await machines.on("own", "ping -c 1 -W 1 10.0.0.51")
    return status === 0 || undefined
  })
  expect(await healthyService("a1", 3)).toBe(before)
  expect(await machines.must("a1", "cat /etc/quorumbeat/cluster.toml")).toContain("10.0.0.51/24")
  const gated = "nft list set inet quorumbeat gated4"
  for (const name of ["a1", "a2", "a3"] as const)
    expect(await machines.must(name, gated)).toContain("10.0.0.51")
  const { output } = await machines.on("a1", "quorumbeat service remove billing")
  expect(output).toContain("if you are sure, add --yes")
  await machines.must("a1", "quorumbeat service remove billing --yes")
  expect(await healthyService("a1", 3)).toBe(before)
  expect(await machines.must("a1", gated)).not.toContain("10.0.0.51")
  expect((await machines.on("own", "ping -c 1 -W 1 10.0.0.51")).status).not.toBe(0)
})

it("[C22] an address that a node has is refused as a virtual IP, also if the file does not name it", async () => {
  await machines.must("a3", "ip address add 10.0.0.33/24 dev eth0")
  const file = await machines.must("a1", "cat /etc/quorumbeat/cluster.toml")
  for (const [on, command, refusal] of [
    ["a1", "service add ip 10.0.0.33/24", "node a3: the virtual IP 10.0.0.33 is an address of eth0"],
    ["a3", "service add ip 10.0.0.33/32", "node a3: the virtual IP 10.0.0.33 is an address of eth0"],
    ["a1", "service add ip 10.0.0.255/32", "10.0.0.255 is the broadcast address of its /24 on eth0"],
    ["a1", "service add ip 10.0.0.2/24", "10.0.0.2 is the link address of node a2"],
    ["a3", "link add a1=10.0.0.50 a2=10.0.0.22 a3=10.0.0.33", "10.0.0.50 is the link address of node a1"],
  ] as const)
    expect(await machines.on(on, `quorumbeat ${command}`)).toMatchObject({
      status: 1,
      output: expect.stringContaining(refusal),
    })
  expect(await machines.must("a1", "cat /etc/quorumbeat/cluster.toml")).toBe(file)
  await machines.must(
    "a3",
    "ip -o address show to 10.0.0.33 | grep eth0 && ip address delete 10.0.0.33/24 dev eth0",
  )
})

it("[LC9] the machines move to another network, one link at a time, and the service stays as it is", async () => {
  const before = await healthyService("a2", 3)
  const addresses = names.slice(1).map((name, index) => [name, `10.1.0.${index + 1}`] as const)
  for (const [name, address] of addresses) await machines.must(name, `ip address add ${address}/24 dev eth0`)
  const words = addresses.map(([name, address]) => `${name}=${address}`).join(" ")
  await machines.must("a1", `quorumbeat link add ${words}`)
  expect(await healthyService("a1", 3)).toBe(before)
  expect((await machines.on("a2", "quorumbeat link remove 1")).output).toContain("if you are sure, add --yes")
  await machines.must("a2", "quorumbeat link remove 1 --yes")
  expect(await healthyService("a3", 3)).toBe(before)
  expect(await machines.must("a3", "cat /etc/quorumbeat/cluster.toml")).toContain('links = ["10.1.0.3:5406"]')
  const same = await machines.on("a3", "quorumbeat link change 1 a1=10.1.0.1:5406 --yes")
  expect(same).toMatchObject({ status: 2, output: expect.stringContaining("already have these addresses") })
  // The only link gets other addresses, which takes a link beside it for a moment.
  for (const [name, address] of addresses)
    await machines.must(name, `ip address add ${address.replace("10.1", "10.2")}/24 dev eth0`)
  const moved = await machines.must(
    "a3",
    `quorumbeat link change 1 ${words.replaceAll("10.1", "10.2")} --yes`,
  )
  expect(moved).toContain("the change takes 2 steps")
  expect(await healthyService("a1", 3)).toBe(before)
  expect(await machines.must("a1", "cat /etc/quorumbeat/cluster.toml")).toContain('links = ["10.2.0.1"]')
  // One machine alone gets another address.
  await machines.must("a2", "ip address add 10.2.0.22/24 dev eth0")
  const one = await machines.must("a2", "quorumbeat link change 1 a2=10.2.0.22 --yes")
  expect(one).toContain("the change takes 3 steps")
  expect(await healthyService("a3", 3)).toBe(before)
  const links = await machines.must("a1", "grep ^links /etc/quorumbeat/cluster.toml")
  expect(links.trim().split("\n")).toEqual(["1", "22", "3"].map((last) => `links = ["10.2.0.${last}"]`))
})

it("[LC23] a change to an address that does not work yet is named, and finished without its command", async () => {
  const before = await healthyService("a1", 3)
  for (const [name, last] of [
    ["a1", 1],
    ["a2", 2],
  ] as const)
    await machines.must(name, `ip address add 10.3.0.${last}/24 dev eth0`)
  await machines.must(
    "a1",
    "quorumbeat link change 1 a1=10.3.0.1 a2=10.3.0.2 a3=10.3.0.3 --yes >change.log 2>&1 & echo $! >change.pid",
  )
  await waitFor(
    { what: "the first step", limit: 20_000, interval: pace },
    async () => (await machines.status("a2"))?.status.configuration.unfinished,
  )
  await machines.must("a1", "kill -9 $(cat change.pid)")
  // The first step makes the ring form again, and a node has no rights meanwhile.
  const shown = await waitFor({ what: "a2 is in the new ring", limit: 20_000, interval: pace }, async () => {
    const answer = await machines.on("a2", "quorumbeat status")
    return answer.status === 2 ? undefined : answer
  })
  expect(shown).toMatchObject({ status: 1, output: expect.stringContaining("quorumbeat config resume") })
  expect((await machines.on("a2", "quorumbeat service add ip 10.0.0.52/24")).output).toContain(
    "is unfinished",
  )
  await machines.must("a3", "ip address add 10.3.0.3/24 dev eth0")
  expect(await healthyService("a2", 3)).toBe(before)
  expect(await machines.must("a2", "cat /etc/quorumbeat/cluster.toml")).toContain('links = ["10.3.0.3"]')
  expect(await machines.must("a2", "quorumbeat config resume")).toContain("there is no unfinished change")
})

it("[C21] an agent starts with a file in which its link is a virtual IP, and the node keeps its address", async () => {
  await machines.on("own", "quorumbeat init --new-ring-key")
  const publicKey =
    /public key is (\S+)/.exec((await machines.on("own", "quorumbeat init")).output)?.[1] ?? ""
  const node = { name: "own", site: "main", links: ["10.0.0.9"], wan: undefined, publicKey }
  const text = newClusterText({ name: "typo", node, witness: undefined, address: "10.0.0.9/24" })
  await machines.must(
    "own",
    `cat >/etc/quorumbeat/cluster.toml <<'END'\n${inlineToml(plainOfText(text) as Plain)}END`,
  )
  await machines.must("own", `quorumbeat init; ${startAgent}`)
  let last = ""
  const timeout = { what: "the service is disabled", limit: 40_000, interval: pace, instead: () => last }
  await waitFor(timeout, async () => {
    last = (await machines.status("own"))?.status.services[0]?.reason ?? ""
    return last.includes("disabled: 10.0.0.9 is the link address of node own") || undefined
  })
  expect(await machines.must("own", "cat agent.log")).toContain("configuration-hazard")
  await machines.must("a1", "ping -c 1 -W 5 10.0.0.9")
  await machines.must("own", "quorumbeat service remove address --yes")
  await machines.must("a1", "ping -c 1 -W 5 10.0.0.9")
})

it("[LC15] a node whose file has inline tables gets another key", async () => {
  const before = await machines.must("own", "cat /etc/quorumbeat/node.key")
  await machines.must("own", "quorumbeat key rotate-node")
  expect(await machines.must("own", "cat /etc/quorumbeat/node.key")).not.toBe(before)
  await machines.must("own", "quorumbeat config fetch /etc/quorumbeat/cluster.toml")
  expect(await machines.must("own", "quorumbeat init")).toContain("node own of cluster typo is ready")
})
