// Two nodes on machines of their own with one network, a shared disk and a serial line between them. Neither has a majority
// alone, so the service runs only while they have a ring: it shows immediately whether the ring survives.

import { spawnSync } from "node:child_process"
import { readdirSync, readFileSync, readlinkSync, realpathSync, truncateSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { afterAll, describe, expect, it } from "vitest"
import { attempt } from "../../protocol/result.ts"
import { now, waitFor } from "../support/cluster/waiting.ts"
import { type CableState, SerialCable } from "../support/equipment/serial-cable.ts"
import { timeout, useLab } from "./lab.ts"

const names = ["a1", "a2"]

let cable: SerialCable | undefined
let disk = ""
let ports: readonly string[] = []

const lab = useLab({
  name: "spare-links",
  sites: [{ name: "a", nodes: names }],
  hasWitness: false,
  // On a busy machine, the processes of the links get their turn late, and no node may be accused for that.
  timings: { lease_ms: 1_000, retransmit_ms: 120, gather_wait_ms: 200 },
  machines: {},
  configure: (toml, { directory, nodes }) => {
    disk = join(directory, "shared.disk")
    writeFileSync(disk, "")
    truncateSync(disk, 2 ** 21)
    const [first, second] = [join(directory, "a1.tty"), join(directory, "a2.tty")]
    cable = new SerialCable([first, second])
    ports = [first, second]
    return nodes.reduce((text, { link }) => text.replace(`"${link}"`, `"${link}", "disk:${disk}"`), toml)
  },
})
afterAll(() => cable?.remove())

/** Processes of the agents for one kind of spare link. */
function processesFor(kind: "serial" | "disk"): readonly number[] {
  return lab.cluster.agents.flatMap((agent) => agent.spareLinkPids(kind))
}

const ringOf = async (name: string) => (await lab.presentStatusOf(lab.agent(name))).ring

/** A spare link that got worse three times within a minute must be good for this long before it is `up` again. */
const flapDamping = 16_000

async function linksAre(...states: readonly string[]): Promise<void> {
  const pattern = new RegExp(`^${states.join()}$`)
  await Promise.all(
    lab.cluster.agents.map((agent) =>
      lab.statusWhen(
        agent,
        `its links are ${states.join()}`,
        ({ peers }) => peers.every(({ links }) => pattern.test(links.map(({ state }) => state).join())),
        flapDamping + timeout,
      ),
    ),
  )
}

/** The same node writes at the same epoch in the same ring, without a pause. */
async function livesOn(duration: number, change: () => void): Promise<void> {
  const [before, ring] = [lab.owner(), await ringOf("a1")]
  change()
  await lab.undisturbed(before, duration)
  expect(await ringOf("a1")).toEqual(ring)
  expect(lab.ledger.longestGap(before.at, now()), "milliseconds between two writes").toBeLessThan(1_000)
}

async function turnCable(state: CableState): Promise<number> {
  if (cable === undefined) throw new Error("there is no cable")
  return cable.turn(state)
}

const pullNetwork = () => {
  for (const name of names) lab.machines.network.unplug(name)
}
const plugNetwork = () => {
  for (const name of names) lab.machines.network.plug(name)
}

describe("a serial line", () => {
  it("[SL3] [LC9] is added while agents run, and carries next to nothing while the network works", async () => {
    const { runtimeDirectory } = lab.agent("a1").node
    const words = names.map((name, index) => `${name}=serial:${ports[index]}`)
    const before = lab.owner()
    const parameters = [lab.program, "link", "add", ...words, "--runtime-dir", runtimeDirectory]
    const { status, stderr } = spawnSync(process.execPath, parameters, { encoding: "utf8" })
    expect({ status, stderr }).toEqual({ status: 0, stderr: "" })
    await lab.undisturbed(before, 100)
    await linksAre("up", "up", "up")
    // Nodes that form a ring use all links, and for two seconds more.
    await waitFor({ what: "less than 1000 bytes a second", limit: timeout }, async () => {
      const carried = await turnCable("sound")
      await sleep(2_000)
      return (await turnCable("sound")) - carried < 2_000 || undefined
    })
  })
})

it("the processes of spare links run without V8's collector threads", () => {
  const processes = [...processesFor("serial"), ...processesFor("disk")]
  expect(processes).toHaveLength(4)
  for (const pid of processes)
    expect(readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0")).toContain("--single-threaded-gc")
})

describe("the only network fails", () => {
  it("[SL2] [SL6] [SL8] the ring lives on over the serial line while the disk hangs, and over the disk while the line is noisy and stalls", async () => {
    const hanging = processesFor("disk")
    expect(hanging).toHaveLength(2)
    for (const pid of hanging) process.kill(pid, "SIGSTOP")
    try {
      await livesOn(3_000, pullNetwork)
      await linksAre("down", "down", "up")
    } finally {
      for (const pid of hanging) process.kill(pid, "SIGCONT")
    }
    await linksAre("down", "up", "up")
    await livesOn(2_000, () => void turnCable("noisy"))
    await linksAre("down", "up", "(down|suspect)")
    await livesOn(1_000, () => void turnCable("stalled"))
    await linksAre("down", "up", "down")
    await turnCable("sound")
    await linksAre("down", "up", "up")
    await livesOn(100, plugNetwork)
  })

  it("[SL4] a ring forms over a spare link alone", async () => {
    const [a1, a2] = [lab.agent("a1"), lab.agent("a2")]
    pullNetwork()
    a2.signal("SIGKILL")
    await lab.statusWhen(a1, "is alone", ({ ring }) => ring?.members.length === 1)
    a2.start()
    await lab.settled()
    plugNetwork()
  })
})

it("[SL6] a serial device that has gone away is closed", async () => {
  const devices = ports.map((port) => realpathSync(port))
  const held = (): readonly string[] => {
    const files: string[] = []
    for (const pid of processesFor("serial"))
      for (const name of readdirSync(`/proc/${pid}/fd`))
        attempt(() => files.push(readlinkSync(`/proc/${pid}/fd/${name}`).replace(" (deleted)", "")))
    return files.filter((file) => devices.includes(file))
  }
  await waitFor({ what: "the devices are open", limit: timeout }, () => held()[0])
  cable?.remove()
  cable = undefined
  await waitFor({ what: "the devices are closed", limit: timeout }, () => held().length === 0 || undefined)
})

it("[SL7] blkid recognises the disk, and wipefs takes it from the agents", async () => {
  expect(spawnSync("blkid", ["-p", disk], { encoding: "utf8" }).stdout).toContain('LABEL="quorumbeat"')
  expect(spawnSync("wipefs", ["--all", disk]).status).toBe(0)
  for (const agent of lab.cluster.agents)
    await waitFor({ what: "the disk is given up", limit: timeout }, async () =>
      (await agent.status())?.host.spare_links?.find(({ reason }) => reason.includes("it was erased")),
    )
  const before = readFileSync(disk)
  await sleep(3_000)
  expect(readFileSync(disk).equals(before)).toBe(true)
})
