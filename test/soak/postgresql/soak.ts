/** The database under test, its client, and what is checked after each fault. */

import { rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import type { Random } from "../../../node-agent/core/step/random.ts"
import type { ProfileName } from "../../../protocol/configuration/cluster.ts"
import { lastWords } from "../../support/cluster/last-words.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import type { Workplace } from "../../support/cluster/workplace.ts"
import type { Machine } from "../../support/machines/machine.ts"
import { Machines, twoSites } from "../../support/machines/machines.ts"
import { databaseDisks } from "../../support/postgresql/machines.ts"
import {
  type DatabasePlan,
  port,
  QuorumbeatDatabase,
  siteTimings,
} from "../../support/postgresql/quorumbeat.ts"
import { binDir } from "../../support/postgresql/version.ts"
import { Watched } from "../../support/postgresql/watched.ts"
import { doubled, missing, type Write } from "../../support/postgresql/writes.ts"
import { dataOf } from "./data.ts"
import type { Scene } from "./faults.ts"
import { ask } from "./sessions.ts"
import type { Variation } from "./variation.ts"

/** Time in ms for all machines to be in sync. */
const recoveryLimit = 120_000
/** Time in ms between two writes at each address. */
const interval = 20
/** Small, so that it fills up. Data that have diverged need room beside the new ones. */
const diskMegabytes = 1_000
const settings = {
  shared_buffers: "16MB",
  max_wal_size: "96MB",
  min_wal_size: "32MB",
  wal_keep_size: "64MB",
  max_prepared_transactions: "2",
}

/** Time in ms between two writes of the clients at the sites. */
const siteInterval = 100
/** Time in ms. A takeover soon after another fault waits for the witness's vote, which lasts 40 s in a new cluster. */
const voteTtl = 10_000

/** Time in ms after which a write that is missing is treated as lost. */
const lossLimit = 20_000
/** Time in ms. */
const overlap = 5_000

export interface Recovery {
  /** The longest time in ms in which an application could not write. */
  readonly pause: number
  /** Time in ms until all machines were in sync. */
  readonly duration: number
  /** Numbers that were acknowledged and are not in the data. */
  readonly lost: readonly number[]
  /** In words, which servers accepted writes at the same time. */
  readonly doubled: readonly string[]
}

/** `SITESxNODES`. All but the first have a witness. */
export const layouts = {
  "1x3": { names: ["a1", "a2", "a3"] },
  "1x2": { names: ["a1", "a2"] },
  "2x1": twoSites(1),
  "2x2": twoSites(2),
}

export type Layout = keyof typeof layouts

export interface SoakPlan extends Pick<DatabasePlan, "timings" | "serviceKeys" | "resources"> {
  readonly workplace: Workplace
  readonly profile: ProfileName
  readonly layout: Layout
  /** Time in ms between two sites and back. */
  readonly roundTrip: number
  readonly random: Random
  readonly variation?: Variation | undefined
  /** Called for each machine before any server runs. */
  readonly install?: (machine: Machine) => void
}

export class Soak {
  readonly scene: Scene
  readonly #client: Watched
  /** With the application, one at each site, which still reaches its nodes when the site is cut off. */
  readonly #clients: readonly Watched[]
  /** Writes that were acknowledged before this time were checked for two servers at once. */
  #checked = 0
  /** Numbers that other sessions than the clients have committed. */
  readonly committed: number[] = []

  private constructor(scene: Scene, atSites: readonly Watched[]) {
    this.scene = scene
    this.#client = scene.client
    this.#clients = [scene.client, ...atSites]
  }

  /** Resolves when the client writes. */
  static async open({
    workplace,
    profile,
    layout,
    roundTrip,
    random,
    variation,
    install,
    ...own
  }: SoakPlan): Promise<Soak> {
    const { directory, program } = workplace
    const folder = join(directory, "machines")
    const machines = new Machines({
      ...layouts[layout],
      roundTrip,
      folder,
      disks: databaseDisks(diskMegabytes),
    })
    const plan = { machines, directory, program, profile, hasWitness: layout !== "1x3" }
    const ofSites = {
      serviceKeys: { other_sites: "in-sync", ...own.serviceKeys },
      timings: { ...siteTimings(profile), voice_ttl_ms: voteTtl, ...own.timings },
    }
    const database = await QuorumbeatDatabase.prepare({
      ...plan,
      ...own,
      settings: { ...settings, ...variation?.settings },
      segmentMegabytes: 1,
      binDir,
      ...(machines.hasWan ? ofSites : {}),
    })
    for (const machine of machines.all) {
      variation?.install(machine)
      install?.(machine)
    }
    database.cluster.startAgents()
    const primary = await database.inSync(recoveryLimit)
    await variation?.apply(machines.of(primary))
    await ask(machines.of(primary), "CREATE TABLE written (number int)")
    const { addresses } = database
    const others = machines.all.map(({ address }) => address)
    const client = new Watched({ machines, folder: directory, port, addresses, others, interval })
    const atSites = (machines.hasWan ? machines.sites : []).map(({ name: site }) => {
      const own = machines.at(site).map(({ address }) => address)
      return new Watched({
        machines,
        folder: directory,
        port,
        addresses: own,
        others: [],
        interval: siteInterval,
        site,
      })
    })
    await client.writing(recoveryLimit)
    return new Soak({ machines, database, client, random }, atSites)
  }

  /** Waits until all machines are in sync and the client writes. A standby may accept no connections yet. */
  async available(): Promise<void> {
    await this.scene.database.inSync(recoveryLimit)
    await this.#client.writing(recoveryLimit)
  }

  /** Waits until everything is well after a fault that began at `from`. Rejects if that takes too long. */
  async recovered(from: number): Promise<Recovery> {
    const { machines } = this.scene
    await this.available()
    const [writes, all] = [this.#writes(), this.acknowledged]
    const limit = recoveryLimit
    const lost = await this.#lostOf(all)
    // A status may be older than the fault, so the data have the last word.
    for (const { name } of lost.length > 0 ? [] : machines.all)
      await waitFor({ what: `${name} has every write`, limit, interval: 250 }, async () => {
        const numbers = await this.#numbersOn(name)
        return (numbers !== undefined && missing(all, numbers).length === 0) || undefined
      })
    const duration = now() - from
    // Deletes an old primary's saved data, as an operator would after review. Otherwise the disk fills up.
    for (const machine of machines.all)
      rmSync(`${dataOf(machine)}.diverged`, { recursive: true, force: true })
    const pause = this.#client.pauseSince(from)
    const fresh = writes.filter(({ acknowledged }) => acknowledged >= this.#checked)
    // The last writes are checked again with the next ones, so that no change of the primary falls in between.
    this.#checked = (writes.at(-1)?.acknowledged ?? 0) - overlap
    return { pause, duration, lost, doubled: doubled(fresh) }
  }

  /** Of all clients, in the order in which they were acknowledged. */
  #writes(): readonly Write[] {
    return this.#clients.flatMap((client) => client.all()).sort((a, b) => a.acknowledged - b.acknowledged)
  }

  /**
   * Numbers that the primary does not have. The status may still name the old one, which gets the last writes
   * as a replica a moment later. What is lost never comes.
   */
  async #lostOf(writes: readonly Pick<Write, "number">[]): Promise<readonly number[]> {
    for (const from = now(); ; await sleep(200)) {
      const { machine } = await this.#client.writing(recoveryLimit)
      const present = await this.#numbersOn(machine)
      const lost = present === undefined ? undefined : missing(writes, present)
      if (lost !== undefined && (lost.length === 0 || now() - from > lossLimit)) return lost
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.end()))
    await this.scene.database.cluster.end()
    await this.scene.machines.remove()
  }

  get acknowledged(): readonly Pick<Write, "number">[] {
    return [...this.#writes(), ...this.committed.map((number) => ({ number }))]
  }

  /** The problems that the agents reported. Their status and their last minutes are kept beside their logs. */
  async lastWords(): Promise<string> {
    const { cluster } = this.scene.database
    for (const { node } of cluster.agents) {
      const ask = (...words: readonly string[]): Promise<string> =>
        cluster.quorumbeat(...words, "--runtime-dir", node.runtimeDirectory).catch(String)
      await ask("blackbox", "keep")
      const status = await cluster.agent(node.name).status()
      writeFileSync(join(node.directory, "status.json"), JSON.stringify(status ?? "no answer", undefined, 2))
    }
    return await lastWords(cluster.agents)
  }

  /** `undefined`: the server does not answer. */
  async #numbersOn(machine: string): Promise<readonly number[] | undefined> {
    const numbers = ask(this.scene.machines.of(machine), "SELECT number FROM written")
    return (await numbers.catch(() => undefined))?.map(Number)
  }
}
