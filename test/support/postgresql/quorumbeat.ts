/** PostgreSQL on several machines, at one site or at several, with real agents, prepared as docs/services.md says. */
import { execFileSync } from "node:child_process"
import { appendFileSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import type { StatusAnswer } from "../../../node-agent/host/control/api/local-api.ts"
import type { ProfileName } from "../../../protocol/configuration/cluster.ts"
import { timingsOfNewClusters } from "../../../protocol/configuration/profiles.ts"
import { nodeId, serviceName, siteId, ticketName } from "../../../protocol/units.ts"
import type { Agent } from "../cluster/agent.ts"
import { Cluster } from "../cluster/cluster.ts"
import { now, waitFor } from "../cluster/waiting.ts"
import { LoopbackRelay } from "../loopback-relay.ts"
import type { Machine, Machines } from "./machines.ts"
import { WitnessWay } from "./witness-way.ts"

export const port = 5432
const service = serviceName("db")
/** Of a database at several sites. */
const ticket = ticketName("main")
const data = "/var/lib/postgresql/15/main"

export interface DatabasePlan {
  readonly machines: Machines
  readonly directory: string
  readonly program: string
  readonly profile: ProfileName
  /** For PostgreSQL. */
  readonly settings: Readonly<Record<string, string>>
  /** Two machines or two sites need it for a majority. */
  readonly hasWitness?: boolean
  /** If it is another one than `program`. Later, `install` of the witness or of an agent exchanges a program. */
  readonly witnessProgram?: string
  /** Keys of `[timings]`. Several sites have those of a new cluster otherwise. */
  readonly timings?: Readonly<Record<string, number>>
  /** More keys of `[[service]]`, for example `{ other_sites: "in-sync" }`. */
  readonly serviceKeys?: Readonly<Record<string, string | number>>
  /** Size of a file of the journal. Each promotion begins another one. */
  readonly segmentMegabytes?: number
}

/** As the file of a new cluster has them. */
export const siteTimings = (profile: ProfileName): Readonly<Record<string, number>> =>
  profile === "relaxed" ? { ...timingsOfNewClusters, mandate_ttl_ms: 6_000 } : timingsOfNewClusters

export type Shown = StatusAnswer["status"]["services"][number]

export class QuorumbeatDatabase {
  /** Goes with the primary, if all machines are at one switch. */
  static readonly address = "10.98.0.100"
  readonly cluster: Cluster
  readonly #machines: Machines
  /** The way of the machines to the witness, if all are at one switch. */
  readonly #relay: LoopbackRelay
  #way: WitnessWay | undefined

  private constructor(cluster: Cluster, machines: Machines) {
    this.cluster = cluster
    this.#machines = machines
    this.#relay = new LoopbackRelay(machines.network)
  }

  /** The machines have to be on. No agent runs yet. */
  static async prepare(plan: DatabasePlan): Promise<QuorumbeatDatabase> {
    const { machines, directory, program, profile, hasWitness = false } = plan
    const { timings = machines.hasWan ? siteTimings(profile) : {} } = plan
    const cluster = await Cluster.prepare({
      ...{ name: "postgresql", sites: machines.sites, hasWitness, hasLedger: false },
      ...{ profile, timings, trace: false, directory, program },
      wrapper: ({ name }) => machines.of(name).inside,
    })
    const { configFile, nodes: laidOut } = cluster.layout
    const [before = ""] = readFileSync(configFile, "utf8").split("[[service]]")
    const text = laidOut.reduce(
      (changed, { name, link, wan, wanBind }) =>
        changed
          .replace(`"${link}"`, `"${machines.of(name).address}:5405"`)
          .replace(`"${wan}"`, `"${machines.of(name).address}:5407"`)
          .replace(`wan_bind = "${wanBind}"\n`, ""),
      before,
    )
    writeFileSync(configFile, text + serviceToml(plan))
    installServers(machines.nodes, plan.segmentMegabytes ?? 16)
    const database = new QuorumbeatDatabase(cluster, machines)
    cluster.witness.install(plan.witnessProgram ?? program)
    if (hasWitness) await database.#startWitness()
    return database
  }

  async #startWitness(): Promise<void> {
    await this.cluster.startWitness()
    const { sites, directory } = this.cluster.layout
    if (this.#machines.hasWan) this.#way = new WitnessWay(this.#machines, this.cluster.layout)
    else
      for (const { nodes, forwarderPort } of sites)
        for (const { name } of nodes) this.#relay.open(name, forwarderPort, directory)
  }

  /** Where an application connects. Sites have different subnets, so there it has a list of hosts, as with libpq. */
  get addresses(): readonly string[] {
    const { hasWan, nodes } = this.#machines
    return hasWan ? nodes.map(({ address }) => address) : [QuorumbeatDatabase.address]
  }

  async end(): Promise<void> {
    this.#relay.close()
    await this.#way?.close()
    await this.cluster.end()
  }

  agent(machine: string): Agent {
    return this.cluster.agent(machine)
  }

  async turnOff(machine: string): Promise<void> {
    await this.#machines.of(machine).turnOff()
  }

  async turnOn(machine: string): Promise<void> {
    await this.#machines.of(machine).turnOn()
    this.boot(machine)
  }

  /** The power fails on all machines of the site. */
  async loseSite(site: string): Promise<void> {
    await Promise.all(this.#machines.at(site).map(({ name }) => this.turnOff(name)))
  }

  async returnSite(site: string): Promise<void> {
    await Promise.all(this.#machines.at(site).map(({ name }) => this.turnOn(name)))
  }

  /** The machine reaches neither the others nor the witness. */
  cutOff(machine: string): void {
    this.#machines.network.unplug(machine)
    this.#relay.cut(machine)
  }

  connect(machine: string): void {
    this.#machines.network.plug(machine)
    if (!this.#machines.hasWan) this.#relay.connect(machine)
  }

  /** What a machine does when the power has returned. What was in its memory is gone. */
  boot(machine: string): void {
    const agent = this.agent(machine)
    rmSync(agent.node.runtimeDirectory, { recursive: true, force: true })
    this.#way?.openFrom(machine)
    agent.start()
  }

  /** As an agent shows the service now or, if `since` is given, after that time. */
  async shown(since = 0): Promise<Shown | undefined> {
    for (const agent of this.cluster.agents) {
      const asked = now()
      const answer = await agent.status()
      const shown = answer?.status.services.find(({ name }) => name === service)
      if (answer === undefined || asked - answer.age_ms <= since || shown?.owner === undefined) continue
      // A site without the ticket still names its last owner.
      if (shown.replicas?.some(({ node, role }) => role === "primary" && node !== shown.owner)) continue
      // Another site knows only what it was told.
      if (this.#machines.of(shown.owner).location === agent.node.site) return shown
    }
    return undefined
  }

  /** Resolves with the primary when all machines receive from it, and those that writes wait for have all writes. */
  async inSync(limit: number): Promise<string> {
    const from = now()
    let last: Shown | undefined
    const instead = (): string => JSON.stringify([last?.state, last?.reason, last?.replicas])
    return await waitFor({ what: "all machines are in sync", limit, interval: 100, instead }, async () => {
      last = await this.shown(from)
      const { state, owner, replicas = [] } = last ?? {}
      const site = owner === undefined ? undefined : this.agent(owner).node.site
      const isFollowing =
        /^other_sites = "in-sync"/m.exec(readFileSync(this.cluster.layout.configFile, "utf8")) === null
      const areAll = this.cluster.agents.every(({ node }) => {
        const { role, in_sync = false } = replicas.find((each) => each.node === node.name) ?? {}
        return (
          (in_sync || (isFollowing && node.site !== site)) && (role === "primary" || role === "following")
        )
      })
      return state === "running" && areAll ? owner : undefined
    })
  }

  async move(to: string): Promise<void> {
    const agent = this.agent(to)
    const result = await agent.command({ kind: "service-move", service, to: nodeId(agent.node.id) })
    if (result.kind === "refused") throw new Error(`no move to ${to}: ${result.message}`)
  }

  /** As `quorumbeat ticket move` on the primary. Resolves when the order is taken. */
  async moveTicket(primary: string, site: string): Promise<void> {
    const result = await this.agent(primary).command({ kind: "ticket-move", ticket, to: siteId(site) })
    if (result.kind === "refused") throw new Error(`no move to ${site}: ${result.message}`)
  }
}

function serviceToml({ machines, settings, serviceKeys = {} }: DatabasePlan): string {
  const keys = Object.entries(serviceKeys).map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`)
  const lines = Object.entries(settings)
  return `
[[service]]
name = "db"
replicas = true
${keys.join("")}[[service.resource]]
kind = "postgresql"
name = "data"
data = "${data}"
port = ${port}
settings = { ${lines.map(([name, value]) => `${name} = "${value}"`).join(", ")} }
${machines.hasWan ? "" : addressToml}`
}

const addressToml = `[[service.resource]]
kind = "ip"
name = "address"
address = "${QuorumbeatDatabase.address}/24"
`

/** The first machine gets a database as Debian's package creates it, and the others only its configuration. */
function installServers([first, ...others]: readonly Machine[], segmentMegabytes: number): void {
  if (first === undefined) return
  const options = ["--port", String(port), "--start-conf", "manual"]
  first.run("pg_createcluster", ...options, "15", "main", "--", `--wal-segsize=${segmentMegabytes}`)
  const access = join(first.folder("configuration"), "15/main/pg_hba.conf")
  appendFileSync(access, "host all all 10.98.0.0/16 trust\n")
  for (const machine of others) {
    execFileSync("cp", ["--archive", `${first.folder("configuration")}/.`, machine.folder("configuration")])
    const empty = ["/var/lib/postgresql/15", data]
    machine.run("install", "--directory", "--owner=postgres", "--group=postgres", "--mode=700", ...empty)
  }
}
