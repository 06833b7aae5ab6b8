/**
 * The cluster of the live demo: two sites of two nodes, a witness, two services and a client. Each node, the
 * WAN and the witness can be broken and repaired, in any order and at any rate.
 *
 * With machines, each node has its own network and processes, and each service has a virtual IP. That needs
 * root. Without them the nodes are plain processes on loopback addresses.
 */
import { globSync, rmSync } from "node:fs"
import { join } from "node:path"
import { reasonOf } from "../../../protocol/result.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { Child } from "../../support/cluster/child.ts"
import { Cluster } from "../../support/cluster/cluster.ts"
import type { Keys, ServicePlan } from "../../support/cluster/cluster-toml.ts"
import { lease } from "../../support/cluster/lab.ts"
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import type { Workplace } from "../../support/cluster/workplace.ts"
import { Machines } from "../../support/machines/machines.ts"
import { timings } from "../stage.ts"
import type { ClientPlan, ClientReport } from "./answers.ts"

export const clusterName = "shop"
export const sites = [
  { name: "north", nodes: ["n1", "n2"] },
  { name: "south", nodes: ["s1", "s2"] },
] as const
export const nodes = sites.flatMap((site) => site.nodes)
export const virtualIps = { web: "10.98.0.50", api: "10.98.0.60" } as const
export const services = ["web", "api"] as const
export const parts = [...nodes, "wan", "witness"] as const

export type NodeName = (typeof nodes)[number]
export type Part = (typeof parts)[number]

export interface LivePlan {
  readonly workplace: Workplace
  readonly hasMachines: boolean
  readonly basePort?: number | undefined
}

/** In ms. */
const startLimit = 60_000

export class LiveCluster {
  readonly cluster: Cluster
  readonly plan: LivePlan
  /** Why a part could not be broken or repaired. Empty if the last change succeeded. */
  failure = ""
  client: ClientReport = { at: 0, spans: {} }
  readonly #wantedBroken = new Set<Part>()
  readonly #broken = new Set<Part>(nodes)
  readonly #changes = new Map<Part, Promise<void>>()
  readonly #children = new Map<string, Child>()

  private constructor(cluster: Cluster, plan: LivePlan) {
    this.cluster = cluster
    this.plan = plan
  }

  /** Resolves when the agents answer. The services start a few seconds later. */
  static async start(plan: LivePlan): Promise<LiveCluster> {
    const { workplace, hasMachines, basePort } = plan
    const folder = join(workplace.directory, "machines")
    const cluster = await Cluster.prepare({
      ...{ ...workplace, name: clusterName, sites, hasWitness: true, hasLedger: false, trace: false },
      ...{ profile: "industrial", timings: { ...timings, lease_ms: lease } },
      services: services.map((name) => servicePlan(name, plan)),
      machines: hasMachines ? new Machines({ names: nodes, folder }) : undefined,
      ...(basePort === undefined ? {} : { basePort }),
    })
    const live = new LiveCluster(cluster, plan)
    await cluster.startWitness()
    live.#startClient()
    await live.repair(...nodes)
    return live
  }

  /** As last ordered, even if the change is still in progress. */
  isBroken(part: Part): boolean {
    return this.#wantedBroken.has(part)
  }

  /** A node or the witness is up once it answers. */
  isUp(part: Part): boolean {
    return !this.#wantedBroken.has(part) && !this.#broken.has(part)
  }

  break(...which: readonly Part[]): Promise<void> {
    for (const part of which) this.#wantedBroken.add(part)
    return this.#follow(which)
  }

  repair(...which: readonly Part[]): Promise<void> {
    for (const part of which) this.#wantedBroken.delete(part)
    return this.#follow(which)
  }

  /** Runs `quorumbeat` against the agent of a node. */
  command(node: NodeName, ...words: readonly string[]): Promise<string> {
    return this.cluster.quorumbeat(...words, "--runtime-dir", this.cluster.agent(node).node.runtimeDirectory)
  }

  async end(): Promise<void> {
    await Promise.all([...this.#children.values()].map((child) => child.kill()))
    await this.cluster.end()
    if (this.plan.hasMachines) await this.cluster.machines.remove()
  }

  /** A part has one change in progress at most. Orders that were withdrawn in the meantime are skipped. */
  async #follow(which: readonly Part[]): Promise<void> {
    const changes = which.map((part) => {
      const change = (this.#changes.get(part) ?? Promise.resolve()).then(() => this.#change(part))
      this.#changes.set(
        part,
        change.catch((cause: unknown) => {
          this.failure = `${part}: ${reasonOf(cause)}`
        }),
      )
      return change
    })
    await Promise.all(changes)
  }

  async #change(part: Part): Promise<void> {
    const breaks = this.#wantedBroken.has(part)
    if (breaks === this.#broken.has(part)) return
    if (breaks) this.#broken.add(part)
    const { witness } = this.cluster
    if (part === "wan") await this.#setWan(breaks ? "cut" : "open")
    else {
      const agent = part === "witness" ? undefined : this.cluster.agent(part)
      // Also before a start, because an earlier one may have failed halfway.
      await (agent === undefined ? witness.kill() : this.#turnOff(agent))
      if (!breaks) await (agent === undefined ? witness.start() : this.#turnOn(agent))
    }
    if (!breaks) this.#broken.delete(part)
    this.failure = ""
  }

  async #setWan(state: "open" | "cut"): Promise<void> {
    if (!this.plan.hasMachines) return this.cluster.network.setWan(state)
    const { network } = this.cluster.machines
    if (state === "open") return network.heal()
    const [north, south] = sites
    network.drop(
      north.nodes.flatMap((a) =>
        south.nodes.flatMap((b) => [
          { from: a, to: b },
          { from: b, to: a },
        ]),
      ),
    )
  }

  async #turnOff(agent: Agent): Promise<void> {
    if (agent.child === undefined) return
    if (this.plan.hasMachines) await this.cluster.turnOff(agent.name)
    await Promise.all([agent.kill(), this.#children.get(agent.name)?.kill()])
    for (const file of globSync(join(agent.node.directory, "*.started"))) rmSync(file, { force: true })
  }

  async #turnOn(agent: Agent): Promise<void> {
    const { name, directory, runtimeDirectory } = agent.node
    const machine = this.plan.hasMachines ? agent.machine : undefined
    await machine?.turnOn()
    agent.start()
    const program = [
      ...[process.execPath, join(import.meta.dirname, "server.ts")],
      ...[machine === undefined ? hostOf(agent) : "0.0.0.0", String(this.cluster.layout.sparePort)],
      ...[name, directory, runtimeDirectory],
    ]
    const logFile = join(directory, "server.log")
    this.#children.set(name, machine?.start("server", program) ?? new Child({ name, program, logFile }))
    await waitFor({ what: `${name} answers`, limit: startLimit, interval: pace }, () => {
      if (!agent.isRunning) throw new Error(`the agent ended: ${agent.lastWords()}`)
      return agent.status()
    })
  }

  #startClient(): void {
    const { hasMachines } = this.plan
    const { layout, agents } = this.cluster
    const hosts = services.map((name) => [name, hasMachines ? [virtualIps[name]] : agents.map(hostOf)])
    const plan: ClientPlan = { port: layout.sparePort, hosts: Object.fromEntries(hosts) }
    const client = new Child({
      name: "client",
      program: [
        ...(hasMachines ? this.cluster.machines.addGuest("client").onNetwork : []),
        ...[process.execPath, join(import.meta.dirname, "client.ts"), JSON.stringify(plan)],
      ],
      logFile: join(layout.directory, "client.log"),
      ipc: true,
    })
    client.process.on("message", (report: ClientReport) => {
      this.client = report
    })
    this.#children.set("client", client)
  }
}

const hostOf = ({ node }: Agent): string => node.link.replace(/:\d+$/, "")

function servicePlan(name: (typeof services)[number], plan: LivePlan): ServicePlan {
  const address = { kind: "ip", name: `${name}-address`, address: `${virtualIps[name]}/24` }
  return {
    name,
    keys: { nodes, proof: "self-lease", self_lease_margin_ms: 50 },
    resources: [serverResource(name, plan), ...(plan.hasMachines ? [address] : [])],
  }
}

export function serverResource(service: string, { workplace }: LivePlan): Keys {
  const script = join(import.meta.dirname, "service.sh")
  const run = (action: string) => ["/bin/sh", script, action, workplace.directory, service]
  return {
    kind: "command",
    name: `${service}-server`,
    start: run("start"),
    stop: run("stop"),
    monitor: run("monitor"),
  }
}
