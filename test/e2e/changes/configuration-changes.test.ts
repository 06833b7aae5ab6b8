// A cluster of real processes is reconfigured: live with `quorumbeat config apply`, and by edited files. Two nodes
// become three and four and two again, with kills in the middle, while the service keeps running and never has two owners.

import { randomBytes } from "node:crypto"
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import type { Agent } from "../../support/cluster/agent.ts"
import { now, pace, waitFor } from "../../support/cluster/waiting.ts"
import { quickSites, timeout, useLab } from "../lab.ts"

const names = ["a1", "a2", "a3", "a4"]
const lab = useLab({
  name: "configuration-changes",
  sites: [{ name: "a", nodes: names }],
  hasWitness: true,
  timings: quickSites,
  starts: false,
  configure: (toml) => {
    whole = toml
    return of(1, 2)
  },
})

/** As generated, with all four nodes. */
let whole = ""

/** The file for the first `count` nodes. */
function of(version: number, count: number): string {
  const [head = "", ...tables] = whole.split(/(?=^\[\[)/m)
  const kept = tables.filter(
    (table) => !names.slice(count).some((name) => table.includes(`name = "${name}"`)),
  )
  return [head.replace("version = 1", `version = ${version}`), ...kept].join("").replace(
    /^nodes = .*$/m,
    `nodes = [${names
      .slice(0, count)
      .map((name) => `"${name}"`)
      .join(", ")}]`,
  )
}

/** Edits a copy and applies it on a node, as an operator would. */
async function apply(at: Agent, version: number, count: number): Promise<string> {
  const file = join(lab.cluster.layout.directory, `version-${version}.toml`)
  writeFileSync(file, of(version, count))
  return await lab.cluster.quorumbeat(
    "config",
    "apply",
    file,
    "--yes",
    "--runtime-dir",
    at.node.runtimeDirectory,
  )
}

/** As often as it takes: a view has just changed, or the change came through before. */
async function activated(at: Agent, version: number, count: number): Promise<void> {
  let said = ""
  await waitFor(
    { what: `version ${version}`, limit: timeout, interval: 300, instead: () => said },
    async () => {
      said = await apply(at, version, count).catch(String)
      return said.includes("is active") || said.includes("no differences") || undefined
    },
  )
}

function running(count: number): readonly Agent[] {
  return names.slice(0, count).map((name) => lab.agent(name))
}

/** Healthy, of this version, and the service writes. */
async function settledAt(version: number, count: number): Promise<void> {
  await lab.cluster.healthy(timeout, running(count))
  for (const agent of running(count)) {
    await lab.statusWhen(
      agent,
      `version ${version}`,
      ({ configuration }) => configuration.version === version,
    )
  }
  const from = now()
  await waitFor({ what: "a write", limit: timeout }, () => lab.ledger.first(from, () => true))
}

/** The owner dies, and the service starts on another node. Resolves with the owner. */
async function loseOwner(): Promise<Agent> {
  const [before, owner, from] = [lab.owner(), lab.ownerAgent(), now()]
  await owner.kill()
  await lab.succession(before, from)
  return owner
}

/** Waits until the status of each of `agents` names, for each of them, the change of a margin in its file. */
async function changeIsNamed(agents: readonly Agent[]): Promise<void> {
  for (const agent of agents) {
    const what = `the change in the status of ${agent.name}`
    await waitFor({ what, limit: timeout, interval: pace }, async () => {
      const named = (await agent.complaints()).filter((text) =>
        text.includes("self_lease_margin_ms 60 in the file, 50 in the cluster"),
      )
      return named.length === agents.length || undefined
    })
  }
}

describe("a cluster that was never changed live", () => {
  it("[LC12] a node that starts with an edited file takes that of the others, and can take over; every status names the change", async () => {
    for (const agent of running(2)) agent.start()
    await settledAt(1, 2)
    const { configFile } = lab.cluster.layout
    const before = lab.owner()
    const owner = lab.ownerAgent()
    const other = lab.neighbour(owner)
    const { checksum } = (await lab.presentStatusOf(owner)).configuration
    await other.kill()
    writeFileSync(configFile, of(1, 2).replace("self_lease_margin_ms = 50", "self_lease_margin_ms = 60"))
    other.start()
    await lab.statusWhen(
      other,
      "the configuration of the others",
      ({ configuration, ring }) => configuration.checksum === checksum && ring?.members.length === 2,
    )
    await lab.undisturbed(before, 1_000)
    await changeIsNamed(running(2))
    await loseOwner()
    writeFileSync(configFile, of(1, 2))
    owner.start()
  })

  it("[W19] all agents are stopped and get a new file: they register it, so the witness's vote is there when one dies", async () => {
    for (const agent of running(2)) await agent.stop(timeout)
    writeFileSync(lab.cluster.layout.configFile, of(2, 2))
    for (const agent of running(2)) agent.start()
    await lab.settled(running(2))
    const lost = await loseOwner()
    lost.start()
    await settledAt(2, 2)
  })

  it("[LC7] a node without a record starts nothing with an older file that lists no other node", async () => {
    const agent = lab.agent("a1")
    const { configFile } = lab.cluster.layout
    for (const member of running(2)) await member.stop(timeout)
    rmSync(join(agent.node.stateDirectory, "state.json"))
    writeFileSync(configFile, of(1, 1))
    agent.start()
    await lab.statusWhen(
      agent,
      "quorum, and a service that is held back",
      ({ rights, services }) => rights.voice.held && services[0]?.reason_code === "configuration-outdated",
    )
    await agent.stop(timeout)
    writeFileSync(configFile, of(2, 2))
    for (const member of running(2)) member.start()
    await settledAt(2, 2)
  })

  it("[LC32] a node whose older file lists no other node gives up its quorum when it hears one", async () => {
    const [agent, other] = [lab.agent("a1"), lab.agent("a2")]
    const { configFile } = lab.cluster.layout
    await agent.stop(timeout)
    await lab.settled([other])
    const before = lab.owner()
    rmSync(join(agent.node.stateDirectory, "state.json"))
    writeFileSync(configFile, of(1, 1))
    agent.start()
    await lab.statusWhen(
      agent,
      "no quorum, because of the other node",
      ({ rights: { voice } }) => !voice.held && voice.outdated_by?.version === 2,
    )
    await lab.undisturbed(before, 4_000)
    expect((await agent.complaints()).join()).toMatch(/its configuration is outdated: .* id \d+ at 127\./)
    await agent.stop(timeout)
    writeFileSync(configFile, of(2, 2))
    rmSync(join(agent.node.stateDirectory, "state.json"))
    agent.start()
    await settledAt(2, 2)
  })
})

describe("[LC1] [LC4] [LC5] [LC6] [LC7] a running cluster", () => {
  it("grows from two nodes to four and shrinks back, with kills in the middle", async () => {
    expect(await apply(lab.agent("a1"), 3, 3)).toContain("configuration version 3 is active")
    expect(readFileSync(lab.cluster.layout.configFile, "utf8")).toBe(of(3, 3))
    lab.agent("a3").start()
    await settledAt(3, 3)

    // The owner dies while the fourth is brought in: done before or refused, it is in order once all are back.
    const owner = lab.ownerAgent()
    const [other] = running(3).filter((agent) => agent !== owner)
    if (other === undefined) throw new Error("two nodes are left")
    const asked = apply(other, 4, 4).catch(String)
    await owner.kill()
    expect(await asked).toMatch(/is active|refused/)
    await waitFor({ what: "the service elsewhere", limit: timeout }, async () => {
      const { services, rights } = await lab.statusOf(other)
      const [{ state, owner: active } = {}] = services
      return (state === "running" && active !== owner.name && rights.voice.held) || undefined
    })
    owner.start()
    await activated(other, 4, 4)
    lab.agent("a4").start()
    await settledAt(4, 4)

    for (const [version, count] of [
      [5, 3],
      [6, 2],
    ] as const) {
      await lab.agent(names[count] ?? "").stop(timeout)
      await lab.settled(running(count))
      await activated(lab.agent("a2"), version, count)
      await settledAt(version, count)
    }
  })

  it("refuses to remove a node whose agent runs, explains why, and continues as before", async () => {
    const member = await apply(lab.agent("a1"), 7, 1).catch(String)
    expect(member).toContain("stop its agent first")
    await settledAt(6, 2)
  })

  it("[LC11] an edited file stops nothing, however many agents are restarted with it, and every status names the change", async () => {
    const file = lab.cluster.layout.configFile
    const before = readFileSync(file, "utf8")
    const edited = of(7, 2).replace("self_lease_margin_ms = 50", "self_lease_margin_ms = 60")
    writeFileSync(file, edited)
    for (const agent of running(2)) {
      await agent.stop(timeout)
      agent.start()
      await lab.statusWhen(
        agent,
        "version 6 with all members",
        ({ configuration, ring }) => configuration.version === 6 && ring?.members.length === 2,
      )
    }
    await changeIsNamed(running(2))
    expect(readFileSync(file, "utf8")).toBe(edited)
    const { runtimeDirectory } = lab.agent("a1").node
    await lab.cluster.quorumbeat("config", "fetch", file, "--runtime-dir", runtimeDirectory)
    expect(readFileSync(file, "utf8")).toBe(before)
    await settledAt(6, 2)
  })

  it("an older file is brought up to date", async () => {
    const agent = lab.agent("a2")
    await agent.stop(timeout)
    const file = lab.cluster.layout.configFile
    const before = readFileSync(file, "utf8")
    writeFileSync(file, of(1, 2))
    agent.start()
    await settledAt(6, 2)
    expect(readFileSync(file, "utf8")).toBe(before)
  })

  it("[LC14] [LC15] gives up its witness and gets it back, and its owner may be lost under a new key", async () => {
    const { directory, credentialFile } = lab.cluster.layout
    const before = lab.ledger.last()?.epoch
    const file = join(directory, "witness.toml")
    const applied = async (text: string) => {
      writeFileSync(file, text)
      const { runtimeDirectory } = lab.agent("a1").node
      return await lab.cluster.quorumbeat("config", "apply", file, "--yes", "--runtime-dir", runtimeDirectory)
    }
    const without = of(7, 2)
      .replace(/^\[witness\]\n([^[].*\n)*/m, "")
      .replace(/^witness_url.*\n/m, "")
    // [LC1] A file of which hardly anything can be compressed, and which no witness would keep.
    const long = `${without}${randomBytes(48_000)
      .toString("base64")
      .replace(/.{100}/g, "# $&\n")}`
    expect(await applied(long)).toContain("configuration version 7 is active")
    await settledAt(7, 2)
    expect((await lab.statusOf(lab.agent("a2"))).witness.state).toBe("none")
    writeFileSync(file, of(8, 2))
    const known = ["--config", file, "--credential-file", credentialFile]
    await lab.cluster.quorumbeat("witness", "register", ...known)
    expect(await applied(of(8, 2))).toContain("configuration version 8 is active")
    await settledAt(8, 2)

    // [LC15] The node that has to continue alone gets another key, which the witness then trusts.
    const successor = lab.neighbour(lab.ownerAgent())
    const { keyFile, runtimeDirectory } = successor.node
    const previous = readFileSync(keyFile, "utf8")
    const rotated = await lab.cluster.quorumbeat(
      "key",
      "rotate-node",
      keyFile,
      "--runtime-dir",
      runtimeDirectory,
    )
    expect(rotated).toContain("configuration version 9 is active")
    expect(readFileSync(keyFile, "utf8")).not.toBe(previous)
    expect(existsSync(`${keyFile}.previous`)).toBe(false)
    await settledAt(9, 2)

    expect(lab.ledger.last()?.epoch).toBe(before)
    await loseOwner()
  })

  it("[LC8] does not stop a changed service while a node is away that may run it, until an operator has confirmed that", async () => {
    for (const agent of running(2)) if (!agent.isRunning) agent.start()
    await settledAt(9, 2)
    const [before, owner] = [lab.owner(), lab.ownerAgent()]
    const other = lab.neighbour(owner)
    const { directory, configFile } = lab.cluster.layout
    const { runtimeDirectory } = owner.node
    const file = join(directory, "margin.toml")
    const present = readFileSync(configFile, "utf8")
    writeFileSync(
      file,
      present
        .replace("version = 9", "version = 10")
        .replace("self_lease_margin_ms = 50", "self_lease_margin_ms = 60"),
    )
    const applied = () =>
      lab.cluster.quorumbeat("config", "apply", file, "--yes", "--runtime-dir", runtimeDirectory)
    await other.kill()
    await lab.statusWhen(
      owner,
      "alone",
      ({ ring, rights }) => ring?.members.length === 1 && rights.voice.held,
    )
    expect(await applied().catch(String)).toContain(`while ${other.name} is absent`)
    await lab.undisturbed(before, 1_000)
    await lab.cluster.quorumbeat("fence", "confirm", other.name, "--yes", "--runtime-dir", runtimeDirectory)
    expect(await applied()).toContain("configuration version 10 is active")
    other.start()
    await settledAt(10, 2)
  })

  /** a2 restarts with an edited file of the next version, and must return with the cluster's version. */
  async function expectEditIgnored(version: number): Promise<void> {
    const agent = lab.agent("a2")
    const { configFile } = lab.cluster.layout
    const before = readFileSync(configFile, "utf8")
    await agent.stop(timeout)
    writeFileSync(configFile, before.replace(`version = ${version}`, `version = ${version + 1}`))
    agent.start()
    await lab.statusWhen(
      agent,
      `version ${version} with all members`,
      ({ configuration, ring }) => configuration.version === version && ring?.members.length === 2,
    )
    writeFileSync(configFile, before)
  }

  it("[LC7] an edited file does not shut out a node that has lost its record since the last change", async () => {
    const agent = lab.agent("a2")
    await agent.stop(timeout)
    rmSync(join(agent.node.stateDirectory, "state.json"))
    agent.start()
    await settledAt(10, 2)
    await expectEditIgnored(10)
    await settledAt(10, 2)
  })

  it("[LC12] nor does it after all agents have started with --take-file", async () => {
    for (const agent of running(2)) await agent.stop(timeout)
    for (const agent of running(2)) agent.start({ options: ["--take-file"] })
    await settledAt(10, 2)
    await expectEditIgnored(10)
  })
})
