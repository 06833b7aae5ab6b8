/** PostgreSQL on several machines, at one site or at several, with real agents, prepared as docs/tutorial/postgresql.md says. */
import { appendFileSync, readFileSync } from "node:fs"
import { join } from "node:path"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import type { ProfileName } from "../../../protocol/configuration/cluster.ts"
import { timingsOfNewClusters } from "../../../protocol/configuration/profiles.ts"
import { nodeId, serviceName, siteId, ticketName } from "../../../protocol/units.ts"
import type { Agent } from "../cluster/agent.ts"
import { Cluster } from "../cluster/cluster.ts"
import type { ServicePlan } from "../cluster/cluster-toml.ts"
import { now, waitFor } from "../cluster/waiting.ts"
import type { Machines } from "../machines/machines.ts"
import { dataDirectoryOf, installServers } from "./machines.ts"
import { versionOf } from "./version.ts"

export const port = 5432
const service = serviceName("db")
/** For a database at several sites. */
const ticket = ticketName("main")

export interface DatabasePlan {
  readonly machines: Machines
  readonly directory: string
  readonly program: string
  readonly profile: ProfileName
  /** For PostgreSQL. */
  readonly settings: Readonly<Record<string, string>>
  /** Two machines or two sites need it for a majority. */
  readonly hasWitness?: boolean
  /** If it differs from `program`. Later, `install` of the witness or of an agent replaces a program. */
  readonly witnessProgram?: string
  /** Keys of `[timings]`. With several sites, the default is that of a new cluster. */
  readonly timings?: Readonly<Record<string, number>>
  /** More keys of `[[service]]`, for example `{ other_sites: "in-sync" }`. */
  readonly serviceKeys?: ServicePlan["keys"]
  /** Resources that start after the server, and before its address. */
  readonly resources?: ServicePlan["resources"]
  /** Changes the cluster's files before the witness gets them. */
  readonly equip?: ((cluster: Cluster) => void) | undefined
  /** Size of a WAL segment. Each promotion starts a new one. */
  readonly segmentMegabytes?: number
  /** The programs of another version than Debian's. */
  readonly binDir?: string | undefined
}

/** As the file of a new cluster has them. */
export const siteTimings = (profile: ProfileName): Readonly<Record<string, number>> =>
  profile === "relaxed" ? { ...timingsOfNewClusters, mandate_ttl_ms: 6_000 } : timingsOfNewClusters

export type Shown = StatusAnswer["status"]["services"][number]

export class QuorumbeatDatabase {
  /** Follows the primary, if all machines are at one switch. */
  static readonly address = "10.98.0.100"
  readonly cluster: Cluster

  private constructor(cluster: Cluster) {
    this.cluster = cluster
  }

  /** No agent runs yet. */
  static async prepare(plan: DatabasePlan): Promise<QuorumbeatDatabase> {
    const { machines, directory, program, profile, hasWitness = false } = plan
    const { timings = machines.hasWan ? siteTimings(profile) : {} } = plan
    const cluster = await Cluster.prepare({
      ...{ name: "postgresql", sites: machines.sites, machines, hasWitness, hasLedger: false },
      ...{ profile, timings, trace: false, directory, program, services: [databaseService(plan)] },
    })
    installServers(machines.nodes, port, plan.segmentMegabytes, plan.binDir)
    for (const machine of machines.nodes)
      appendFileSync(
        join(machine.folder("configuration"), `${versionOf(plan.binDir)}/main/pg_hba.conf`),
        "host all all 10.98.0.0/16 trust\n",
      )
    plan.equip?.(cluster)
    cluster.witness.install(plan.witnessProgram ?? program)
    await cluster.startWitness()
    return new QuorumbeatDatabase(cluster)
  }

  /** Where an application connects. Sites have different subnets, so there it has a list of hosts, as with libpq. */
  get addresses(): readonly string[] {
    const { hasWan, nodes } = this.cluster.machines
    return hasWan ? nodes.map(({ address }) => address) : [QuorumbeatDatabase.address]
  }

  agent(machine: string): Agent {
    return this.cluster.agent(machine)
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
      // Another site knows only what was reported to it.
      if (this.agent(shown.owner).node.site === agent.node.site) return shown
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

  async move(to: string, how: { readonly once?: true } = {}): Promise<void> {
    const agent = this.agent(to)
    const result = await agent.command({ kind: "service-move", service, to: nodeId(agent.node.id), ...how })
    if (result.kind === "refused") throw new Error(`no move to ${to}: ${result.message}`)
  }

  /** Like `quorumbeat service cleanup` on that machine. */
  async cleanUp(machine: string): Promise<void> {
    await this.agent(machine).command({ kind: "service-cleanup", service })
  }

  /** Like `quorumbeat ticket move` on the primary. Resolves when the command is accepted. */
  async moveTicket(primary: string, site: string): Promise<void> {
    const result = await this.agent(primary).command({ kind: "ticket-move", ticket, to: siteId(site) })
    if (result.kind === "refused") throw new Error(`no move to ${site}: ${result.message}`)
  }
}

function databaseService({
  machines,
  settings,
  serviceKeys,
  binDir,
  resources: more = [],
}: DatabasePlan): ServicePlan {
  const data = dataDirectoryOf(versionOf(binDir))
  const server = {
    kind: "postgresql",
    name: "data",
    data,
    port,
    settings,
    ...(binDir && { bin_dir: binDir }),
  }
  const address = { kind: "ip", name: "address", address: `${QuorumbeatDatabase.address}/24` }
  const resources = machines.hasWan ? [server, ...more] : [server, ...more, address]
  return { name: service, keys: { replicas: true, ...serviceKeys }, resources }
}
