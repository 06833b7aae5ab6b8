// Two sites of one node each, and what happens to their service while the witness is idle, moves and gets another key. The
// simulation does the first with the timings of new clusters, and `npm run bench -- site-loss wan-cut` measures how fast it is.

import { appendFileSync, existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import type { Agent } from "../../support/cluster/agent.ts"
import { now, pace, waitFor } from "../../support/cluster/waiting.ts"
import { beaconFile, prepareBeacons, withBeacon } from "../beacon.ts"
import { quickSites, timeout, ttlWaited, useLab } from "../lab.ts"

const lab = useLab({
  name: "witness",
  sites: [
    { name: "north", nodes: ["n1"] },
    { name: "south", nodes: ["s1"] },
  ],
  hasWitness: true,
  timings: quickSites,
  configure: (toml, layout) => {
    // The incident ends with its reason, and not half a minute later.
    appendFileSync(layout.alertsFile, '[kind.dual-active]\nclear = "0s"\n')
    // Its stop takes long enough for two heartbeats and two summaries to tell of it.
    return withBeacon(toml, layout, { stopSeconds: 3 })
  },
  companions: prepareBeacons,
})

/** Waits until the sites need the witness's vote, or do not need it any more. */
function voteIs(state: "resting" | "needed"): Promise<true> {
  const what = `the witness's vote is ${state}`
  return waitFor({ what, limit: 2 * timeout, interval: 500 }, async () => {
    if ((await lab.cluster.voteRests()) === (state === "resting")) return true
    // A site that needs nothing asks twice a minute at most.
    if (state === "resting") await lab.askWitness(lab.ownerAgent())
    return undefined
  })
}

async function move(): Promise<void> {
  const { configFile, credentialFile } = lab.cluster.layout
  const files = ["--config", configFile, "--credential-file", credentialFile]
  expect(JSON.parse(await lab.cluster.quorumbeat("witness", "move", ...files))).toMatchObject({ moved: true })
}

// This comes first: an agent that a later test kills leaves its beacon behind, and a start by hand during
// the stop of that one is a failed stop, not a second copy.
describe("[S22] a service started by hand at the other site", () => {
  const hasFile = ({ name }: Agent): boolean => existsSync(beaconFile(lab.cluster.layout, name))
  /** The witness's alerts about services that run twice, oldest first. */
  const reported = (): readonly string[] =>
    lab.cluster.receiver.alerts.filter(({ kind }) => kind === "dual-active").map(({ type }) => type)
  /** Stopped resources are looked at each ten seconds; then alerts wait for their group, and the stop takes its time. */
  const limit = 3 * timeout

  it("is detected in the heartbeats, reported and stopped, and the rightful one continues", async () => {
    const running = await waitFor({ what: "the beacon runs", limit, interval: pace }, async () => {
      const { services } = await lab.statusOf(lab.ownerAgent())
      const beacon = services.find(({ name }) => name === "beacon")
      return beacon?.state === "running" && lab.cluster.agents.filter(hasFile).length === 1
        ? beacon
        : undefined
    })
    const owner = lab.agent(running.owner ?? "")
    const [intruder = owner] = lab.others(owner)
    const before = reported().length
    writeFileSync(beaconFile(lab.cluster.layout, intruder.name), "")
    const isReported = (type: string): Promise<true> =>
      waitFor({ what: type, limit }, () => reported().slice(before).includes(type) || undefined)
    await isReported("incident.opened")
    await waitFor({ what: "it is stopped", limit }, () => !hasFile(intruder) || undefined)
    expect(hasFile(owner)).toBe(true)
    await isReported("incident.resolved")
    const { services } = await lab.presentStatusOf(owner)
    expect(services.find(({ name }) => name === "beacon")).toMatchObject({
      state: "running",
      owner: running.owner,
      epoch: running.epoch,
    })
    expect(lab.cluster.agents.filter(hasFile)).toEqual([owner])
  })
})

describe("[W18] a cluster whose witness moves", () => {
  it("keeps its service and trusts the new object while the sites hear each other", async () => {
    const before = lab.owner()
    await move()
    for (const agent of lab.cluster.agents) await lab.askWitness(agent)
    await lab.undisturbed(before, 1_000)
    await lab.settled()
  })

  it("[M12] wakes the witness's vote in a split, and no site gets it from the other object: until the holder is lost", async () => {
    await voteIs("resting")
    const before = lab.owner()
    await lab.cluster.network.setWan("cut")
    await voteIs("needed")
    await move()
    await lab.undisturbed(before, ttlWaited + 2_000)
    const lost = now()
    await lab.agent(before.node).kill()
    await lab.succession(before, lost)
  })
})

describe("[LC20] [W20] a cluster whose witness gets another key", () => {
  it("keeps its service on the witness's vote, and a site that was away comes back with the old key", async () => {
    const { witness, layout } = lab.cluster
    const { directory, configFile, credentialFile } = layout
    const restart = async () => {
      await witness.kill()
      await witness.start()
    }
    const needsOldKey = () => {
      const files = ["--config", configFile, "--credential-file", credentialFile]
      return lab.cluster.quorumbeat("witness", "key-status", ...files).catch(String)
    }
    const next = join(directory, "next-witness.key")
    const publicKey = (await lab.cluster.quorumbeat("keygen", "--witness", next)).trim()
    const owner = lab.ownerAgent()
    const rotate = () =>
      lab.cluster.quorumbeat("key", "rotate-witness", "--runtime-dir", owner.node.runtimeDirectory)
    expect(await rotate().catch(String)).toContain("the witness has only the key")
    const foreign = join(directory, "foreign-key.toml")
    const [own = ""] =
      /(?<=^\[witness\][^[]*public_key = ").{43}/m.exec(readFileSync(configFile, "utf8")) ?? []
    const edited = readFileSync(configFile, "utf8")
      .replace(own, publicKey)
      .replace("version = 1", "version = 2")
    writeFileSync(foreign, edited)
    const { runtimeDirectory } = owner.node
    const applied = lab.cluster.quorumbeat("config", "apply", foreign, "--runtime-dir", runtimeDirectory)
    expect(await applied.catch(String)).toContain(`the witness does not have the key ${publicKey}`)

    const before = lab.owner()
    witness.nextKeyFile = next
    await restart()
    const [other] = lab.others(owner)
    await other?.stop(timeout)
    await voteIs("needed")
    expect(await rotate()).toContain(`this cluster uses ${publicKey}`)
    await lab.undisturbed(before, ttlWaited + 1_000)
    const needs = await needsOldKey()
    expect(needs).toContain(`the old key is still needed for ${other?.name}`)
    expect(needs).toContain("set a RECEIVER_KEY")
    const receiverKey = join(directory, "receivers.key")
    await lab.cluster.quorumbeat("keygen", "--receivers", receiverKey)
    witness.receiverKeyFiles = [receiverKey]
    await restart()

    if (other !== undefined) other.start()
    await lab.settled()
    for (const agent of lab.cluster.agents) await lab.askWitness(agent)
    // The operator gives up, and then changes the key again, while all nodes are there.
    await lab.cluster.quorumbeat("config", "fetch", foreign, "--runtime-dir", runtimeDirectory)
    const present = readFileSync(foreign, "utf8")
    const version = Number(/^version = (\d+)/m.exec(present)?.[1])
    writeFileSync(
      foreign,
      present.replace(publicKey, own).replace(`version = ${version}`, `version = ${version + 1}`),
    )
    await lab.cluster.quorumbeat("config", "apply", foreign, "--yes", "--runtime-dir", runtimeDirectory)
    expect(await rotate()).toMatch(/the next key of the witness$/)
    let said = ""
    const what = "no cluster needs the old key"
    await waitFor({ what, limit: timeout, interval: 500, instead: () => said }, async () => {
      said = await needsOldKey()
      return said.includes("replace it with the next key") || undefined
    })
    witness.keyFile = next
    witness.nextKeyFile = undefined
    await restart()
    await lab.settled()
    await lab.undisturbed(before, 1_000)
    const lost = now()
    await owner.kill()
    await lab.succession(before, lost)
  })
})
