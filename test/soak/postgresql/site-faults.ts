/**
 * Additional faults for a database at two sites with a witness. Where the cluster promises that writes continue, the fault
 * lasts until they do, and throws if they do not.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { createRandom } from "../../../node-agent/core/step/random.ts"
import { readAgentSettings } from "../../../node-agent/resources/postgresql/agent-settings.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { now } from "../../support/cluster/waiting.ts"
import type { Machine } from "../../support/machines/machine.ts"
import { third } from "../../support/machines/machines.ts"
import { dataOf } from "./data.ts"
import { between, type Fault, faults, pairFaults, pick, primaryOf, type Scene, seconds } from "./faults.ts"

/** Time in ms for writes to continue during a fault. */
const continueLimit = 90_000

export const siteFaults: Readonly<Record<string, Fault>> = {
  async "primary-site-lost"(scene) {
    const { primary, own, other } = await sitesOf(scene)
    await scene.database.cluster.loseSite(own)
    // On a busy machine the replicas there may just have left the in-sync set. Then their site has to wait.
    const isDue = awaitedBy(primary).some((name) => scene.machines.of(name).location === other)
    if (isDue) await continued(scene)
    const pause = await paused(scene, 0, 8_000)
    await scene.database.cluster.returnSite(own)
    return `${own}, ${isDue ? `until ${pause} after the takeover` : `for ${pause}, while ${other} was not in sync`}`
  },
  async "other-site-lost"(scene) {
    const { other } = await sitesOf(scene)
    await scene.database.cluster.loseSite(other)
    await continued(scene)
    const pause = await paused(scene, 0, 8_000)
    await scene.database.cluster.returnSite(other)
    return `${other}, until ${pause} after writes continued`
  },
  /** Some cuts outlast the timeouts of replication. */
  async "wan-cut"(scene) {
    scene.machines.wan.cut("a", "b")
    await continued(scene)
    const pause = await paused(scene, 0, pick(scene, [5_000, 5_000, 40_000]))
    scene.machines.wan.repair()
    return `until ${pause} after writes continued`
  },
  /** So the cut ends or begins while a node leaves or joins the in-sync set. */
  async "wan-flaps"(scene) {
    const times = between(scene, 2, 5)
    for (let count = 0; count < times; count++) {
      scene.machines.wan.cut("a", "b")
      await paused(scene, 500, 2_500)
      scene.machines.wan.repair()
      await paused(scene, 100, 7_000)
    }
    return `${times} times`
  },
  async "route-cut"(scene) {
    const from = pick(scene, ["a", "b", third])
    const to = pick(
      scene,
      ["a", "b", third].filter((each) => each !== from),
    )
    scene.machines.wan.cutDirection(from, to)
    const pause = await paused(scene, 200, 15_000)
    scene.machines.wan.repair()
    return `from ${from} to ${to} for ${pause}`
  },
  /** Its own client keeps trying to write there. */
  async "site-isolated"(scene) {
    const { own, other } = await sitesOf(scene)
    const site = pick(scene, [own, own, other])
    scene.machines.wan.isolate(site)
    const pause = await paused(scene, 1_000, 25_000)
    scene.machines.wan.repair()
    return `${site}, ${site === own ? "with" : "without"} the primary, for ${pause}`
  },
  /** Only the lost site has the last writes. If the other one took over, they would be missing afterwards. */
  async "wan-cut-then-site-lost"(scene) {
    const { own } = await sitesOf(scene)
    scene.machines.wan.cut("a", "b")
    const gap = await paused(scene, 0, pick(scene, [2_000, 6_000]))
    await scene.database.cluster.loseSite(own)
    const pause = await paused(scene, 12_000, 25_000)
    if (pick(scene, [true, false])) scene.machines.wan.repair()
    await scene.database.cluster.returnSite(own)
    await paused(scene, 0, 10_000)
    scene.machines.wan.repair()
    return `${own} ${gap} after the cut, for ${pause}`
  },
  /** The site that returns first has old data. */
  async "site-after-site"(scene) {
    const { database } = scene
    const { own, other } = await sitesOf(scene)
    const [first, second] = pick(scene, [
      [own, other],
      [other, own],
    ] as const)
    await database.cluster.loseSite(first)
    const gap = await paused(scene, 0, 15_000)
    await database.cluster.loseSite(second)
    await database.cluster.returnSite(first)
    await paused(scene, 5_000, 20_000)
    await database.cluster.returnSite(second)
    return `${first}, and ${second} ${gap} later`
  },
  async "ticket-moved"(scene) {
    const { primary, other } = await sitesOf(scene)
    return await scene.database.moveTicket(primary.name, other).then(() => `to ${other}`, reasonOf)
  },
  /** Two or three at once, of which no two undo each other. */
  async overlapping(scene) {
    const groups = [ofNetwork, ofNodes, ["witness-lost"]]
    const chosen = pick(scene, [groups, ...groups.map((left) => groups.filter((each) => each !== left))])
    const all: typeof faults = { ...faults, ...pairFaults, ...siteFaults, "site-lost": siteLost }
    const entry = chosen.map(async (group) => {
      // Each has its own random numbers, so that the seed decides them whichever is faster.
      const own = { ...scene, random: createRandom(between(scene, 0, 1_000_000)) }
      const name = pick(own, group)
      await paused(own, 0, 4_000)
      return `${name} (${await all[name]?.(own)})`
    })
    return (await Promise.all(entry)).join(" and ")
  },
}

const ofNetwork = ["wan-flaps", "route-cut", "site-isolated"]
const ofNodes = [
  ...["site-lost", "site-lost", "ticket-moved", "power-of-primary", "power-of-replica"],
  ...["agent-killed", "server-killed", "frozen", "disk-full"],
]

/** Without waiting for writes, because another fault may prevent them. */
async function siteLost(scene: Scene): Promise<string> {
  const site = pick(scene, ["a", "b"])
  await scene.database.cluster.loseSite(site)
  const pause = await paused(scene, 0, 20_000)
  await scene.database.cluster.returnSite(site)
  return `${site} for ${pause}`
}

async function sitesOf(scene: Scene): Promise<{ primary: Machine; own: string; other: string }> {
  const primary = await primaryOf(scene)
  return { primary, own: primary.location, other: primary.location === "a" ? "b" : "a" }
}

/** The nodes that the server of this machine waits for, by its settings on the disk. */
export function awaitedBy(machine: Machine): readonly string[] {
  const text = readFileSync(join(dataOf(machine), "postgresql.auto.conf"), "utf8")
  return (readAgentSettings(text).complete ?? []).map((name) => name.split(" ")[0] ?? "")
}

export const continued = ({ client }: Scene): Promise<unknown> => client.writtenAfter(now(), continueLimit)

/** Returns in words how long. */
async function paused(scene: Scene, least: number, most: number): Promise<string> {
  const pause = between(scene, least, most)
  await sleep(pause)
  return seconds(pause)
}
