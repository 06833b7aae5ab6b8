/**
 * A whole cluster of real processes on this machine, set up as an operator would: keys, `cluster.toml`, `init`,
 * witness, registration and agents. The functions behind `quorumbeat keygen` and `quorumbeat init` are called directly,
 * because a process for each would take longer. The agents run beside the test, or each on a `Machine`.
 */
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs"
import { dirname, join } from "node:path"
import { createCredential, createNodeKey, createRingKey } from "../../../node-agent/host/files/key.ts"
import { restTtl } from "../../../protocol/witness/lease.ts"
import type { DiskPlan } from "../machines/disk.ts"
import type { Machines } from "../machines/machines.ts"
import { WebhookReceiver } from "../receivers/webhook-receiver.ts"
import { memory, removeOrphans } from "../runner/orphans.ts"
import { Agent, type AgentSettings } from "./agent.ts"
import { run } from "./child.ts"
import { type ClusterSettings, clusterToml } from "./cluster-toml.ts"
import { made, writeFirstRecords } from "./first-records.ts"
import { type ClusterLayout, type LayoutPlan, layOut, reservePorts } from "./layout.ts"
import { Ledger, type Write } from "./ledger.ts"
import { LedgerDaemons } from "./ledger-daemons.ts"
import { Network } from "./network.ts"
import { pace, waitFor } from "./waiting.ts"
import { Witness } from "./witness.ts"
import { WitnessWay } from "./witness-way.ts"

export interface ClusterPlan extends ClusterSettings, LayoutPlan {
  /** `quorumbeat.js` with `witness.js` beside it. */
  readonly program: string
  readonly basePort?: number
  readonly trace: boolean
  readonly scheduling?: "auto" | "none"
  readonly wrapper?: AgentSettings["wrapper"]
  readonly agentOptions?: AgentSettings["options"]
  readonly hasOwnConfigFiles?: boolean
  /** For the agent of a node and for the daemon of its service. */
  readonly environment?: AgentSettings["environment"]
  /** One for each node, of the same name. The caller removes them after the cluster has stopped. */
  readonly machines?: Machines | undefined
  /** A machine whose cable is pulled loses the witness too. With a WAN, that is always so. */
  readonly isWitnessBehindCable?: boolean
  /** How many interfaces of a machine carry a link of the ring (1). */
  readonly links?: number
  /** The size of the disks `runtime` and `state` of each machine, so that they can be filled. The machines must be off. */
  readonly agentDisks?: Pick<DiskPlan, "bytes" | "files">
  /** More tables for the witness's `alerts.toml`. */
  readonly alertRules?: string
}

export class Cluster {
  readonly layout: ClusterLayout
  readonly agents: readonly Agent[]
  readonly ledger: Ledger
  readonly receiver = new WebhookReceiver()
  readonly witness: Witness
  readonly #plan: ClusterPlan
  readonly #daemons: readonly LedgerDaemons[]
  readonly #release: () => void
  #network: Network | undefined
  #way: WitnessWay | undefined

  private constructor(plan: ClusterPlan, layout: ClusterLayout, release: () => void) {
    this.#plan = plan
    this.#release = release
    this.layout = layout
    this.witness = new Witness(layout, plan.program)
    this.ledger = new Ledger(layout.ledgerFile)
    const settings = {
      program: plan.program,
      trace: plan.trace,
      scheduling: plan.scheduling ?? "auto",
      wrapper: plan.wrapper,
      options: plan.agentOptions,
      environment: plan.environment,
      hasOwnConfigFile: plan.hasOwnConfigFiles,
    }
    const daemons = plan.hasLedger === false ? [] : daemonsOf(layout, plan.environment)
    this.#daemons = [...new Set(daemons)]
    this.agents = layout.nodes.map((node, index) => {
      return new Agent(node, layout, {
        ...settings,
        machine: plan.machines?.of(node.name),
        ledger: daemons[index],
      })
    })
  }

  /** Keys, configuration and durable state. The machines are turned on, but no agent runs yet. */
  static async prepare(plan: ClusterPlan): Promise<Cluster> {
    const { basePort, release } = await reservePorts(plan.basePort)
    const runtimeRoot = createRuntimeRoot(plan.directory)
    const { machines, links = 1 } = plan
    const addressesOf = machines && ((node: string) => machines.of(node).addresses.slice(0, links))
    const layout = layOut({ addressesOf, ...plan }, runtimeRoot, basePort)
    const cluster = new Cluster(plan, layout, () => {
      release()
      for (const { name } of layout.nodes) machines?.of(name).removeDisk("runtime")
      rmSync(runtimeRoot, { recursive: true, force: true })
    })
    try {
      cluster.#makeKeys()
      await writeFirstRecords(layout.configFile, layout.nodes)
      if (machines !== undefined) cluster.#addDisks()
      await machines?.turnOn()
    } catch (cause) {
      cluster.#release()
      throw cause
    }
    return cluster
  }

  get network(): Network {
    if (this.#network === undefined) throw new Error("the network is not started")
    return this.#network
  }

  get machines(): Machines {
    if (this.#plan.machines === undefined) throw new Error("the nodes have no machines of their own")
    return this.#plan.machines
  }

  agent(name: string): Agent {
    const agent = this.agents.find((each) => each.name === name)
    if (agent === undefined) throw new Error(`no node ${name}`)
    return agent
  }

  agentsOf(site: string): readonly Agent[] {
    return this.agents.filter((agent) => agent.node.site === site)
  }

  /** Witness, network and registration; does nothing for a cluster without a witness. */
  async startWitness(): Promise<void> {
    if (!this.#plan.hasWitness) return
    this.#network = new Network(this.layout)
    await Promise.all([
      this.#network.ready(),
      this.receiver.listen(this.layout.receiverPort),
      this.witness.start(),
    ])
    const { configFile, credentialFile, alertsFile } = this.layout
    const files = ["--config", configFile, "--credential-file", credentialFile, "--alerts", alertsFile]
    await this.quorumbeat("witness", "register", ...files)
    const { machines, isWitnessBehindCable = false } = this.#plan
    if (machines === undefined) return
    const host = machines.hasWan || isWitnessBehindCable ? machines.addGuest("witness") : undefined
    this.#way = new WitnessWay(machines, this.layout, host)
  }

  get program(): string {
    return this.#plan.program
  }

  startAgents(): void {
    for (const agent of this.agents) agent.start()
  }

  /** The power of these machines fails. */
  async turnOff(...nodes: readonly string[]): Promise<void> {
    const agents = nodes.map((node) => this.agent(node))
    // Pulling the cables takes time, in which a node that still runs could report the loss of another.
    for (const { machine } of agents) machine.signal("SIGSTOP")
    await Promise.all(agents.flatMap(({ machine, child }) => [machine.turnOff(), child?.ended]))
  }

  /** The power returns, and the agents start. */
  async turnOn(...nodes: readonly string[]): Promise<void> {
    const agents = nodes.map((node) => this.agent(node))
    await Promise.all(agents.map(({ machine }) => machine.turnOn()))
    for (const agent of agents) if (!agent.isRunning) agent.start()
  }

  /** The power fails on all machines of the site. */
  loseSite(site: string): Promise<void> {
    return this.turnOff(...this.agentsOf(site).map(({ name }) => name))
  }

  returnSite(site: string): Promise<void> {
    return this.turnOn(...this.agentsOf(site).map(({ name }) => name))
  }

  /** The machine reaches neither the others nor the witness. */
  async cutOff(node: string): Promise<void> {
    this.machines.of(node).unplug()
    await this.#way?.cut(node)
  }

  /** Undoes `cutOff`. */
  connect(node: string): void {
    this.machines.of(node).plug()
    this.#way?.open()
  }

  /** Undoes every fault: of machines, networks, witness and agents. It does not wait for the cluster to recover. */
  async heal(): Promise<void> {
    await this.#plan.machines?.repair()
    this.#way?.open()
    await this.#network?.heal()
    if (this.#plan.hasWitness && !this.witness.isRunning) await this.witness.start()
    for (const agent of this.agents) {
      if (agent.isRunning) agent.wake()
      else agent.start()
    }
  }

  /** The nodes that are not in one ring with all nodes of their site, according to a recent status, each with its report. */
  async strays(): Promise<readonly string[]> {
    const answers = await Promise.all(this.agents.map((agent) => agent.status()))
    return this.agents.flatMap(({ name, node, child }, index) => {
      const answer = answers[index]
      if (answer === undefined)
        return `${name} ${child?.isRunning === false ? child.fate : "does not answer"}`
      const { membership, ring } = answer.status
      const isWhole =
        membership === "operational" &&
        this.agentsOf(node.site).every((each) => ring?.members.some((member) => member === each.name))
      return isWhole && answer.age_ms < 2_000 ? [] : `${name} ${membership} ${ring?.members.join()}`
    })
  }

  /** Waits until there are no `strays`. */
  async whole(limit: number): Promise<void> {
    let strays: readonly string[] = []
    const instead = (): string => strays.join("; ")
    await waitFor({ what: "one ring at each site", limit, interval: pace, instead }, async () => {
      strays = await this.strays()
      return strays.length === 0 || undefined
    })
  }

  /** Waits until `quorumbeat status` reports no problem on any of `agents`. */
  async healthy(limit: number, agents: readonly Agent[] = this.agents): Promise<void> {
    let complaints: readonly string[] = []
    const instead = (): string => complaints.join("; ")
    await waitFor({ what: "all nodes healthy", limit, interval: pace, instead }, async () => {
      complaints = (await Promise.all(agents.map((agent) => agent.complaints()))).flat()
      return complaints.length === 0 || undefined
    })
  }

  /** Waits until some node has written. */
  active(limit: number): Promise<Write> {
    return waitFor({ what: "the service active", limit }, () => this.ledger.last())
  }

  /** The first write at or after `from` by a node that is not one of the previous owners. */
  succession(previous: readonly string[], from: number, limit: number): Promise<Write> {
    return waitFor(
      { what: `the service active elsewhere than on ${previous.join(", ")}`, limit, interval: 10 },
      () => this.ledger.first(from, ({ node }) => !previous.includes(node)),
    )
  }

  /** Kills everything immediately. */
  async end(): Promise<void> {
    await Promise.all(this.agents.map((agent) => agent.kill()))
    await Promise.all(this.#daemons.map((each) => each.kill()))
    await this.witness.kill()
    await this.#network?.child.kill()
    await this.#way?.close()
    this.receiver.close()
    this.#release()
  }

  /** True while no site needs the witness's vote for `ticket`, so that any site could get it immediately. */
  async voteRests(ticket = "main"): Promise<boolean> {
    const { leases } = await this.atWitness()
    return leases.some((lease) => lease.name === `mandate:${ticket}` && lease.ttl_ms === restTtl)
  }

  /** The cluster as the witness's API describes it. */
  async atWitness() {
    const { witnessUrl, name, credentialFile } = this.layout
    const authorization = `Bearer ${readFileSync(credentialFile, "utf8").trim()}`
    const answer = await fetch(`${witnessUrl}/v1/clusters/${name}`, { headers: { authorization } })
    if (!answer.ok) throw new Error(`the witness answers ${answer.status}: ${await answer.text()}`)
    return (await answer.json()) as {
      leases: readonly { name: string; ttl_ms: number }[]
      sites: readonly { state: string }[]
    }
  }

  quorumbeat(...parameters: readonly string[]): Promise<string> {
    return run([process.execPath, this.#plan.program, ...parameters])
  }

  #addDisks(): void {
    const { agentDisks } = this.#plan
    for (const { machine, node } of this.agents) {
      mkdirSync(node.runtimeDirectory, { mode: 0o711 })
      machine.addDisk("runtime", node.runtimeDirectory, { ...agentDisks, isVolatile: true })
      machine.addDisk("state", node.stateDirectory, { ...agentDisks })
    }
  }

  /** As `quorumbeat keygen` does. */
  #makeKeys(): void {
    const { layout } = this
    const { witnessKeyFile, credentialFile, alertsFile, configFile, receiverPort } = layout
    mkdirSync(dirname(witnessKeyFile), { recursive: true, mode: 0o700 })
    for (const node of layout.nodes) mkdirSync(node.directory, { recursive: true })
    this.#makeRingKey()
    made(createCredential(credentialFile))
    const keys = {
      witness: made(createNodeKey(witnessKeyFile)),
      nodes: new Map(layout.nodes.map(({ name, keyFile }) => [name, made(createNodeKey(keyFile))])),
    }
    writeFileSync(configFile, clusterToml(layout, this.#plan, keys))
    const url = `http://127.0.0.1:${receiverPort}/alerts`
    const receiver = `[[receiver]]\nname = "demo"\nkind = "webhook"\nurl = "${url}"\nsecret = "${this.receiver.secret}"\n`
    writeFileSync(alertsFile, `group_wait = "0s"\n${receiver}${this.#plan.alertRules ?? ""}`)
    chmodSync(alertsFile, 0o600)
  }

  #makeRingKey(): void {
    const [first = "", ...others] = this.layout.nodes.map(({ ringKeyFile }) => ringKeyFile)
    made(createRingKey(first, 1))
    for (const file of others) copyFileSync(first, file)
  }
}

/** For each node the process of its daemon: one for all of them, unless their environments differ. */
function daemonsOf(layout: ClusterLayout, environment: ClusterPlan["environment"]): readonly LedgerDaemons[] {
  if (environment !== undefined)
    return layout.nodes.map((node) => new LedgerDaemons(layout, [node], () => environment(node)))
  const shared = new LedgerDaemons(layout, layout.nodes)
  return layout.nodes.map(() => shared)
}

export const runtimeRootPrefix = "quorumbeat-run-"

/** In memory, as /run is on a node. */
function createRuntimeRoot(directory: string): string {
  removeOrphans(memory, runtimeRootPrefix)
  return mkdtempSync(join(existsSync(memory) ? memory : directory, `${runtimeRootPrefix}${process.pid}-`))
}
