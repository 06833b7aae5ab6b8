// A virtual IP as a resource, between two network namespaces, without a gate: added, announced, monitored, removed.

import { once } from "node:events"
import { createInterface } from "node:readline"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { Namespaces } from "../../support/namespaces.ts"
import { driveAddress } from "../../support/virtual-ips/driven-address.ts"

let network: Namespaces

beforeAll(() => {
  network = new Namespaces("ipr")
  network.add("near", ["10.77.2.1/24", "fd77:2::1/64"])
  network.add("far", ["10.77.2.2/24", "fd77:2::2/64"])
})
afterAll(() => network.remove())

const driver = (address: string, prefix: number, device?: string) =>
  driveAddress(network, "near", { address, prefix, ...(device === undefined ? {} : { device }) })

const held = (machine: string, address: string): boolean =>
  network.run(machine, "ip", ["-o", "addr"]).includes(` ${address}/`)

function hardwareOf(machine: string): string {
  const [link] = JSON.parse(network.run(machine, "ip", ["-json", "link", "show", "eth0"]))
  return link.address
}

/** Pulled or plugged in, and the machine's own interface knows of it: the kernel tells it a moment later. */
async function cable(state: "pulled" | "in"): Promise<void> {
  if (state === "in") network.plug("near")
  else network.unplug("near")
  await waitFor({ what: `the cable ${state}`, limit: 10_000, interval: 5 }, () => {
    const [{ operstate }] = JSON.parse(network.run("near", "ip", ["-json", "link", "show", "eth0"]))
    return (operstate === "UP") === (state === "in") || undefined
  })
}

/** The neighbour entry of `far`, without a new request. */
const believed = (address: string): string => network.run("far", "ip", ["neigh", "show", address])

describe.each([
  { family: "IPv4", address: "10.77.2.100", prefix: 24 },
  { family: "IPv6", address: "fd77:2::100", prefix: 64 },
])("[G7] an $family address", ({ address, prefix }) => {
  it("exists when its start returns, is announced to hosts with a stale entry, and is gone after its stop", async () => {
    const { says } = await driver(address, prefix)
    const elsewhere = ["replace", address, "lladdr", "02:00:00:00:00:99", "dev", "eth0", "nud", "stale"]
    network.run("far", "ip", ["neigh", ...elsewhere])
    expect(await says("start")).toMatch(/^started \d+$/)
    expect(held("near", address)).toBe(true)
    await waitFor({ what: "the announcement taken", limit: 10_000 }, () => {
      return believed(address).includes(hardwareOf("near")) || undefined
    })
    expect(await says("monitor")).toBe("running")
    expect(await says("start")).toMatch(/^started/)
    expect(await says("stop")).toBe("stopped")
    expect(held("near", address)).toBe(false)
    expect(await says("monitor")).toBe("stopped")
    expect(await says("stop")).toBe("stopped")
  })

  it("that another host answers for is not taken, and the report names that host", async () => {
    network.run("far", "ip", ["addr", "add", `${address}/${prefix}`, "dev", "eth0", "nodad"])
    onTestFinished(
      () => void network.run("far", "ip", ["addr", "del", `${address}/${prefix}`, "dev", "eth0"]),
    )
    const { says } = await driver(address, prefix, "eth0")
    expect(await says("start")).toBe(`failed duplicate address: ${address} is held by ${hardwareOf("far")}`)
    expect(await says("prepared start")).toMatch(/^failed duplicate address/)
    expect(held("near", address)).toBe(false)
    const first = await driver(address.replace(/100$/, "101"), prefix, "eth0")
    expect(await first.says("precheck")).toBe("none")
    expect(await first.says(`also ${address}`), "on a socket that was open").toMatch(/^duplicate address/)
  })

  it("is rehearsed in silence, is only probed when it is prepared, and then starts without a probe", async () => {
    const { says } = await driver(address, prefix)
    const sent = countFrames(address)
    expect(await says("precheck")).toBe("none")
    expect(await says("prepare")).toBe("prepared")
    await waitFor({ what: "the probe", limit: 10_000 }, () => sent().probes > 0 || undefined)
    expect(sent()).toEqual({ probes: 1, announcements: 0 })
    expect(held("near", address)).toBe(false)
    expect(await says("monitor")).toBe("stopped")
    // This start uses up the probe above.
    await says("start")
    await says("stop")
    // On a busy machine, the early probe may be too old.
    await waitFor({ what: "a start with one probe", limit: 10_000 }, async () => {
      const before = sent().probes
      expect(await says("prepared start")).toMatch(/^started/)
      await says("stop")
      return sent().probes === before + 1 || undefined
    })
    expect(sent().announcements).toBeGreaterThan(0)
  })

  it("that was prepared while its last owner answered is taken after that owner's stop", async () => {
    const far = (verb: string) =>
      network.run("far", "ip", ["addr", verb, `${address}/${prefix}`, "dev", "eth0", "nodad"])
    const { says } = await driver(address, prefix)
    far("add")
    await says("prepare")
    far("del")
    expect(await says("start")).toMatch(/^started/)
    expect(await says("stop")).toBe("stopped")
  })

  it("that only a switch answers for, in the name of its last owner, is taken", async () => {
    const far = (command: string) => void network.run("far", "ip", command.split(" "))
    const rules = (text: string) => void network.run("far", "nft", [text])
    far(`addr add ${address}/${prefix} dev eth0 nodad`)
    onTestFinished(() => far(`addr del ${address}/${prefix} dev eth0`))
    // As with a switch that answers from its table: probes are answered, and nothing else.
    rules(`table inet dead {
      chain in { type filter hook input priority 0; icmp type echo-request drop; icmpv6 type echo-request drop; }
    }`)
    onTestFinished(() => rules("flush ruleset"))
    const { says } = await driver(address, prefix, "eth0")
    const refusal = `failed duplicate address: ${address} is held by ${hardwareOf("far")}`
    expect(await says("start"), "a stranger behind a firewall").toBe(refusal)
    expect(await says("prepared start"), "a stranger behind a firewall").toBe(refusal)
    const inCloud = await driver(address, prefix, "eth0")
    await inCloud.says("pointer dns")
    expect(await inCloud.says("start")).toBe(refusal)
    await inCloud.says("pointer command")
    expect(await inCloud.says("start"), "a table that only the pointer changes").toMatch(/^started/)
    expect(await inCloud.says("stop")).toBe("stopped")
    await waitFor({ what: "a start", limit: 10_000, interval: 50 }, async () => {
      await says("elsewhere")
      return (await says("start")).startsWith("started") || undefined
    })
    expect(await says("stop")).toBe("stopped")
    expect(await says("prepared start")).toMatch(/^started/)
    expect(await says("stop")).toBe("stopped")
    rules("flush ruleset")
    for (const start of ["start", "prepared start"])
      expect(await says(start), "a last owner that still has the address").toBe(refusal)
    expect(await inCloud.says("start")).toBe(refusal)
  })

  it("[G8] without a carrier is failed, and can be removed", async () => {
    const { says } = await driver(address, prefix, "eth0")
    await says("start")
    await cable("pulled")
    onTestFinished(() => cable("in"))
    expect(await says("monitor")).toBe("failed eth0 has no carrier")
    expect(await says("stop")).toBe("stopped")
    expect(held("near", address)).toBe(false)
    expect(await says("start")).toBe("failed eth0 has no carrier")
    const unnamed = await driver(address, prefix)
    expect(await unnamed.says("start")).toBe("failed eth0 has no carrier")
  })

  it("[G8] that is stopped takes along what has not left yet: back on the network, nothing more comes from it", async () => {
    const { says } = await driver(address, prefix, "eth0")
    await says("start")
    const [own, to] = address.includes(":") ? ["fd77:2::1", "fd77:2::2"] : ["10.77.2.1", "10.77.2.2"]
    const heard = wordsHeard(to)
    const say = speaker({ floating: address, own }, to)
    await waitFor({ what: "an answer by the floating address", limit: 10_000 }, async () => {
      await say("floating early")
      return heard.includes("early") || undefined
    })
    await cable("pulled")
    onTestFinished(() => cable("in"))
    await waitFor({ what: "a datagram that cannot leave", limit: 10_000 }, async () => {
      await say("floating late")
      return network.run("near", "ip", ["neigh", "show", to]).includes("INCOMPLETE") || undefined
    })
    expect(await says("stop")).toBe("stopped")
    await cable("in")
    // By the same neighbour, so after whatever still waits for it.
    await waitFor({ what: "a datagram from the node's own address", limit: 10_000 }, async () => {
      await say("own after")
      return heard.includes("after") || undefined
    })
    expect(heard).not.toContain("late")
  })
})

/** Counts the probes and announcements for the address that reach a machine from now on. */
function countFrames(
  address: string,
  machine = "far",
): () => { readonly probes: number; readonly announcements: number } {
  const matches = address.includes(":")
    ? ["ip6 saddr :: ip6 daddr ff02::1:ff00:100", `ip6 saddr ${address}`]
    : [`arp saddr ip 0.0.0.0 arp daddr ip ${address}`, `arp saddr ip ${address}`]
  const rules = matches.map((match) => `${match} counter;`).join(" ")
  const chain = `chain in { type filter hook ingress device eth0 priority 0; ${rules} }`
  network.run(machine, "nft", ["-f", "-"], `table netdev frames {\n${chain}\n}\n`)
  onTestFinished(() => void network.run(machine, "nft", ["delete table netdev frames"]))
  return () => {
    const counts = network.run(machine, "nft", ["list table netdev frames"]).matchAll(/packets (\d+)/g)
    const [probes = 0, announcements = 0] = [...counts].map(([, count]) => Number(count))
    return { probes, announcements }
  }
}

const port = 7_001

/** The traffic that arrives at `address` of `far`. */
function wordsHeard(address: string): readonly string[] {
  const type = address.includes(":") ? "udp6" : "udp4"
  const program = `
    const socket = require("node:dgram").createSocket("${type}")
    socket.on("message", (text) => console.log(String(text)))
    socket.bind(${port}, "${address}")`
  const child = network.spawn("far", process.execPath, ["-e", program])
  onTestFinished(() => {
    child.kill("SIGKILL")
  })
  const heard: string[] = []
  if (child.stdout === null) throw new Error("no standard output")
  createInterface({ input: child.stdout }).on("line", (line) => heard.push(line))
  return heard
}

/** Says words to `far`, by sockets of `near` that were bound while their addresses were there; resolves when each was sent. */
function speaker(addresses: Readonly<Record<"floating" | "own", string>>, to: string) {
  const program = `
    const sockets = {}
    for (const [name, address] of Object.entries(${JSON.stringify(addresses)})) {
      sockets[name] = require("node:dgram").createSocket(address.includes(":") ? "udp6" : "udp4")
      sockets[name].bind(0, address)
    }
    require("node:readline").createInterface({ input: process.stdin }).on("line", (line) => {
      const [name, word] = line.split(" ")
      sockets[name].send(word, ${port}, "${to}", () => console.log("sent"))
    })`
  const child = network.spawn("near", process.execPath, ["-e", program])
  onTestFinished(() => {
    child.kill("SIGKILL")
  })
  if (child.stdout === null) throw new Error("no standard output")
  const answers = createInterface({ input: child.stdout })
  return async (line: string): Promise<void> => {
    const sent = once(answers, "line")
    child.stdin?.write(`${line}\n`)
    await sent
  }
}

it("[G8] without a configured device also fails on loss of carrier: it is still there", async () => {
  const { says } = await driver("10.77.2.100", 24)
  await says("start")
  await cable("pulled")
  onTestFinished(() => cable("in"))
  expect(await says("monitor")).toBe("failed eth0 has no carrier")
  expect(await says("stop")).toBe("stopped")
  expect(held("near", "10.77.2.100")).toBe(false)
})

describe("[G7] where the address belongs", () => {
  it("is where its network is, or nowhere", async () => {
    const stranger = await driver("10.200.0.1", 24)
    expect(await stranger.says("start")).toMatch(
      /^failed no interface is in the network of 10\.200\.0\.1\/24/,
    )
    const missing = await driver("10.77.2.100", 24, "eth7")
    expect(await missing.says("start")).toBe("failed there is no interface eth7")
    expect(await missing.says("stop")).toBe("stopped")
  })
})

it("[G7] a later claim by another host is answered by another announcement", async () => {
  const { says, printed } = await driver("10.77.2.100", 24)
  await says("start")
  // No host answers it, so arping exits with an error.
  const claim = ["-c", "1", "-w", "1", "-U", "-I", "eth0", "-S", "10.77.2.100", "10.77.2.100"]
  network.succeeds("far", "arping", claim)
  await waitFor({ what: "the claim seen", limit: 5_000 }, () => printed.length > 0 || undefined)
  expect(printed[0]).toContain(`10.77.2.100 was claimed by ${hardwareOf("far")}, announced again`)
  await says("stop")
})

describe("[G7] the socket that stays open", () => {
  const address = "10.77.2.100"
  const claim = (device: string, count: number) =>
    network.succeeds(
      "far",
      "arping",
      `-c ${count} -W 0.0001 -U -I ${device} -S ${address} ${address}`.split(" "),
    )

  it("holds no stale claim against a start, and hears a duplicate although such claims filled its queue", async () => {
    const { says } = await driver(address, 24)
    await says("precheck")
    claim("eth0", 1)
    expect(await says("start")).toMatch(/^started/)
    await says("stop")
    const flood = countFrames(address, "near")
    claim("eth0", 600)
    expect(flood().announcements).toBe(600)
    network.run("far", "ip", ["addr", "add", `${address}/24`, "dev", "eth0"])
    onTestFinished(() => void network.run("far", "ip", ["addr", "del", `${address}/24`, "dev", "eth0"]))
    expect(await says("prepared start")).toMatch(/^failed duplicate address/)
  })

  it("ignores claims in another network, and hears a duplicate on an interface that was recreated", async () => {
    network.link("near", 1, ["10.77.3.1/24"])
    network.link("far", 1, ["10.77.3.2/24"])
    const { says, printed } = await driver(address, 24)
    await says("start")
    claim("eth1", 1)
    expect(await says("monitor")).toBe("running")
    expect(printed).toEqual([])
    claim("eth0", 1)
    await says("monitor")
    expect(printed).toHaveLength(1)
    await says("stop")
    network.run("near", "ip", ["link", "del", "eth0"])
    network.connect("near", ["10.77.2.1/24", "fd77:2::1/64"])
    await cable("in")
    network.run("far", "ip", ["addr", "add", `${address}/24`, "dev", "eth0"])
    onTestFinished(() => void network.run("far", "ip", ["addr", "del", `${address}/24`, "dev", "eth0"]))
    await waitFor({ what: "the new port forwards", limit: 10_000 }, () => {
      return network.succeeds("near", "ping", ["-c", "1", "-w", "1", "10.77.2.2"]) || undefined
    })
    expect(await says("prepared start")).toMatch(/^failed duplicate address/)
  })
})
