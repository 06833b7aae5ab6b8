/**
 * PostgreSQL at two sites with a writing client, while agents and witness change between a release and the current
 * program. The methods are operator actions and the faults that may interrupt them. Each ends with a check that the primary
 * has every acknowledged write, and that no two servers acknowledged writes at the same time.
 */

import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { expect, onTestFinished } from "vitest"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { commandLine, run } from "../../support/cluster/child.ts"
import type { Cluster } from "../../support/cluster/cluster.ts"
import { lastWords } from "../../support/cluster/last-words.ts"
import { now, pace, waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { Machines, twoSites } from "../../support/machines/machines.ts"
import { databaseDisks } from "../../support/postgresql/machines.ts"
import { port, QuorumbeatDatabase } from "../../support/postgresql/quorumbeat.ts"
import { connect } from "../../support/postgresql/servers.ts"
import { Watched } from "../../support/postgresql/watched.ts"
import { doubled, missing } from "../../support/postgresql/writes.ts"
import { quickSites, ttlWaited } from "../lab.ts"

export type Version = "old" | "new"
type Site = "a" | "b"

/** Time in ms for a copy of the database on a busy machine. */
const limit = 90_000
/** Time in ms in which a site that may take over has done so: the votes end, and a server is promoted. */
const takeoverTime = ttlWaited + 4_000
const settings = { shared_buffers: "16MB", wal_keep_size: "32MB", max_wal_size: "16MB", min_wal_size: "4MB" }
const key = 'other_sites = "in-sync"\n'

const otherThan = (site: Site): Site => (site === "a" ? "b" : "a")

interface Parts {
  readonly programs: Readonly<Record<Version, string>>
  readonly machines: Machines
  readonly database: QuorumbeatDatabase
  readonly client: Watched
}

/** For the current test. Agents and witness run `release`, and the primary is at site `a`. */
export async function startReleased(
  release: string,
  nodesPerSite: number,
  equip?: (cluster: Cluster) => void,
): Promise<DatabaseUpgrade> {
  const workplace = await createWorkplace("database-upgrade")
  const { directory } = workplace
  // The user of PostgreSQL cannot enter the folder of the test run.
  const disks = mkdtempSync("/dev/shm/disks-")
  const folder = join(disks, "machines")
  const machines = new Machines({ ...twoSites(nodesPerSite), folder, disks: databaseDisks(500) })
  onTestFinished(async ({ task }) => {
    if (task.result?.state === "fail")
      for (const machine of machines.nodes)
        cpSync(machine.folder("log"), join(directory, machine.name, "postgresql"), { recursive: true })
    await machines.remove()
    rmSync(disks, { recursive: true, force: true })
    if (task.result?.state === "fail") process.stdout.write(`the logs are in ${directory}\n`)
    else removeWorkplace(workplace)
  })
  const database = await QuorumbeatDatabase.prepare({
    ...{ machines, directory, program: release, hasWitness: true, settings, segmentMegabytes: 1 },
    ...{ profile: "industrial", timings: { ...quickSites, lease_ms: 1_500 } },
    equip,
  })
  onTestFinished(async ({ task }) => {
    if (task.result?.state === "fail") process.stdout.write(`${await lastWords(database.cluster.agents)}\n`)
    await database.cluster.end()
  })
  // If the witness answers late, the empty site can win the first ticket, and it would have to be moved.
  for (const agent of database.cluster.agents) if (agent.node.site === "a") agent.start()
  await waitFor({ what: "site a holds the ticket", limit, interval: 200 }, async () =>
    (await database.agent("a1").status())?.status.rights.mandates.find(({ held }) => held),
  )
  for (const agent of database.cluster.agents) if (agent.node.site === "b") agent.start()
  const session = connect(machines.of(await database.inSync(limit)).folder("sockets"), port)
  await session.query("CREATE TABLE written (number int)")
  session.close()
  const { addresses } = database
  const client = new Watched({ machines, folder: directory, port, addresses, others: [], interval: 50 })
  onTestFinished(() => client.end())
  const upgrade = new DatabaseUpgrade({
    programs: { old: release, new: workplace.program },
    machines,
    database,
    client,
  })
  await upgrade.moveTo("a")
  return upgrade
}

class DatabaseUpgrade {
  readonly #parts: Parts
  /** Writes whose loss the operator has accepted. */
  readonly #givenUp = new Set<number>()

  constructor(parts: Parts) {
    this.#parts = parts
  }

  get cluster(): Cluster {
    return this.#parts.database.cluster
  }

  get programs(): Parts["programs"] {
    return this.#parts.programs
  }

  /** After a failover, while the old primary is still off. */
  async expectWritesOn(node: string): Promise<void> {
    expect(await this.#writesAt(this.#siteOf(node))).toBe(node)
    await this.#expectAllWrites(node, `the failover to ${node}`)
  }

  /** On one node after the other, as the package does it. */
  async install(version: Version, ...nodes: readonly string[]): Promise<void> {
    const { database, programs } = this.#parts
    for (const name of nodes) {
      const agent = database.agent(name)
      agent.install(programs[version])
      await this.#restart(name)
      expect(commandLine(agent.pid)).toContain(programs[version])
    }
  }

  async installWitness(version: Version): Promise<void> {
    const { database, programs } = this.#parts
    const { witness } = database.cluster
    await witness.kill()
    witness.install(programs[version])
    await witness.start()
    await this.#settled(`the ${version} witness`)
  }

  /** The ticket goes to each site, and the agent of the primary restarts there. */
  async moveAndRestart(): Promise<void> {
    const first = this.#siteOf(await this.#settled("nothing"))
    for (const site of [otherThan(first), first]) await this.#restart(await this.moveTo(site))
  }

  /** Each site has the primary while the WAN is cut and the site is lost, and then has stale data. */
  async loseEachSite(): Promise<void> {
    const first = this.#siteOf(await this.#settled("nothing"))
    for (const site of [first, otherThan(first)]) {
      await this.moveTo(site)
      await this.#overtake(site)
    }
  }

  /** Resolves with the primary. */
  async moveTo(site: Site): Promise<string> {
    const { database } = this.#parts
    const primary = await this.#settled("nothing")
    if (this.#siteOf(primary) === site) return primary
    await database.moveTicket(primary, site)
    await this.#writesAt(site)
    return await this.#settled(`the move to ${site}`)
  }

  /** Rejects with the output of `config apply` if the change is refused. The primary is not restarted. */
  async switchKey(state: "on" | "off", at: string): Promise<void> {
    const { database, programs, client } = this.#parts
    const { configFile, directory } = database.cluster.layout
    const before = await client.writing(limit)
    const text = readFileSync(configFile, "utf8")
      .replace(/^version = (\d+)$/m, (_, version) => `version = ${Number(version) + 1}`)
      .replace(key, "")
      .replace("replicas = true\n", `$&${state === "on" ? key : ""}`)
    const file = join(directory, "changed.toml")
    writeFileSync(file, text)
    const options = ["--yes", "--runtime-dir", database.agent(at).node.runtimeDirectory]
    await run([process.execPath, programs.new, "config", "apply", file, ...options])
    await this.#writesAt(this.#siteOf(before.machine))
    expect((await client.writing(limit)).timeline).toBe(before.timeline)
  }

  /** With the key: the other site takes over without an operator. */
  async surviveLossOf(site: Site): Promise<void> {
    const { database } = this.#parts
    await this.moveTo(site)
    await database.cluster.healthy(limit)
    await database.cluster.loseSite(site)
    await this.#expectAllWrites(await this.#writesAt(otherThan(site)), `the loss of ${site}`)
    await database.cluster.returnSite(site)
    await this.#settled(`the return of ${site}`)
  }

  /** With the key and the old witness. */
  async expectNoJoin(): Promise<void> {
    const { database, client } = this.#parts
    const { machine } = await client.writing(limit)
    let complaints = ""
    await waitFor(
      { what: "the status asks for an upgrade", limit, interval: pace, instead: () => complaints },
      async () => {
        complaints = (await database.agent(machine).complaints()).join("; ")
        return /witness is too old/.test(complaints) || undefined
      },
    )
    // A replica joins after 5 s (SPEC RS10).
    await sleep(8_000)
    const { replicas = [] } = await waitFor({ what: "a status", limit }, () => database.shown())
    const far = replicas.filter(({ node }) => this.#siteOf(node) !== this.#siteOf(machine))
    expect(new Set(far.map(({ role, in_sync }) => `${role} ${in_sync}`))).toEqual(
      new Set(["following false"]),
    )
  }

  /** An agent that cannot read its record starts all the same, as one that has lost it, so only its log tells. */
  expectAllUnderstood(): void {
    for (const { name, node } of this.#parts.database.cluster.agents) {
      const lines = readFileSync(node.logFile, "utf8").split("\n")
      expect(lines.filter((line) => notUnderstood.test(line)).slice(0, 3), name).toEqual([])
    }
  }

  /**
   * The WAN is cut, `first` continues alone and is lost. The other site waits until an operator accepts the loss, and is lost
   * in turn. `first` returns with a record by which it has all writes, and has to wait.
   */
  async #overtake(first: Site): Promise<void> {
    const { database, machines, client } = this.#parts
    const second = otherThan(first)
    machines.wan.cut(first, second)
    await sleep(ttlWaited + 1_000)
    await this.#expectAllWrites(await this.#writesAt(first), "the cut of the WAN")
    await database.cluster.loseSite(first)
    await this.#expectNoPrimary(second)
    const before = [...client.all()]
    await this.#acceptLoss(`${second}1`)
    const lost = missing(before, await this.#numbersOn(await this.#writesAt(second)))
    expect(lost.length, `writes that ${second} lacked`).toBeGreaterThan(0)
    for (const number of lost) this.#givenUp.add(number)
    await database.cluster.loseSite(second)
    machines.wan.repair()
    await database.cluster.returnSite(first)
    await this.#expectNoPrimary(first)
    await database.cluster.returnSite(second)
    expect(this.#siteOf(await this.#settled(`the return of ${second}`))).toBe(second)
  }

  async #expectNoPrimary(site: Site): Promise<void> {
    const { database, machines, client } = this.#parts
    const from = now()
    await waitFor({ what: `quorum at ${site}`, limit, interval: pace }, async () => {
      return (await database.agent(`${site}1`).status())?.status.rights.voice.held || undefined
    })
    await sleep(takeoverTime)
    for (const { name } of machines.at(site))
      expect(await this.#ask(name, "SELECT pg_is_in_recovery()"), `${name} is a replica`).toEqual(["t"])
    expect(client.all().filter(({ sent }) => sent > from)).toEqual([])
  }

  async #acceptLoss(name: string): Promise<void> {
    const agent = this.#parts.database.agent(name)
    const command = {
      kind: "service-accept-loss",
      service: serviceName("db"),
      node: nodeId(agent.node.id),
    } as const
    let refusal = ""
    await waitFor(
      { what: "the loss is accepted", limit, interval: 500, instead: () => refusal },
      async () => {
        const { kind, message } = await agent.command(command)
        refusal = message
        return kind === "done" || undefined
      },
    )
  }

  async #restart(name: string): Promise<void> {
    const agent = this.#parts.database.agent(name)
    await agent.stop(limit)
    agent.start()
    await waitFor({ what: `the agent of ${name} answers`, limit, interval: pace }, () => agent.status())
    await this.#settled(`the restart of ${name}`)
  }

  /** Resolves with the primary when all replicas follow it. */
  async #settled(after: string): Promise<string> {
    const { database } = this.#parts
    const primary = await this.#writesAt(this.#siteOf(await database.inSync(limit)))
    // For a moment after a promotion, the status takes a replica for following that has yet to be rewound.
    await waitFor({ what: "all replicas stream", limit, interval: pace }, async () => {
      const [count] = await this.#ask(
        primary,
        "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND replay_lsn IS NOT NULL",
      )
      return Number(count) === database.cluster.agents.length - 1 || undefined
    })
    await this.#expectAllWrites(primary, after)
    return primary
  }

  /** Resolves with the machine that acknowledges a write which was sent after this call. */
  #writesAt(site: Site): Promise<string> {
    const from = now()
    return waitFor({ what: `writes at ${site}`, limit }, () => {
      const { sent = 0, machine = "" } = this.#parts.client.all().at(-1) ?? {}
      return sent > from && this.#siteOf(machine) === site ? machine : undefined
    })
  }

  async #expectAllWrites(primary: string, after: string): Promise<void> {
    const writes = this.#parts.client.all().filter(({ number }) => !this.#givenUp.has(number))
    expect(missing(writes, await this.#numbersOn(primary)), `lost after ${after}`).toEqual([])
    expect(doubled(writes), `two primaries after ${after}`).toEqual([])
  }

  async #numbersOn(machine: string): Promise<readonly number[]> {
    return (await this.#ask(machine, "SELECT number FROM written")).map(Number)
  }

  /** The server may still be starting. */
  #ask(machine: string, question: string): Promise<readonly string[]> {
    let refusal = ""
    return waitFor(
      { what: `an answer of ${machine}`, limit, interval: pace, instead: () => refusal },
      async () => {
        const session = connect(this.#parts.machines.of(machine).folder("sockets"), port)
        try {
          return (await session.query(question)).map(([value]) => String(value))
        } catch (cause) {
          refusal = String(cause)
          return undefined
        } finally {
          session.close()
        }
      },
    )
  }

  #siteOf(machine: string): Site {
    return machine.startsWith("a") ? "a" : "b"
  }
}

const notUnderstood = /-malformed|-unreadable|state-torn/
