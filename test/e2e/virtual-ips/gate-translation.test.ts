// Address translation on the node `near`, whose gate has two virtual IPs. `own` is opened and closed. `other` is always
// closed, and `guest` is its owner. `far` is a client whose route or ARP entry for `own` leads to `near`.
// To add a case, add an entry to the table. It gets a UDP port of its own, and all cases run side by side.

import { join } from "node:path"
import { createInterface } from "node:readline"
import { setTimeout as sleep } from "node:timers/promises"
import { describe, expect, it, onTestFinished } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { Namespaces } from "../../support/namespaces.ts"
import { DrivenGate } from "../../support/virtual-ips/driven-gate.ts"
import type { Order } from "../../support/virtual-ips/talker.ts"

/** The two virtual IPs of a family end alike, so that their tags would collide. */
const families = [
  {
    ip: "ip",
    loopback: "127.0.0.1",
    own: "10.77.6.100",
    other: "10.78.6.100",
    near: "10.77.6.1",
    far: "10.77.6.2",
    guest: "10.78.6.2",
  },
  {
    ip: "ip6",
    loopback: "::1",
    own: "fd77:6::100",
    other: "fd78:6::100",
    near: "fd77:6::1",
    far: "fd77:6::2",
    guest: "fd78:6::2",
  },
] as const
type Family = (typeof families)[number]
type Machine = "near" | "far" | "guest"
type Address = Exclude<keyof Family, "ip">

/** Type, hook and priority of a chain, and the statement for the case's requests, or with `sport` for its answers. */
type Rule = readonly [chain: string, statement: string, port?: "sport"]

interface Case {
  readonly client: Machine
  /** The client's own address by default. */
  readonly from?: Address
  readonly to: Address
  readonly server: readonly [Machine, Address]
  readonly rules: (family: Family) => readonly Rule[]
  /** Whether the datagrams arrive while `own` is closed. */
  readonly passes: boolean
}

const dnat = (hook: string, to: string): Rule => [`nat hook ${hook} priority -100`, `dnat to ${to}`]
const snat = (hook: string, to: string): Rule => [`nat hook ${hook} priority 100`, `snat to ${to}`]
const masquerade: Rule = ["nat hook postrouting priority 100", "masquerade"]
const classify = (hook: string, priority: number): Rule => [
  `filter hook ${hook} priority ${priority}`,
  "meta priority set 1:10",
]

/** What a node can do with the destination, for packets of a client or of its own programs. */
function destinationCases(hook: "prerouting" | "output", client: Machine): Record<string, Case> {
  const closed = { client, to: "own", passes: false } as const
  const toGuest = { ...closed, server: ["guest", "guest"] } as const
  const [type, back] = hook === "output" ? ["route", "input"] : ["filter", "postrouting"]
  const stateless =
    (priority: number) =>
    ({ ip, own, guest }: Family): readonly Rule[] => [
      [`${type} hook ${hook} priority ${priority}`, `${ip} daddr set ${guest}`],
      [`filter hook ${back} priority 200`, `${ip} saddr set ${own}`, "sport"],
    ]
  const cases: Record<string, Case> = {
    "DNAT to a container": { ...toGuest, rules: ({ guest }) => [dnat(hook, guest)] },
    "DNAT to the node": { ...closed, server: ["near", "near"], rules: ({ near }) => [dnat(hook, near)] },
    "DNAT to another virtual IP": {
      ...closed,
      server: ["guest", "other"],
      rules: ({ other }) => [dnat(hook, other)],
    },
    "DNAT to another virtual IP, with masquerade": {
      ...closed,
      server: ["guest", "other"],
      rules: ({ other }) => [dnat(hook, other), masquerade],
    },
    "DNAT by a chain of another priority": {
      ...toGuest,
      rules: ({ guest }) => [[`nat hook ${hook} priority 600`, `dnat to ${guest}`]],
    },
    "DNAT between rules that set the queueing class": {
      ...toGuest,
      rules: ({ guest }) => [classify(hook, -150), dnat(hook, guest), classify(hook, 0)],
    },
    "DNAT with a mark and masquerade, as kube-proxy has it": {
      ...toGuest,
      rules: ({ guest }) => [
        [`nat hook ${hook} priority -100`, `meta mark set 0x4000 dnat to ${guest}`],
        ["nat hook postrouting priority 100", "meta mark 0x4000 masquerade fully-random"],
      ],
    },
    "stateless translation before connection tracking": { ...toGuest, rules: stateless(-300) },
    "stateless translation after NAT": { ...toGuest, rules: stateless(0) },
    REDIRECT: {
      ...closed,
      server: ["near", hook === "output" ? "loopback" : "near"],
      rules: () => [[`nat hook ${hook} priority -100`, "redirect"]],
    },
    "DNAT of the node's address to a virtual IP that it has": {
      ...{ client, to: "near", server: ["near", "own"], passes: false },
      rules: ({ own }) => [dnat(hook, own)],
    },
    "DNAT of the node's address to the owner of a virtual IP": {
      ...{ client, to: "near", server: ["guest", "other"], passes: true },
      rules: ({ other }) => [dnat(hook, other)],
    },
    "DNAT of other addresses": {
      ...toGuest,
      to: "near",
      passes: true,
      rules: ({ guest }) => [dnat(hook, guest)],
    },
    "a client of the owner": {
      client,
      to: "other",
      server: ["guest", "other"],
      passes: true,
      rules: () => [],
    },
    "a client of the owner, with masquerade": {
      ...{ client, to: "other", server: ["guest", "other"], passes: true },
      rules: () => [masquerade],
    },
  }
  return Object.fromEntries(Object.entries(cases).map(([title, each]) => [`${hook}: ${title}`, each]))
}

const toFar = { to: "far", server: ["far", "far"], passes: false } as const
const cases = Object.entries<Case>({
  ...destinationCases("prerouting", "far"),
  ...destinationCases("output", "near"),
  "postrouting: SNAT of a container": {
    ...toFar,
    client: "guest",
    rules: ({ own }) => [snat("postrouting", own)],
  },
  "postrouting: SNAT of the node": {
    ...toFar,
    client: "near",
    from: "near",
    rules: ({ own }) => [snat("postrouting", own)],
  },
  "postrouting: SNAT of another virtual IP": {
    ...{ ...toFar, client: "guest", from: "other" },
    rules: ({ own }) => [snat("postrouting", own)],
  },
  "postrouting: masquerade of the virtual IP": {
    ...toFar,
    client: "near",
    from: "own",
    rules: () => [masquerade],
  },
  "input: SNAT of a client": {
    ...{ client: "far", to: "near", server: ["near", "near"], passes: false },
    rules: ({ own }) => [snat("input", own)],
  },
}).map(([title, each], index) => ({ ...each, title, port: 7000 + index }))

describe.each(families)("[G1] translation, $ip", (family) => {
  const { own, other } = family

  it("a closed address passes no translation, in new and established connections and in both directions", async () => {
    const lab = new Lab(family)
    const gate = await lab.gate([own, "/", other])
    await lab.check({ open: () => gate.says("open 600000"), close: () => gate.says("close") })
  })

  it("the same holds for addresses that a live change added", async () => {
    const lab = new Lab(family)
    const gate = await lab.gate(["192.0.2.1"])
    await gate.says(`configure ${own} / ${other}`)
    await lab.check({ open: () => gate.says("open 600000"), close: () => gate.says("close") })
  })

  it("[G4] after the agent has left, it holds while the node does not have the address", async () => {
    const lab = new Lab(family)
    const gate = await lab.gate([own, "/", other])
    lab.address("del")
    await gate.says("leave")
    expect(lab.network.run("near", "nft", ["list", "tables"])).toContain("quorumbeat-left")
    const open = async () => {
      lab.address("add")
      // The rules go by the local route, which the kernel adds in the background for IPv6.
      const routes = () => lab.network.run("near", "ip", ["route", "show", "table", "all"])
      await waitFor(
        { what: "the local route", limit: 10_000 },
        () => routes().includes(`local ${own} `) || undefined,
      )
    }
    await lab.check({ open, close: async () => lab.address("del") })
  })

  it("a tunnel carries the node's packets to the owner", async () => {
    const lab = new Lab(family)
    await lab.gate([own, "/", other])
    const { network } = lab
    for (const [machine, remote, address] of [
      ["near", "10.78.6.2", "10.79.6.1/24 fd79:6::1/64"],
      ["guest", "10.78.6.1", "10.79.6.2/24 fd79:6::2/64"],
    ] as const) {
      const addresses = address.split(" ").map((each) => `addr add ${each} dev vx nodad`)
      const commands = [
        `link add vx type vxlan id 1 remote ${remote} dstport 4789`,
        "link set vx up",
        ...addresses,
      ]
      network.run(machine, "ip", ["-batch", "-"], commands.join("\n"))
    }
    network.run("near", "ip", ["route", "add", other, "via", family.ip === "ip" ? "10.79.6.2" : "fd79:6::2"])
    for (const machine of ["near", "far"])
      expect(network.succeeds(machine, "ping", ["-c", "1", "-w", "10", other])).toBe(true)
  })
})

class Lab {
  readonly network = new Namespaces("gtt")
  readonly #family: Family
  readonly #arrived = new Set<string>()
  readonly #talkers = new Map<Machine, (order: Order) => Promise<void>>()

  constructor(family: Family) {
    this.#family = family
    const { network } = this
    onTestFinished(() => network.remove())
    network.add("near", ["10.77.6.1/24", "fd77:6::1/64"])
    network.add("far", ["10.77.6.2/24", "fd77:6::2/64"])
    network.add("guest", [])
    // Link-local addresses that are usable at once, for neighbour discovery.
    network.link("near", 1, ["10.78.6.1/24", "fd78:6::1/64", "fe80::1/64"])
    network.link("guest", 1, ["10.78.6.2/24", "10.78.6.100/32", "fd78:6::100/128", "fd78:6::2/64"])
    network.run("near", "ip", ["addr", "add", "fe80::1/64", "dev", "eth0", "nodad"])
    network.run("near", "sysctl", ["-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"])
    const routes = (machine: Machine, list: readonly string[]) =>
      network.run(machine, "ip", ["-batch", "-"], list.map((route) => `route add ${route}\n`).join(""))
    routes("guest", ["default via 10.78.6.1", "default via fd78:6::1"])
    routes("far", ["default via 10.77.6.1", "default via fd77:6::1", `${family.own} via ${family.near}`])
    this.address("add")
  }

  /** Not on `eth0`, where REDIRECT would choose it as the target. */
  address(verb: "add" | "del"): void {
    const { own, ip } = this.#family
    const options = ip === "ip6" && verb === "add" ? ["nodad", "preferred_lft", "0"] : []
    this.network.run("near", "ip", [
      "addr",
      verb,
      `${own}/${ip === "ip" ? 32 : 128}`,
      "dev",
      "eth1",
      ...options,
    ])
  }

  async gate(addresses: readonly string[]): Promise<DrivenGate> {
    const gate = new DrivenGate({ network: this.network, machine: "near", addresses })
    expect(JSON.parse(await gate.line())).toMatchObject({ kind: "ready" })
    return gate
  }

  /** Establishes each case's connection while `own` is open, and uses it and a new one while `own` is closed. */
  async check({ open, close }: Record<"open" | "close", () => Promise<unknown>>): Promise<void> {
    await open()
    await this.#prepare()
    await this.#exchange("before")
    await close()
    await this.#ask("new", "new")
    await this.#ask("established", "established")
    await this.#answer("answer")
    // Lets the kernel finish with them. A datagram that passed would arrive before those of the next exchange.
    await sleep(200)
    await open()
    await this.#exchange("after")
    const wrong = cases.flatMap(({ title, passes }) =>
      ["new", "established", "answer"]
        .filter((text) => this.#arrived.has(`${title}: ${text}`) !== passes)
        .map((text) => `${title}: ${text} ${passes ? "was dropped" : "passed"}`),
    )
    expect(wrong).toEqual([])
  }

  async #prepare(): Promise<void> {
    const family = this.#family
    const chains = cases.flatMap(({ rules, port }) =>
      rules(family).map(([chain, statement, end = "dport"]) => ({
        chain,
        line: `udp ${end} ${port} ${statement}\n`,
      })),
    )
    const text = [...Map.groupBy(chains, ({ chain }) => chain)].map(([chain, rules], index) => {
      const lines = rules.map(({ line }) => line)
      return `chain c${index} {\ntype ${chain};\n${lines.join("")}}\n`
    })
    this.network.run("near", "nft", ["-f", "-"], `table ${family.ip} theirs {\n${text.join("")}}\n`)
    for (const machine of ["near", "far", "guest"] as const) this.#startTalker(machine)
    for (const { title, port, client, from = client, server } of cases) {
      await this.#order(server[0], { kind: "bind", socket: title, address: family[server[1]], port })
      for (const socket of ["new", "established"])
        await this.#order(client, {
          kind: "bind",
          socket: `${title} ${socket}`,
          address: family[from],
          port: 0,
        })
    }
  }

  async #exchange(text: string): Promise<void> {
    await this.#ask("established", text)
    await this.#allArrive(text)
    await this.#answer(`${text}, answer`)
    await this.#allArrive(`${text}, answer`)
  }

  async #ask(socket: "new" | "established", text: string): Promise<void> {
    for (const { title, client, to, port } of cases) {
      const address = this.#family[to]
      await this.#order(client, {
        kind: "send",
        socket: `${title} ${socket}`,
        text: `${title}: ${text}`,
        address,
        port,
      })
    }
  }

  async #answer(text: string): Promise<void> {
    for (const { title, server } of cases)
      await this.#order(server[0], { kind: "answer", socket: title, text: `${title}: ${text}` })
  }

  async #allArrive(text: string): Promise<void> {
    const missing = () =>
      cases.map(({ title }) => `${title}: ${text}`).filter((each) => !this.#arrived.has(each))
    await waitFor(
      { what: "all datagrams pass the open gate", limit: 10_000, instead: () => missing().join("\n") },
      () => missing().length === 0 || undefined,
    )
  }

  async #order(machine: Machine, order: Order): Promise<void> {
    await this.#talkers.get(machine)?.(order)
  }

  #startTalker(machine: Machine): void {
    const program = join(import.meta.dirname, "../../support/virtual-ips/talker.ts")
    const child = this.network.spawn(machine, process.execPath, [program])
    onTestFinished(() => void child.kill("SIGKILL"))
    if (child.stdout === null) throw new Error("no standard output")
    let done = (): void => undefined
    createInterface({ input: child.stdout }).on("line", (line) =>
      line === "done" ? done() : this.#arrived.add(line),
    )
    this.#talkers.set(machine, (order) => {
      child.stdin?.write(`${JSON.stringify(order)}\n`)
      return new Promise((resolve) => {
        done = resolve
      })
    })
  }
}
