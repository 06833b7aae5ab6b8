// Three nodes on machines of their own with two networks between them, one IPv4 and one IPv6: losing one network has no effect,
// and two nodes with a one-way link end up in different rings.

import { spawnSync } from "node:child_process"
import { setTimeout as sleep } from "node:timers/promises"
import { describe, expect, it } from "vitest"
import { now, waitFor } from "../support/cluster/waiting.ts"
import { timeout, useLab } from "./lab.ts"

const names = ["a1", "a2", "a3"]

const lab = useLab({
  name: "links",
  sites: [{ name: "a", nodes: names }],
  hasWitness: false,
  machines: { interfaces: (host) => [[`10.98.0.${host}/24`], [`fd98::${host}/64`]] },
  links: 2,
})

const ringsOf = async (): Promise<readonly string[]> =>
  Promise.all(
    lab.cluster.agents.map(async (agent) => {
      const { ring, membership } = await lab.presentStatusOf(agent)
      return `${membership} ${ring?.id} ${ring?.members.join()}`
    }),
  )

describe("two links", () => {
  it.each([0, 1])(
    "network %i pulled: every node says so, no membership changes, the service never pauses",
    async (link) => {
      const before = lab.owner()
      const rings = await ringsOf()
      for (const name of names) lab.machines.network.unplug(name, link)
      await Promise.all(
        lab.cluster.agents.map((agent) =>
          lab.statusWhen(agent, `link ${link + 1} is down`, ({ peers }) =>
            peers.every(({ links }) => links[link]?.state === "down" && links[1 - link]?.state === "up"),
          ),
        ),
      )
      const complaints = await lab.cluster.agent("a1").complaints()
      expect(complaints).toContain(`a1: link ${link + 1} to a2 is down`)
      for (const name of names) lab.machines.network.plug(name, link)
      await Promise.all(
        lab.cluster.agents.map((agent) =>
          lab.statusWhen(agent, "all links are up", ({ peers }) =>
            peers.every(({ links }) => links.every(({ state }) => state === "up")),
          ),
        ),
      )
      expect(await ringsOf()).toEqual(rings)
      await lab.undisturbed(before, 100)
      expect(lab.ledger.longestGap(before.at, now()), "milliseconds between two writes").toBeLessThan(1_000)
    },
  )

  it("a link that works one way is down for both, and each knows which way", async () => {
    lab.machines.network.drop([{ from: "a1", to: "a2", link: 1 }])
    const [a1, a2] = [lab.agent("a1"), lab.agent("a2")]
    const linkTo = (peer: string, peers: Awaited<ReturnType<typeof lab.statusOf>>["peers"]) =>
      peers.find(({ name }) => name === peer)?.links[1]
    await lab.statusWhen(a2, "hears nothing of a1", ({ peers }) => linkTo("a1", peers)?.in.state === "down")
    await lab.statusWhen(a1, "is told so", ({ peers }) => {
      const link = linkTo("a2", peers)
      return link?.state === "down" && link.in.state === "up" && link.out?.state === "down"
    })
  })
})

describe("quorumbeat ping", () => {
  const ping = (...words: readonly string[]) => {
    const { runtimeDirectory } = lab.agent("a1").node
    const parameters = [lab.program, "ping", ...words, "--runtime-dir", runtimeDirectory]
    const { status, stdout } = spawnSync(process.execPath, parameters, { encoding: "utf8" })
    return { status, output: stdout }
  }

  it("[LN12] measures each link and direction, and names what is wrong", async () => {
    await lab.settled()
    const good = ping("a2", "-c", "5", "-i", "0.05")
    expect(good.output).toMatch(/^a2: 5 frames of 1200 bytes over each link$/m)
    expect(good.output).toMatch(/^1 +a1 10\.98\.0\.1 +a2 10\.98\.0\.2 +0 % .* good$/m)
    expect(good.output).toMatch(/^ +a2 fd98::2 +a1 fd98::1 +0 % .* good$/m)
    expect(good.status).toBe(0)
    lab.machines.network.drop([{ from: "a1", to: "a2", link: 1, longerThan: 1_200 }])
    const hole = ping("a2", "-c", "1")
    expect(hole.status).toBe(1)
    const longest = Number(
      /^Link 2 carries frames of up to (\d+) bytes, but the ring needs 1200/m.exec(hole.output)?.[1],
    )
    // The headers of IPv6 and UDP have 48 bytes, and the longest frame is found within 8.
    expect(longest).toBeGreaterThan(1_200 - 48 - 8)
    expect(longest).toBeLessThanOrEqual(1_200 - 48)
  })
})

describe("quorumbeat history", () => {
  it("[LN13] lists in order what all nodes saw, and who did", async () => {
    const { runtimeDirectory } = lab.agent("a1").node
    const parameters = [lab.program, "history", "--runtime-dir", runtimeDirectory]
    const { status, stdout, stderr } = spawnSync(process.execPath, parameters, { encoding: "utf8" })
    expect({ status, stderr }).toEqual({ status: 0, stderr: "" })
    expect(stdout).toMatch(/UTC {2}the members of site a are a1 a2 a3 \(ring .*\) {2}\[a1 a2 a3\]$/m)
    expect(stdout).toMatch(/UTC {2}a2-a3 link 1 is down \(no frames arrive\) {2}\[a2\]$/m)
    const times = [...stdout.matchAll(/^(\S+ \S+) UTC/gm)].map(([, time]) => time)
    expect(times.length).toBeGreaterThan(10)
    expect(times).toEqual(times.toSorted())
  })
})

describe("quorumbeat doctor --all", () => {
  it("[LN13] lets each node check itself", async () => {
    const { runtimeDirectory } = lab.agent("a1").node
    const place = [
      "--config",
      lab.cluster.layout.configFile,
      "--node",
      "a1",
      "--runtime-dir",
      runtimeDirectory,
    ]
    const parameters = [lab.program, "doctor", "--all", "--json", "--only", "kernel", ...place]
    const { stdout } = spawnSync(process.execPath, parameters, { encoding: "utf8" })
    const { nodes, differences } = JSON.parse(stdout)
    const found = nodes.map(({ node, rows }: { node: string; rows: { id: string }[] }) => [node, rows[0]?.id])
    expect(found).toEqual(names.map((name) => [name, "kernel"]))
    expect(differences).toEqual([])
  })
})

describe("cut between nodes", () => {
  // The simulation cuts every mesh of four nodes (`test/simulation/ring/meshes.test.ts`).
  it("one way, on the token's path: one of the two stays with the third node, and the rings stay as they are", async () => {
    lab.machines.network.drop([{ from: "a1", to: "a2" }])
    let rings: readonly string[] = []
    const instead = (): string => rings.join("; ")
    await waitFor({ what: "two rings", limit: timeout, interval: 500, instead }, async () => {
      rings = await ringsOf()
      return isSplit(rings) || undefined
    })
    await sleep(2_000)
    expect(await ringsOf()).toEqual(rings)
  })
})

/** Each node is in one of two rings, and all members of a ring know the same of it. */
function isSplit(rings: readonly string[]): boolean {
  const different = [...new Set(rings)]
  const members = different.map((ring) => ring.split(" ").at(-1)).join()
  const areWhole = different.length === 2 && different.every((ring) => ring.startsWith("operational "))
  return areWhole && members.split(",").sort().join() === names.join()
}
