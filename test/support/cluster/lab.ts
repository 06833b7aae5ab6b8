/**
 * A cluster of real processes with the checks that every test needs: `open`, then `restore` before each case and `examine`
 * after it, then `close`. It needs no test runner, so a plain program can use it. `useLab` registers it with vitest.
 */
import assert from "node:assert/strict"
import { type ChildProcess, type ChildProcessByStdio, spawn } from "node:child_process"
import { subscribe } from "node:diagnostics_channel"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import type { Writable } from "node:stream"
import { setTimeout as sleep } from "node:timers/promises"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import type { ProfileName } from "../../../protocol/configuration/cluster.ts"
import { serviceName as brandServiceName } from "../../../protocol/units.ts"
import { checkTraces } from "../../check-trace/checks.ts"
import { GrowingTraces } from "../../check-trace/growing-traces.ts"
import { Machines, type MachinesPlan } from "../machines/machines.ts"
import type { Agent, AgentSettings } from "./agent.ts"
import { endAll } from "./child.ts"
import { Cluster, type ClusterPlan } from "./cluster.ts"
import { type ClusterSettings, serviceName } from "./cluster-toml.ts"
import { lastWords } from "./last-words.ts"
import type { ClusterLayout } from "./layout.ts"
import { compareEpochs, type Ledger, type Write } from "./ledger.ts"
import { now, pace, waitFor } from "./waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "./workplace.ts"

export interface LabPlan
  extends Omit<ClusterSettings, "profile" | "timings">,
    Pick<ClusterPlan, "links" | "agentDisks" | "alertRules" | "hasOwnConfigFiles"> {
  readonly name: string
  /** Gives each node a machine. With `sites` in here, there is a WAN between the sites. */
  readonly machines?: Omit<MachinesPlan, "names" | "folder">
  readonly profile?: ProfileName
  readonly timings?: Readonly<Record<string, number>>
  /** Changes the generated configuration before anything runs. */
  readonly configure?: (toml: string, layout: ClusterLayout) => string
  /** Auxiliary processes: started after the configuration is written and before the agents. */
  readonly companions?: (lab: Lab) => Promise<void> | void
  /** More options for the agents. The directory is that of the cluster. */
  readonly agentOptions?: (directory: string) => readonly string[]
  /** Environment variables for a node's agent and service, in addition to those of this process. */
  readonly environment?: AgentSettings["environment"]
  /** Another build, which runs the cluster until the test installs something else. */
  readonly program?: string
  /** `false`: the test starts the agents it needs itself. */
  readonly starts?: boolean
}

/** The tests' timeout in milliseconds. Nothing is asserted to be fast. */
export const timeout = 20_000
/**
 * The ring lease in milliseconds, 1.5 times the profile's: several clusters share the CPUs here, and a
 * lease that expires while a dead neighbour is replaced would restart the service.
 */
export const lease = 600

/** How long trace lines may be delayed. */
const traceTimeout = 5_000

/**
 * Kills what a test file has started if the file's own process cannot: interrupted, or killed by the test runner. Its standard
 * input names each process that leads a group, and closes with that process.
 */
const endGroups = 'while read -r group; do groups="$groups -$group"; done; kill -s KILL -- $groups'

const statusesOf = (agents: readonly Agent[]) => Promise.all(agents.map((agent) => agent.status()))

export class Lab {
  readonly plan: LabPlan
  readonly #exitStatuses = new Map<number, number | null>()
  #workplace: Workplace | undefined
  #cluster: Cluster | undefined
  #machines: Machines | undefined
  #guardian: ChildProcessByStdio<Writable, null, null> | undefined
  #failed = false
  #traces = new GrowingTraces([])
  /** Violations already reported to an earlier test. */
  readonly #reported = new Set<string>()

  constructor(plan: LabPlan) {
    this.plan = plan
  }

  get cluster(): Cluster {
    if (this.#cluster === undefined) throw new Error("the cluster is not prepared")
    return this.#cluster
  }

  get machines(): Machines {
    return this.cluster.machines
  }

  get ledger(): Ledger {
    return this.cluster.ledger
  }

  get program(): string {
    return this.#workplace?.program ?? ""
  }

  agent(name: string): Agent {
    return this.cluster.agent(name)
  }

  async open(): Promise<void> {
    this.#watchProcesses()
    this.#workplace = await createWorkplace(`e2e-${this.plan.name}`)
    const { directory, program } = this.#workplace
    const { machines, sites, profile = "industrial", timings = {} } = this.plan
    const names = sites.flatMap(({ nodes }) => nodes)
    this.#machines = machines && new Machines({ ...machines, names, folder: join(directory, "machines") })
    this.#cluster = await Cluster.prepare({
      ...{ program, ...this.plan, directory, profile, trace: true },
      timings: profile === "industrial" ? { lease_ms: lease, ...timings } : timings,
      machines: this.#machines,
      agentOptions: this.plan.agentOptions?.(directory),
    })
    const { configFile, nodes } = this.cluster.layout
    this.#traces = new GrowingTraces(nodes.map(({ traceFile }) => traceFile))
    const toml = readFileSync(configFile, "utf8")
    writeFileSync(configFile, this.plan.configure?.(toml, this.cluster.layout) ?? toml)
    await this.cluster.startWitness()
    await this.plan.companions?.(this)
  }

  /** All nodes up, all paths open, the service active: the initial state of every test. */
  async restore(): Promise<void> {
    if (this.plan.starts === false) return
    await this.cluster.heal()
    await this.settled()
  }

  /** Waits until `agents` form one ring per site, reach each other, and one of them writes. */
  async settled(agents: readonly Agent[] = this.cluster.agents, limit = timeout): Promise<void> {
    const from = now()
    let missing: readonly string[] = []
    const instead = (): string => missing.join("; ")
    await waitFor({ what: "the cluster settled", limit, interval: pace, instead }, async () => {
      missing = await this.#missing(agents, from)
      return missing.length === 0 || undefined
    })
  }

  /** What keeps the cluster from being settled. Status snapshots from before `from` are ignored. */
  async #missing(agents: readonly Agent[], from: number): Promise<readonly string[]> {
    const answers = await statusesOf(agents)
    const old = agents.flatMap(({ name, child }, index) => {
      const age = answers[index]?.age_ms
      if (age !== undefined) return now() - age < from ? [`${name}: no news`] : []
      return [`${name} ${child?.isRunning === false ? child.fate : "does not answer"}`]
    })
    if (old.length > 0) return old
    const statuses = answers.flatMap((answer) => (answer === undefined ? [] : [answer.status]))
    const sites = new Set(agents.map(({ node }) => node.site))
    const lacks = statuses.flatMap((status) => {
      const { name, site } = status.node
      const expected = agents.filter((agent) => agent.node.site === site).map((agent) => agent.name)
      const members = [...(status.ring?.members ?? [])].sort().join()
      return [
        status.membership === "operational" ? [] : [`${name} is ${status.membership}`],
        members === expected.sort().join() ? [] : [`${name} is in a ring of ${members}`],
        status.rights.voice.held ? [] : [`${name} has no voice`],
        // The ledger writes before its start has passed the first check.
        status.services
          .filter((each) => each.name === "ledger" && each.state === "starting")
          .map(() => `${name} sees the ledger starting`),
        status.sites
          .filter((each) => each.state === "silent" && sites.has(each.name))
          .map((each) => `${name} does not hear ${each.name}`),
        status.witness.state === "unreachable" ? [`${name} does not reach the witness`] : [],
        status.witness.state === "unknown" ? [`${name} has not met the witness`] : [],
        status.witness.state === "quarantined" ? [`${name} does not believe the witness`] : [],
      ].flat()
    })
    if (this.plan.hasLedger === false) return lacks
    const last = this.ledger.last()
    const writes = last !== undefined && last.at > from && now() - last.at < 1_000
    return writes ? lacks : [...lacks, "nobody writes"]
  }

  /** After each test: never two owners, according to the service's own log, and I1 to I4 hold in the agents' traces. */
  async examine(failed: boolean): Promise<void> {
    if (failed) {
      this.#failed = true
      process.stderr.write(`${await lastWords(this.#cluster?.agents ?? [])}\n`)
    }
    // Trace lines are written in batches by another process of each node: until all have arrived, one node seems to continue with
    // a right that it gave up. A violation in complete traces does not go away.
    await sleep(200)
    let violations = this.#violations()
    for (let waited = 0; violations.length > 0 && waited < traceTimeout; waited += 200) {
      await sleep(200)
      violations = this.#violations()
    }
    if (violations.length > 0) this.#failed = true
    for (const violation of violations) this.#reported.add(violation)
    assert.deepEqual(violations, [], `exclusivity and agreement:\n${violations.join("\n")}`)
  }

  /** The violations so far, for a test that causes them on purpose. */
  takeViolations(): readonly string[] {
    const violations = this.#violations()
    for (const each of violations) this.#reported.add(each)
    return violations
  }

  #violations(): readonly string[] {
    const all = [...this.ledger.violations(), ...checkTraces(this.#traces.read()).violations]
    return all.filter((each) => !this.#reported.has(each))
  }

  async close(): Promise<void> {
    await this.#cluster?.end()
    await this.#machines?.remove()
    endAll()
    this.#guardian?.stdin.end()
    if (this.#workplace === undefined) return
    if (this.#failed) process.stderr.write(`logs and traces: ${this.#workplace.directory}\n`)
    else removeWorkplace(this.#workplace)
  }

  /** The kit does not report how a process exited, nor does it kill anything once this process is killed. */
  #watchProcesses(): void {
    const guardian = spawn("sh", ["-c", endGroups], { detached: true, stdio: ["pipe", "ignore", "ignore"] })
    guardian.unref()
    this.#guardian = guardian
    subscribe("child_process", (message) => {
      const { process: child } = message as { readonly process: ChildProcess }
      child.once("spawn", () => guardian.stdin.writable && guardian.stdin.write(`${child.pid}\n`))
      child.once("exit", (status) => this.#exitStatuses.set(child.pid ?? 0, status))
    })
  }

  /** `undefined`: still running. `null`: killed by a signal. */
  exitStatus(pid: number): number | null | undefined {
    return this.#exitStatuses.get(pid)
  }

  /** The current writer. */
  owner(): Write {
    const last = this.ledger.last()
    if (last === undefined || now() - last.at > 1_000) throw new Error("nobody writes")
    return last
  }

  ownerAgent(): Agent {
    return this.agent(this.owner().node)
  }

  /** Nodes other than `agent`, of its site or of all. */
  others(agent: Agent, where: "site" | "cluster" = "cluster"): readonly Agent[] {
    const among = where === "site" ? this.cluster.agentsOf(agent.node.site) : this.cluster.agents
    return among.filter((each) => each !== agent)
  }

  /** Any other node of the same site, for sites of two. */
  neighbour(agent: Agent): Agent {
    const [other] = this.others(agent, "site")
    if (other === undefined) throw new Error(`${agent.name} is alone`)
    return other
  }

  otherSite(site: string): string {
    const other = this.cluster.layout.sites.find(({ name }) => name !== site)
    if (other === undefined) throw new Error("there is one site only")
    return other.name
  }

  async statusOf(agent: Agent): Promise<StatusAnswer["status"]> {
    const answer = await agent.status()
    if (answer === undefined) throw new Error(`${agent.name} does not answer`)
    return answer.status
  }

  /** The up-to-date status: a snapshot is up to a second old, and more on a busy machine. */
  presentStatusOf(agent: Agent): Promise<StatusAnswer["status"]> {
    const from = now()
    return waitFor(
      { what: `a new picture of ${agent.name}`, limit: timeout, interval: pace / 2 },
      async () => {
        const asked = now()
        const answer = await agent.status()
        return answer !== undefined && asked - answer.age_ms > from ? answer.status : undefined
      },
    )
  }

  /**
   * Makes `agent`'s site ask the witness now, because a site that needs nothing asks twice a minute at most (SPEC W16). The
   * command changes nothing.
   */
  async askWitness(agent: Agent): Promise<void> {
    await agent.command({ kind: "service-automatic", service: brandServiceName(serviceName) })
  }

  /** The status of `agent` once `holds` is true of it. */
  statusWhen(
    agent: Agent,
    what: string,
    holds: (status: StatusAnswer["status"], answer: StatusAnswer) => boolean,
    limit = timeout,
  ): Promise<StatusAnswer["status"]> {
    return waitFor({ what: `${agent.name}: ${what}`, limit, interval: pace }, async () => {
      const answer = await agent.status()
      return answer !== undefined && holds(answer.status, answer) ? answer.status : undefined
    })
  }

  /** Waits until another of `among` writes, after the last write of `before` and at a higher epoch; returns the first such write. */
  async succession(before: Write, from: number, among?: readonly string[]): Promise<Write> {
    const isSuccessor = ({ node }: Write) => among?.includes(node) ?? node !== before.node
    const what = `the service active on ${among?.join(" or ") ?? `another node than ${before.node}`}`
    const first = await waitFor({ what, limit: timeout }, () => this.ledger.first(from, isSuccessor))
    // Long enough for a late write of the old owner to show.
    await sleep(1_000)
    const last = this.ledger.read().findLast(({ epoch }) => epoch === before.epoch)
    assert(
      compareEpochs(first.epoch, before.epoch) > 0,
      `the epoch ${first.epoch} is not after ${before.epoch}`,
    )
    assert(
      first.at > (last?.at ?? 0),
      `the new owner wrote at ${first.at}, and the old one still at ${last?.at}`,
    )
    return first
  }

  /** For `duration` milliseconds no other node acts and no new activation starts; the owner then continues. */
  async undisturbed(before: Write, duration: number): Promise<void> {
    await sleep(duration)
    const from = now()
    await waitFor({ what: "another write", limit: timeout }, () => this.ledger.first(from, () => true))
    const since = this.ledger.tenures().filter(({ last }) => last >= before.at)
    const tenures = since.map(({ node, epoch }) => `${node} at ${epoch}`)
    assert.deepEqual(tenures, [`${before.node} at ${before.epoch}`])
    const silence = now() - (this.ledger.last()?.at ?? 0)
    assert(silence < 1_000, `the last write was ${silence} ms ago`)
  }
}
