// A pair with a witness, and copies of its idle machine: with other addresses, on other hardware, and identical.

import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, afterEach, describe, expect, it } from "vitest"
import { machineFileName } from "../../../node-agent/host/files/machine.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { Agent } from "../../support/cluster/agent.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { Namespaces } from "../../support/namespaces.ts"
import { quickSites, timeout, useLab } from "../lab.ts"

const lab = useLab({
  name: "copies",
  sites: [{ name: "a", nodes: ["a1", "a2"] }],
  hasWitness: true,
  timings: quickSites,
})
const machines = new Namespaces("copy")
const copies: Agent[] = []
afterEach(() => Promise.all(copies.splice(0).map((copy) => copy.kill())))
afterAll(() => machines.remove())

/** The files of a node on a machine of their own, where the ring is `network`, in which no peer answers. */
function copyOf({ node }: Agent, network: string, wrapper: readonly string[] = []): Agent {
  const { layout } = lab.cluster
  const directory = join(layout.directory, "copy")
  const own = {
    directory,
    stateDirectory: join(directory, "state"),
    runtimeDirectory: `${node.runtimeDirectory}-${network}`,
    logFile: join(directory, "agent.log"),
  }
  rmSync(directory, { recursive: true, force: true })
  for (const file of ["state.json", machineFileName])
    cpSync(join(node.stateDirectory, file), join(own.stateDirectory, file))
  const configFile = join(directory, "cluster.toml")
  writeFileSync(configFile, readFileSync(layout.configFile, "utf8").replaceAll('"127.0.1.', `"${network}.`))
  const settings = { program: lab.program, trace: false, scheduling: "none", wrapper: () => wrapper } as const
  const copy = new Agent({ ...node, ...own }, { ...layout, configFile }, settings)
  copies.push(copy)
  return copy
}

async function adviceOf(agent: Agent): Promise<string> {
  const answer = await agent.status()
  return answer === undefined ? "" : JSON.stringify(judge(answer).faults)
}

const command = ({ node }: Agent, ...words: readonly string[]) =>
  lab.cluster.quorumbeat(...words, "--runtime-dir", node.runtimeDirectory)

describe("a machine with the files of a node", () => {
  it("[CP1] waits for one of its ring addresses although it could bind them, and needs none after that", async () => {
    const idle = lab.neighbour(lab.ownerAgent())
    const address = `10.97.0.${idle.node.id % 10}`
    machines.add("copy", ["10.97.0.99/24"])
    machines.run("copy", "sysctl", ["-qw", "net.ipv4.ip_nonlocal_bind=1"])
    const copy = copyOf(idle, "10.97.0", ["ip", "netns", "exec", machines.name("copy")])
    copy.start()
    // Its boot would have ended by the second status.
    await lab.statusWhen(copy, "is held", ({ start_hold }) => start_hold?.kind === "no-ring-address")
    await lab.presentStatusOf(copy)
    expect(await lab.presentStatusOf(copy)).toMatchObject({ membership: "booting" })
    expect(await adviceOf(copy)).toContain(`none of the node's ring addresses (${address})`)

    machines.run("copy", "ip", ["addr", "add", `${address}/32`, "dev", "eth0"])
    await lab.statusWhen(copy, "begins", ({ membership }) => membership === "operational")
    machines.run("copy", "ip", ["addr", "del", `${address}/32`, "dev", "eth0"])
    await copy.stop(timeout)
    copy.start()
    await lab.statusWhen(copy, "begins again", ({ membership }) => membership === "operational")
  })

  it("[CP2] does nothing on other hardware until an operator moves the node there", async () => {
    const idle = lab.neighbour(lab.ownerAgent())
    await idle.stop(timeout)
    const other = { firmware: "4c4c4544-0051", macs: ["02:00:00:00:00:01"], machineId: "1".repeat(32) }
    writeFileSync(join(idle.node.stateDirectory, machineFileName), JSON.stringify(other))
    idle.start()
    await lab.statusWhen(idle, "is held", ({ start_hold }) => start_hold?.kind === "other-machine")
    expect(await adviceOf(idle)).toContain("quorumbeat node adopt --yes")
    await expect(command(idle, "node", "adopt")).rejects.toThrow("add --yes")
    expect(await lab.presentStatusOf(idle)).toMatchObject({ membership: "booting" })

    await command(idle, "node", "adopt", "--yes")
    await lab.settled()
    await idle.stop(timeout)
    idle.start()
    await lab.settled()
  })

  it("[CP6] locks out a node whose partner is dead, until the one command that the status names", async () => {
    const survivor = lab.ownerAgent()
    await lab.neighbour(survivor).kill()
    await lab.statusWhen(
      survivor,
      "has the vote",
      ({ rights: { voice } }) => voice.held && voice.by === "witness",
    )
    const copy = copyOf(survivor, "127.0.8")
    copy.start()
    await lab.statusWhen(
      survivor,
      "is refused",
      ({ witness }) => witness.reason === "refused:counter-not-rising",
    )
    await copy.kill()
    await lab.statusWhen(survivor, "has no quorum", ({ rights }) => !rights.voice.held)
    expect(await adviceOf(survivor)).toContain("quorumbeat witness reclaim --yes")

    await command(survivor, "witness", "reclaim", "--yes")
    await lab.settled([survivor])
  })

  // Last, because the witness remembers the copy for 90 s.
  it("[CP3] [CP4] gets no vote if it is identical: operators are alerted, and the real node still takes over", async () => {
    const owner = lab.ownerAgent()
    const idle = lab.neighbour(owner)
    // The witness knows the ring once a post that was made now has been answered.
    const asked = now()
    await waitFor({ what: "a post of the pair", limit: timeout, interval: 200 }, async () => {
      await lab.askWitness(owner)
      const statuses = await Promise.all([owner, idle].map((agent) => lab.presentStatusOf(agent)))
      const reporter = statuses.find(({ node, witness }) => witness.reporter === node.name)
      return (reporter?.witness.last_reply_ms ?? Infinity) < now() - asked - 500 || undefined
    })
    const copy = copyOf(idle, "127.0.9")
    copy.start()
    await lab.statusWhen(copy, "is refused", ({ witness }) => witness.reason === "node-runs-elsewhere")
    await waitFor({ what: "the alert", limit: timeout, interval: 1_000 }, async () => {
      await lab.askWitness(owner)
      return lab.cluster.receiver.alerts.find(
        ({ kind, subject }) => kind === "node-copied" && subject === `node ${idle.name}`,
      )
    })
    for (const agent of [owner, idle]) {
      await lab.statusWhen(agent, "names the copy", ({ witness }) => witness.copies?.[0] === idle.name)
      expect(await adviceOf(agent)).toContain(`node ${idle.name} is running twice`)
    }

    const [before, lost] = [lab.owner(), now()]
    await owner.kill()
    await lab.succession(before, lost)
    expect((await lab.presentStatusOf(copy)).rights.voice.held).toBe(false)
  })
})
