/** One system on machines of its own, with a client that writes during each trial. Faults happen one after the other. */

import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { never } from "../../../protocol/assert.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import type { Machine } from "../../support/machines/machine.ts"
import { Machines } from "../../support/machines/machines.ts"
import { databaseDisks, postmasterOf } from "../../support/postgresql/machines.ts"
import { connect } from "../../support/postgresql/servers.ts"
import { Watched } from "../../support/postgresql/watched.ts"
import { doubled, missing } from "../../support/postgresql/writes.ts"
import { statisticsOf } from "../statistics.ts"
import { port, type Stage, type System } from "./system.ts"

export const faultsOfOneSite = ["switchover", "power-failure", "server-killed"] as const
export const faultsOfSites = ["primary-site-lost", "other-site-lost", "wan-cut", "switchover"] as const
export type Fault = (typeof faultsOfOneSite | typeof faultsOfSites)[number]

export interface Outcome {
  readonly fault: Fault
  /** The longest time in ms from one acknowledged write to the next. */
  readonly pause: number
  /** The same from the repair until all machines have their role again. */
  readonly pauseOfRepair: number
  /** The median time in ms from sending a write to its acknowledgement, before the fault. */
  readonly latency: number
  readonly lost: number
  /** In words, which servers accepted writes at the same time. */
  readonly doubled: readonly string[]
}

/** Time in ms from one location to another and back. */
export const roundTrip = 10

/** Time in ms for all machines to be there, and for a takeover. No system here needs as long. */
const wholeLimit = 240_000
const takeoverLimit = 120_000
/** Time in ms for which writes must continue before the fault is considered over. */
const watchedAfter = 2_000
/** The same for a site that continues alone, until the other site's vote has expired. */
const watchedAlone = 4_000
/** Time in ms for which the latency is measured before each fault. */
const watchedBefore = 500
/** Time in ms after which nothing is left of a server that was killed, and no earlier write is treated as recent. */
const dyingTime = 500
/** Time in ms between two writes. */
const interval = 5
/** Its multiples spread the faults evenly over the period of a system. */
const goldenRatio = 0.618_033_988_75

export class Trials {
  readonly #system: System
  readonly #stage: Stage
  readonly #client: Watched
  /** How many writes were looked at for two servers at once. */
  #checked = 0
  readonly #lost = new Set<number>()

  private constructor(system: System, stage: Stage, client: Watched) {
    this.#system = system
    this.#stage = stage
    this.#client = client
  }

  /** Resolves when all machines have their role. */
  static async open(system: System, directory: string, segmentMegabytes: number): Promise<Trials> {
    mkdirSync(directory)
    const { databases, helpers, sites } = system.layout
    const names = [...databases, ...helpers]
    const folder = join(directory, "machines")
    const disks = databaseDisks(2_000)
    const machines = await new Machines({ names, folder, disks, ...(sites && { sites, roundTrip }) }).turnOn()
    const stage = { machines, directory, segmentMegabytes }
    await system.begin(stage)
    await waitFor({ what: "a primary", limit: wholeLimit, interval: 500 }, () =>
      createTable(stage, databases),
    )
    const others = databases.map((each) => machines.of(each).address)
    const addresses = system.addresses(stage)
    const client = new Watched({ machines, folder: directory, port, addresses, others, interval })
    const trials = new Trials(system, stage, client)
    await trials.#whole()
    client.suspend()
    return trials
  }

  /** Resolves when all machines have their role again. */
  async cause(fault: Fault, repeat: number): Promise<Outcome> {
    if (fault === "primary-site-lost") await this.#settled()
    this.#client.resume()
    await this.#client.writing(takeoverLimit)
    const calm = now()
    await sleep(watchedBefore + this.#system.period * ((repeat * goldenRatio) % 1))
    const { machine: primary } = await this.#client.writing(takeoverLimit)
    const before = this.#client.all().filter(({ sent }) => sent > calm)
    const latency = statisticsOf(before.map(({ sent, acknowledged }) => acknowledged - sent)).median
    const from = now()
    await this.#inject(fault, this.#stage.machines.of(primary))
    const isAlone = fault === "other-site-lost" || fault === "wan-cut"
    const mayStay = isAlone || fault === "server-killed"
    if (mayStay) await sleep(dyingTime)
    await this.#client.writing(takeoverLimit, mayStay ? undefined : primary)
    await sleep(isAlone ? watchedAlone : watchedAfter)
    // A second pause may be under way.
    await this.#client.writing(takeoverLimit)
    const pause = this.#client.pauseSince(from)
    const repaired = now()
    await this.#repair()
    await this.#whole()
    const found = await this.#check()
    await this.#client.writing(takeoverLimit)
    const pauseOfRepair = this.#client.pauseSince(repaired - dyingTime)
    this.#client.suspend()
    return { fault, pause, pauseOfRepair, latency, ...found }
  }

  /**
   * One switchover after the other, each as soon as all machines have their role again. The client never
   * stops, and each pause is the longest until the next switchover.
   */
  async switchovers(
    count: number,
    each: (pause: number) => void,
  ): Promise<Pick<Outcome, "lost" | "doubled">> {
    this.#client.resume()
    for (let round = 0; round < count; round += 1) {
      const { machine: primary } = await this.#client.writing(takeoverLimit)
      const from = now()
      await this.#system.switchover(this.#stage, primary)
      await this.#client.writing(takeoverLimit, primary)
      await this.#whole()
      await this.#client.writing(takeoverLimit)
      each(this.#client.pauseSince(from))
    }
    return await this.#check()
  }

  async close(): Promise<void> {
    await this.#client.end()
    await this.#system.end?.()
    await this.#stage.machines.remove()
  }

  async #inject(fault: Fault, primary: Machine): Promise<unknown> {
    const { machines } = this.#stage
    const other = machines.sites.find(({ name }) => name !== primary.location)?.name ?? ""
    switch (fault) {
      case "switchover":
        return await this.#system.switchover(this.#stage, primary.name)
      case "power-failure":
        return await primary.turnOff()
      case "server-killed":
        return process.kill(postmasterOf(primary), "SIGKILL")
      case "primary-site-lost":
        return await this.#loseSite(primary.location)
      case "other-site-lost":
        return await this.#loseSite(other)
      case "wan-cut":
        return machines.wan.cut(primary.location, other)
      default:
        return never(fault)
    }
  }

  async #loseSite(site: string): Promise<void> {
    await Promise.all(this.#stage.machines.at(site).map((machine) => machine.turnOff()))
  }

  async #repair(): Promise<void> {
    const { machines } = this.#stage
    if (machines.hasWan) machines.wan.repair()
    const off = machines.all.filter(({ isOn }) => !isOn)
    await Promise.all(off.map((machine) => machine.turnOn()))
    for (const { name } of off) await this.#system.boot(this.#stage, name)
  }

  async #settled(): Promise<void> {
    await waitFor(
      { what: "earlier faults have no effect any more", limit: wholeLimit, interval: 500 },
      async () => {
        return ((await this.#system.isSettled?.()) ?? true) || undefined
      },
    )
  }

  async #whole(): Promise<void> {
    await waitFor({ what: "all machines have their role", limit: wholeLimit, interval: 200 }, async () => {
      const { machine } = await this.#client.writing(wholeLimit)
      return (await this.#system.isWhole(this.#stage, machine)) || undefined
    })
  }

  async #check(): Promise<Pick<Outcome, "lost" | "doubled">> {
    const writes = [...this.#client.all()]
    const present = await waitFor({ what: "the data of the primary", limit: takeoverLimit }, async () => {
      const { machine } = await this.#client.writing(takeoverLimit)
      const session = connect(this.#stage.machines.of(machine).folder("sockets"), port)
      try {
        return (await session.query("SELECT number FROM written")).map(([number]) => Number(number))
      } catch {
        // It is not the primary any more.
        return undefined
      } finally {
        session.close()
      }
    })
    const lost = missing(writes, present).filter((number) => !this.#lost.has(number))
    for (const number of lost) this.#lost.add(number)
    const fresh = writes.slice(this.#checked)
    this.#checked = writes.length
    return { lost: lost.length, doubled: doubled(fresh) }
  }
}

/** Succeeds on the primary only. */
async function createTable({ machines }: Stage, databases: readonly string[]): Promise<true | undefined> {
  for (const name of databases) {
    const session = connect(machines.of(name).folder("sockets"), port)
    const isCreated = await session.query("CREATE TABLE IF NOT EXISTS written (number int)").then(
      () => true as const,
      () => undefined,
    )
    session.close()
    if (isCreated) return isCreated
  }
  return undefined
}
