// The gate alone, with real nftables, between two network namespaces: what passes when, whatever happens to the process.

import type { ChildProcess } from "node:child_process"
import { join } from "node:path"
import { createInterface } from "node:readline"
import { setTimeout as sleep } from "node:timers/promises"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { Namespaces } from "../../support/namespaces.ts"
import { driveAddress } from "../../support/virtual-ips/driven-address.ts"
import { DrivenGate, type DrivenGatePlan } from "../../support/virtual-ips/driven-gate.ts"
import { databasePort, otherNode, probePort } from "../../support/virtual-ips/ports.ts"

const virtualIp = "10.77.1.100"
const floating6 = "fd77:1::100"
const plain = "10.77.1.1"

let network: Namespaces

beforeAll(() => {
  network = new Namespaces("gt")
  network.add("near", [`${plain}/24`, "fd77:1::1/64", `${virtualIp}/24`, `${floating6}/64`])
  network.add("far", ["10.77.1.2/24", "fd77:1::2/64", `${otherNode}/24`])
})
afterAll(() => network.remove())

/** A gate on `near` with both virtual IPs. */
const gateOf = (mode: NonNullable<DrivenGatePlan["mode"]> = "owned") =>
  new DrivenGate({ network, machine: "near", addresses: [virtualIp, floating6], mode })

/** Start afresh: ARP does not immediately retry an address that has just failed to answer. */
function answers(address: string): boolean {
  network.run("far", "ip", ["neigh", "flush", "all"])
  return network.succeeds("far", "ping", ["-c", "1", "-W", "0.3", address])
}
/** Asked by ARP, with nothing remembered. */
const answersArp = (address: string): boolean =>
  network.succeeds("far", "arping", ["-c", "1", "-w", "0.3", "-I", "eth0", address])
const open = () => [virtualIp, floating6].map(answers)
function takeAddresses(): void {
  network.run("near", "ip", ["addr", "del", `${virtualIp}/24`, "dev", "eth0"])
  network.run("near", "ip", ["addr", "del", `${floating6}/64`, "dev", "eth0"])
  onTestFinished(giveAddresses)
}

/** Back, if they are away. */
function giveAddresses(): void {
  network.run("near", "ip", ["addr", "replace", `${virtualIp}/24`, "dev", "eth0"])
  network.run("near", "ip", ["addr", "replace", `${floating6}/64`, "dev", "eth0", "nodad"])
}

/** Sends standard input to the virtual IP and prints the reply. */
const asking = `
const socket = require("node:dgram").createSocket("udp6")
socket.on("message", (answer) => console.log(String(answer)))
socket.bind(0, "fd77:1::2")
process.stdin.on("data", (text) => socket.send(text, ${probePort}, "${floating6}"))
`
/** Unread bytes queued at the node that answers at the virtual IP. */
function unread(): number {
  const sockets = network
    .run("near", "ss", ["-Hlun", "sport", "=", `:${probePort}`])
    .trim()
    .split("\n")
  return Math.max(...sockets.map((line) => Number(line.split(/\s+/)[1])))
}
const listening = "require('node:net').createServer((client) => client.destroy()).listen(process.argv[1])"

/** Whether a client with this address reaches the database on `near`. */
function connects(machine: "near" | "far", address: string): boolean {
  if (machine === "far")
    network.run("far", "ip", ["route", "replace", `${plain}/32`, "dev", "eth0", "src", address])
  const connect = `exec 3<>/dev/tcp/${plain}/${databasePort}`
  return network.succeeds(machine, "timeout", ["0.5", "bash", "-c", connect])
}

const tables = (): string => network.run("near", "nft", ["list", "tables"])

async function ready(driver: DrivenGate, owned = true): Promise<void> {
  expect(JSON.parse(await driver.line())).toEqual({ kind: "ready", owned })
}

describe("the gate", () => {
  it("[G1] an address passes, by IPv4, ARP and IPv6, only while its lease is valid; others are left alone", async () => {
    const driver = gateOf()
    await ready(driver)
    expect(open()).toEqual([false, false])
    expect(answersArp(virtualIp)).toBe(false)
    expect(answersArp(plain)).toBe(true)
    expect(await driver.says("open 60000")).toMatch(/^open ready /)
    expect(open()).toEqual([true, true])
    expect(answersArp(virtualIp)).toBe(true)
    await driver.says("close")
    expect(open()).toEqual([false, false])
    expect(answersArp(virtualIp)).toBe(false)
    expect(answers(plain)).toBe(true)
  })

  it("[G13] a draining address answers its clients, but no duplicate probe", async () => {
    const driver = gateOf()
    await ready(driver)
    const successors = await Promise.all([
      driveAddress(network, "far", { address: virtualIp, prefix: 24 }),
      driveAddress(network, "far", { address: floating6, prefix: 64 }),
    ])
    const all = (command: string) => Promise.all(successors.map(({ says }) => says(command)))
    await driver.says("open 60000")
    expect(await all("duplicate")).toEqual(["address-in-use", "address-in-use"])
    await driver.says("drain")
    expect(await all("duplicate")).toEqual(["none", "none"])
    expect(open()).toEqual([true, true])
    const ofMachine = await driveAddress(network, "far", { address: plain, prefix: 24 })
    expect(await ofMachine.says("duplicate")).toBe("address-in-use")
  })

  it("[G9] the port of a primary passes during its lease, and for nodes and local programs always", async () => {
    const server = network.spawn("near", process.execPath, ["-e", listening, String(databasePort)])
    onTestFinished(() => void server.kill("SIGKILL"))
    const driver = gateOf()
    await ready(driver)
    await waitFor({ what: "the server listens", limit: 10_000 }, () => connects("near", plain) || undefined)
    const reached = () => [connects("far", "10.77.1.2"), connects("far", otherNode), connects("near", plain)]
    expect(reached()).toEqual([false, true, true])
    await driver.says("port replica")
    expect(reached()).toEqual([true, true, true])
    await driver.says("port closed")
    await driver.says("open 60000")
    expect(reached()).toEqual([false, true, true])
    await driver.says("port primary")
    expect(reached()).toEqual([true, true, true])
    await driver.says("open 1000")
    driver.child.kill("SIGKILL")
    await waitFor({ what: "the port closes", limit: 5_000 }, () => !connects("far", "10.77.1.2") || undefined)
    expect(reached()).toEqual([false, true, true])
  })

  it("[G1] neither does the host itself reach a closed address, nor send from it", async () => {
    const driver = gateOf()
    await ready(driver)
    expect(network.succeeds("near", "ping", ["-c", "1", "-W", "0.3", virtualIp])).toBe(false)
    const from = ["-c", "1", "-W", "0.3", "-I"]
    expect(network.succeeds("near", "ping", [...from, virtualIp, "10.77.1.2"])).toBe(false)
    expect(network.succeeds("near", "ping", [...from, floating6, "fd77:1::2"])).toBe(false)
    await driver.says("open 60000")
    expect(network.succeeds("near", "ping", [...from, virtualIp, "10.77.1.2"])).toBe(true)
  })

  for (const signal of ["SIGKILL", "SIGSTOP"] as const) {
    it(`[G2] ${signal}: the kernel closes it, no later than the lease expires`, async () => {
      const driver = gateOf()
      await ready(driver)
      const client = await Client.beside()
      const lease = 2_000
      const end = endIn(await driver.says(`open ${lease}`))
      client.ask()
      driver.child.kill(signal)
      const last = await client.lastAnswered(end)
      expect(last).toBeLessThan(end)
      expect(last).toBeGreaterThan(end - lease / 2)
      expect(open()).toEqual([false, false])
    })
  }

  it("[G3] a request that reaches the kernel after the lease has expired opens nothing", async () => {
    const driver = gateOf()
    await ready(driver)
    const end = endIn(await driver.says("late 3000"))
    await sleep(end + 300 - now())
    driver.child.kill("SIGCONT")
    expect(await driver.line()).toBe("sent")
    // The timeout, counted from now, has most of 3 s to go: it is the buckets that keep it closed.
    const listed = () => network.run("near", "nft", ["list", "set", "inet", "quorumbeat", "leases"])
    expect(listed()).toMatch(/expires 2s/)
    expect(open()).toEqual([false, false])
  })

  it("[G3] one that comes late, but within the lease, opens for what is left of it", async () => {
    const driver = gateOf()
    await ready(driver)
    const client = await Client.beside()
    const end = endIn(await driver.says("late 3000"))
    await sleep(700)
    const continued = now()
    driver.child.kill("SIGCONT")
    await driver.line()
    client.ask()
    const last = await client.lastAnswered(end)
    expect(last).toBeGreaterThan(continued)
    expect(last).toBeLessThan(end)
  })

  it("[G3] many addresses share one lease, and close as a single one does", async () => {
    const more = Array.from({ length: 500 }, (_, index) => `10.79.${index >> 7}.${1 + (index & 127)}`)
    const driver = new DrivenGate({ network, machine: "near", addresses: [virtualIp, floating6, ...more] })
    const passing = () => [...open(), answersArp(virtualIp)]
    const listed = (set: string) => network.run("near", "nft", ["list", "set", "inet", "quorumbeat", set])
    await ready(driver)
    await driver.says("open 60000")
    expect(passing()).toEqual([true, true, true])
    await driver.says(`configure ${floating6} ${more.join(" ")} / ${virtualIp}`)
    expect(passing()).toEqual([false, true, false])
    await driver.says(`configure ${floating6} ${virtualIp} ${more.join(" ")}`)
    // The timeouts last for a minute, so only the buckets close them.
    await driver.says("close")
    await driver.says("back 60000")
    expect(listed("leases")).toContain("expires")
    expect(passing()).toEqual([false, false, false])
    await driver.says("open 300")
    await waitFor({ what: "the lease ends", limit: 10_000 }, () => !answers(floating6) || undefined)
    expect(await driver.says("open 60000")).toMatch(/^open ready /)
    expect(open()).toEqual([true, true])
    await driver.says("close")
    expect(answers(virtualIp)).toBe(false)
  })

  describe("a lease that services share", () => {
    const passing = () => [...open(), answersArp(virtualIp)]
    const elementsIn = (set: string) =>
      network.run("near", "nft", ["list", "set", "inet", "quorumbeat", set]).match(/expires/g)?.length ?? 0
    async function sharingGate(lease: number, mode: "owned" | "unowned" = "owned"): Promise<DrivenGate> {
      const driver = gateOf(mode)
      await ready(driver, mode === "owned")
      await driver.says(`lease ${lease}`)
      await driver.says("together")
      return driver
    }

    it("[G2] opens only them, and not a service that has given it up", async () => {
      const driver = await sharingGate(70_000)
      await driver.says("others 50000")
      expect(passing()).toEqual([false, false, false])
      await driver.says("open 55000")
      expect([elementsIn("leases"), elementsIn("sharing")]).toEqual([1, 3])
      expect(passing()).toEqual([true, true, true])
      await driver.says(`configure ${floating6} / ${virtualIp}`)
      expect(passing()).toEqual([false, true, false])
      await driver.says(`configure ${floating6} ${virtualIp}`)
      await driver.says("close")
      await driver.says("others 60000")
      expect(passing()).toEqual([false, false, false])
    })

    it.each(["others 4400", "SIGKILL", "SIGSTOP"] as const)(
      "[G2] keeps an address open until its own deadline, after %s",
      async (next) => {
        const driver = await sharingGate(5_000)
        const client = await Client.beside()
        const end = endIn(await driver.says("open 2000"))
        client.ask()
        if (next === "others 4400") await driver.says(next)
        else driver.child.kill(next)
        const last = await client.lastAnswered(end)
        expect(last).toBeLessThan(end)
        expect(last).toBeGreaterThan(end - 1_000)
        expect(passing()).toEqual([false, false, false])
      },
    )

    it("[G3] opens nothing if its renewal reaches the kernel too late", async () => {
      const driver = await sharingGate(70_000)
      await driver.says("back 60000")
      expect([elementsIn("leases"), elementsIn("sharing")]).toEqual([1, 3])
      expect(passing()).toEqual([false, false, false])
    })

    it("[G5] can be saved and loaded by `nft`, also after the lease got longer", async () => {
      const driver = await sharingGate(10_000, "unowned")
      await driver.says("open 8000")
      await driver.says("lease 70000")
      await driver.says("open 60000")
      const saved = network.run("near", "nft", ["list", "ruleset"])
      await driver.end()
      network.run("near", "nft", ["-f", "-"], `flush ruleset\n${saved}`)
      expect(elementsIn("sharing")).toBe(3)
      await ready(gateOf())
      expect(passing()).toEqual([false, false, false])
    })
  })

  it("[G3] real time set back by more than the lease closes it until the next renewal", async () => {
    const driver = gateOf()
    await ready(driver)
    await driver.says("back 5000")
    expect(open()).toEqual([false, false])
    await driver.says("open 60000")
    expect(open()).toEqual([true, true])
  })

  it("[G4] foreign rules stay; a previous agent's rules are replaced, and the gate is closed from the start", async () => {
    network.run(
      "near",
      "nft",
      ["-f", "-"],
      "table inet mine {\n chain c {\n type filter hook input priority 0;\n }\n}\n",
    )
    onTestFinished(() => void network.run("near", "nft", ["delete", "table", "inet", "mine"]))
    const previous = gateOf()
    await ready(previous)
    await previous.says("open 60000")
    await previous.end()
    expect(tables()).toContain("table inet quorumbeat")
    const driver = gateOf()
    await ready(driver)
    expect(open()).toEqual([false, false])
    expect(tables()).toMatch(/table inet mine/)
    expect(tables()).not.toMatch(/starting/)
  })

  it("[G4] a node that leaves takes its tables away, unless the address is still there: then they stay, closed", async () => {
    const driver = gateOf()
    await ready(driver)
    await driver.says("open 60000")
    expect(await driver.says("leave")).toBe("left")
    expect(tables()).toContain("table inet quorumbeat")
    expect(open()).toEqual([false, false])
    // Without a carrier it is there all the same.
    const unplugged = gateOf()
    await ready(unplugged)
    network.unplug("near")
    expect(await unplugged.says("leave")).toBe("left")
    network.plug("near")
    expect(tables()).toContain("table inet quorumbeat")
    const next = gateOf()
    await ready(next)
    takeAddresses()
    expect(await next.says("leave")).toBe("left")
    expect(tables()).toBe("table inet quorumbeat-left\n")
    giveAddresses()
    // By hand, with no agent: nothing stands in the way.
    expect(open()).toEqual([true, true])
    await ready(gateOf())
    expect(tables()).not.toContain("left")
    expect(open()).toEqual([false, false])
  })

  it("[G4] where what guards a left address cannot be set up, its tables stay, closed", async () => {
    const driver = gateOf("no-fib")
    await ready(driver)
    await driver.says("open 60000")
    takeAddresses()
    expect(await driver.says("leave")).toBe("left")
    expect(tables()).not.toContain("left")
    giveAddresses()
    expect(open()).toEqual([false, false])
  })

  it("[G4] after it has left, a socket of before sends nothing from an address that is gone", async () => {
    const driver = gateOf()
    await ready(driver)
    await driver.says("open 60000")
    const program = join(import.meta.dirname, "../../support/virtual-ips/responder.ts")
    const responder = network.spawn("near", process.execPath, [program, "near", floating6])
    const client = network.spawn("far", process.execPath, ["-e", asking])
    onTestFinished(() => {
      responder.kill("SIGKILL")
      client.kill("SIGKILL")
    })
    const heard: string[] = []
    if (client.stdout === null) throw new Error("no standard output")
    createInterface({ input: client.stdout }).on("line", (line) => heard.push(line))
    const ask = (text: string) => client.stdin?.write(text)
    await waitFor({ what: "an answer", limit: 10_000 }, () => {
      ask("first")
      return heard.includes("near first") || undefined
    })
    // Asked while it had the address, answered when another may have it.
    responder.kill("SIGSTOP")
    // Once: one that the client sent late would be answered when the address is back.
    ask("late")
    const what = "a datagram that waits to be answered"
    await waitFor({ what, limit: 10_000 }, () => unread() > 0 || undefined)
    takeAddresses()
    expect(await driver.says("leave")).toBe("left")
    responder.kill("SIGCONT")
    await waitFor({ what: "it read", limit: 10_000 }, () => unread() === 0 || undefined)
    await sleep(300)
    giveAddresses()
    await waitFor({ what: "an answer again", limit: 10_000 }, () => {
      ask("again")
      return heard.includes("near again") || undefined
    })
    expect(heard).not.toContain("near late")
  })

  describe("[G10] an address that the configuration no longer has", () => {
    const previous = "10.77.1.101"
    const ip = (command: string) => network.run("near", "ip", command.split(" "))
    const has = () => ip("-o addr").includes(previous)
    const gated = () => network.run("near", "nft", ["list", "set", "inet", "quorumbeat", "gated4"])
    const gateWith = (addresses: readonly string[], mode: "owned" | "unowned" = "owned") =>
      new DrivenGate({ network, machine: "near", addresses, mode })
    /** With the mark of an agent, unless `how` says otherwise. */
    function add(how = "dev eth0 metric 20834"): void {
      ip(`addr add ${previous}/32 ${how}`)
      onTestFinished(() => {
        for (const device of ["eth0", "lo"]) ip(`addr flush dev ${device} to ${previous}/32`)
        network.run("near", "nft", ["flush", "ruleset"])
      })
    }

    it("is removed at a live change, and stays closed until the machine has it as its own", async () => {
      const driver = gateWith([virtualIp, previous])
      await ready(driver)
      add()
      await driver.says(`configure ${virtualIp}`)
      await driver.says("check")
      expect(has()).toBe(false)
      expect(gated()).toContain(previous)
      add("dev eth0")
      await driver.says("check")
      expect(answers(previous)).toBe(true)
    })

    it("is found by its mark if the tables were flushed", async () => {
      add()
      await ready(gateWith([virtualIp]))
      expect(has()).toBe(false)
      expect(gated()).toContain(previous)
    })

    it.each([[[virtualIp]], [[]]])(
      "stays on `lo`, closed, if people put it there (now %j)",
      async (addresses) => {
        add("dev lo")
        const before = gateWith([previous])
        await ready(before)
        await before.end()
        await gateWith(addresses).line()
        expect(has()).toBe(true)
        expect(answers(previous)).toBe(false)
      },
    )

    it.each(["owned", "unowned"] as const)(
      "is not taken from an agent that runs (%s tables)",
      async (mode) => {
        const running = gateWith([previous], mode)
        await ready(running, mode === "owned")
        add()
        await running.says("open 60000")
        const second = gateWith([], mode)
        expect(JSON.parse(await second.line())).toEqual({ kind: "none" })
        await second.says("check")
        expect(answers(previous)).toBe(true)
        if (mode === "owned") return
        // Without an owner, only the end of the lease shows that the agent is dead.
        await running.says("open 100")
        await running.end()
        await waitFor({ what: "the address is removed", limit: 10_000 }, async () => {
          await second.says("check")
          return !has() || undefined
        })
        expect(tables()).toBe("table inet quorumbeat-left\n")
      },
    )
  })

  it("[G5] `nft flush ruleset` by others does not touch it", async () => {
    const driver = gateOf()
    await ready(driver)
    network.run("near", "nft", ["flush", "ruleset"])
    expect(tables()).toContain("table inet quorumbeat")
    expect(open()).toEqual([false, false])
    await driver.says("open 60000")
    expect(open()).toEqual([true, true])
  })

  it.each(["unowned", "old-kernel"] as const)(
    "[G5] on a kernel that cannot own tables (%s) a flush is found and mended",
    async (mode) => {
      const driver = gateOf(mode)
      await ready(driver, false)
      await driver.says("open 60000")
      network.run("near", "nft", ["flush", "ruleset"])
      await waitFor(
        { what: "the repair", limit: 10_000 },
        () => tables().includes("arp quorumbeat\n") || undefined,
      )
      expect(await driver.says("check")).toBe("checked ready")
      expect(open()).toEqual([true, true])
      await driver.says("close")
      expect(open()).toEqual([false, false])
    },
  )

  it("[G6] without a way to call the kernel, there is no gate and the reason is reported", async () => {
    expect(JSON.parse(await gateOf("no-native").line())).toEqual({
      kind: "missing",
      reason: "told so",
      blocks: false,
    })
  })

  it.each(["owned", "unowned"] as const)(
    "[G6] a second agent cannot take the gate (%s tables)",
    async (mode) => {
      const driver = gateOf(mode)
      await ready(driver, mode === "owned")
      await driver.says("open 60000")
      const second = JSON.parse(await gateOf(mode).line())
      expect(second).toMatchObject({ kind: "missing", reason: "another agent owns the gate of this machine" })
      expect(tables()).not.toMatch(/starting/)
      expect(open()).toEqual([true, true])
    },
  )
})

/** Of what `open` or `late` answered, in milliseconds of CLOCK_MONOTONIC. */
const endIn = (answer: string): number => Number(answer.split(" ").at(-1))

/** On request, polls the virtual IP every 5 ms and timestamps each probe; then prints the last one answered. */
const askingForTime = `
const socket = require("node:dgram").createSocket("udp4")
let last = 0
socket.on("message", (answer) => {
  last = Math.max(last, Number(String(answer).split(" ").at(-1)))
})
const ask = () => socket.send(String(Number(process.hrtime.bigint()) / 1e6), ${probePort}, "${virtualIp}")
require("node:readline").createInterface({ input: process.stdin }).on("line", (line) => {
  if (line === "ask") setInterval(ask, 5)
  else console.log(last)
})
socket.bind(0, "10.77.1.2", () => console.log("ready"))
`

/** In `far`. What it goes by is when it asked: no busy machine makes that later than the answer. */
class Client {
  readonly #child: ChildProcess
  readonly #lines: AsyncIterator<string>

  private constructor(child: ChildProcess) {
    this.#child = child
    if (child.stdout === null) throw new Error("no standard output")
    this.#lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  }

  /** Ready, with a responder in `near`. */
  static async beside(): Promise<Client> {
    const program = join(import.meta.dirname, "../../support/virtual-ips/responder.ts")
    const responder = network.spawn("near", process.execPath, [program, "near", virtualIp])
    const client = new Client(network.spawn("far", process.execPath, ["-e", askingForTime]))
    onTestFinished(() => {
      responder.kill("SIGKILL")
      client.#child.kill("SIGKILL")
    })
    await waitFor({ what: "an answer at the address", limit: 10_000 }, () => {
      return network.run("near", "ss", ["-Hlun", "sport", "=", `:${probePort}`]) !== "" || undefined
    })
    await client.#lines.next()
    return client
  }

  ask(): void {
    this.#child.stdin?.write("ask\n")
  }

  /** When it asked what was answered last; looked at once `end` is well over. */
  async lastAnswered(end: number): Promise<number> {
    await sleep(end + 500 - now())
    this.#child.stdin?.write("tell\n")
    const { value } = await this.#lines.next()
    return Number(value)
  }
}
