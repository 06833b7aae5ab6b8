/**
 * One of the clusters that a released version left behind, opened in a copy by the current program.
 *
 * Each copy has a network and a /srv of its own, because the samples name fixed addresses and the path of their
 * services' program. So several copies are open side by side.
 */
import { execFileSync } from "node:child_process"
import { chmodSync, copyFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect } from "vitest"
import type { DurableState } from "../../../node-agent/core/step/durable.ts"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { checkTraces } from "../../check-trace/checks.ts"
import { readTraces } from "../../check-trace/trace-file.ts"
import { Agent } from "../../support/cluster/agent.ts"
import { type Child, run } from "../../support/cluster/child.ts"
import { lastWords } from "../../support/cluster/last-words.ts"
import type { ClusterLayout, NodeLayout } from "../../support/cluster/layout.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import type { Machine } from "../../support/machines/machine.ts"
import { Machines } from "../../support/machines/machines.ts"
import type { Release } from "./release.ts"
import type { Answer, Question } from "./sample-network.ts"

type Status = StatusAnswer["status"]
export type SampleName = keyof typeof places

/** `folder` has the keys and the witness's storage. The nodes of 0.2.0 have their own files below `nodes`. */
interface Place {
  readonly release: Release
  readonly folder: string
  readonly port: number
  readonly nodes?: string
}

const places = {
  "two-nodes": { release: "0.1.0", folder: "two-nodes", port: 18_901 },
  "live-change": { release: "0.1.0", folder: "live-change", port: 18_901 },
  "two-sites": { release: "0.1.0", folder: "two-sites", port: 18_911 },
  "pair-0.2.0": { release: "0.2.0", folder: ".", port: 28_901, nodes: "pair" },
  "two-sites-0.2.0": { release: "0.2.0", folder: ".", port: 28_901, nodes: "two-sites" },
} satisfies Readonly<Record<string, Place>>

/** Several clusters start at once. */
const timeout = 60_000

export class Sample {
  readonly directory: string
  /** The build that witness, agents and commands use from their next start. */
  program: string
  readonly #place: Place
  readonly #root: string
  readonly #machines: Machines
  /** Everything runs on it, over its loopback interface. */
  readonly #machine: Machine
  /** With the durable record that each agent was started on. */
  readonly #agents = new Map<Agent, DurableState>()
  readonly #others: Child[] = []
  #questions = 0

  private constructor(name: SampleName, program: string) {
    this.#place = places[name]
    this.program = program
    const samples = join(import.meta.dirname, "../../fixtures", this.#place.release, "samples.tar.gz")
    const all = mkdtempSync(join(tmpdir(), `quorumbeat-${name}-`))
    execFileSync("tar", ["xzf", samples, "-C", all])
    this.#root = all
    this.directory = join(all, this.#place.folder)
    chmodSync(join(all, "ledger"), 0o755)
    this.#machines = new Machines({
      ...{ names: ["sample"], folder: join(all, "machines"), overlays: { "/srv": ["*"] } },
      setup: `mkdir /srv/sample; mount --bind '${all}' /srv/sample`,
    })
    this.#machine = this.#machines.of("sample")
  }

  /** A copy, in which nothing runs yet. */
  static async open(name: SampleName, program: string): Promise<Sample> {
    const sample = new Sample(name, program)
    await sample.#machine.turnOn()
    const script = join(import.meta.dirname, "sample-network.ts")
    const network = sample.#machine.start("network", [process.execPath, script], { ipc: true })
    await Promise.race([
      new Promise((resolve) => network.process.once("message", resolve)),
      network.ended.then(() => Promise.reject(new Error(`no network: ${network.lastWords()}`))),
    ])
    return sample
  }

  async startWitness(): Promise<void> {
    const { port } = this.#place
    const receivers = existsSync(this.#key("receivers.key"))
      ? ["--receiver-key", this.#key("receivers.key")]
      : []
    const witness = this.launch("witness", [
      ...[process.execPath, this.program, "witness", "--listen", `127.0.0.1:${port}`],
      ...["--state-dir", join(this.directory, "witness"), "--key", this.#key("witness.key")],
      ...["--credential-file", this.#key("operator.credential"), "--allow-private-receivers", ...receivers],
    ])
    const instead = (): string => witness.lastWords()
    await waitFor({ what: "the witness answers", limit: timeout, instead }, async () =>
      (await this.get("/v1/health")).status === 200 ? true : undefined,
    )
  }

  /** `configuration`: a file of the sample. Each node gets a copy of its own. */
  start(name: string, configuration?: string, options?: readonly string[]): Agent {
    const { nodes } = this.#place
    const own =
      nodes === undefined ? join(this.directory, `agent-${name}`) : join(this.directory, nodes, name)
    mkdirSync(own, { recursive: true })
    const configFile = join(own, "cluster.toml")
    if (configuration !== undefined || !existsSync(configFile))
      copyFileSync(join(this.directory, configuration ?? "cluster.toml"), configFile)
    const files =
      nodes === undefined
        ? { state: join(this.directory, name), key: this.#key(`${name}.key`), ring: this.#key("ring.key") }
        : { state: join(own, "state"), key: join(own, "node.key"), ring: join(own, "ring.key") }
    const node = {
      name,
      directory: own,
      stateDirectory: files.state,
      runtimeDirectory: join(own, "run"),
      keyFile: files.key,
      ringKeyFile: files.ring,
      logFile: join(own, "agent.log"),
      traceFile: join(own, "trace.jsonl"),
    } as NodeLayout
    const layout = { configFile } as ClusterLayout
    const agent = new Agent(node, layout, {
      program: this.program,
      options,
      trace: true,
      scheduling: "auto",
      machine: this.#machine,
    })
    this.#agents.set(agent, this.#recordOf(agent))
    agent.start()
    return agent
  }

  /** The status of an agent once `holds` is true of it. */
  async statusWhen(agent: Agent, what: string, holds: (status: Status) => boolean): Promise<Status> {
    const [status] = await this.statusesWhen([agent], what, (all) => all.every(holds))
    if (status === undefined) throw new Error("no agent was asked")
    return status
  }

  statusesWhen(
    agents: readonly Agent[],
    what: string,
    hold: (statuses: readonly Status[]) => boolean,
  ): Promise<readonly Status[]> {
    let last: readonly Status[] = []
    const instead = (): string =>
      JSON.stringify(last.map(({ node, rights, services }) => ({ node, rights, services })))
    const names = agents.map(({ name }) => name).join(", ")
    return waitFor({ what: `${names}: ${what}`, limit: timeout, interval: 100, instead }, async () => {
      const answers = await Promise.all(agents.map((agent) => agent.status()))
      last = answers.flatMap((answer) => answer?.status ?? [])
      return last.length === agents.length && hold(last) ? last : undefined
    })
  }

  /** An agent's log so far. */
  log(agent: Agent): readonly Readonly<Record<string, unknown>>[] {
    const lines = readFileSync(agent.node.logFile, "utf8").split("\n").slice(0, -1)
    return lines.filter((line) => line.startsWith("{")).map((line) => JSON.parse(line))
  }

  #recordOf({ node }: Agent): DurableState {
    const [text = ""] = readFileSync(join(node.stateDirectory, "state.json"), "utf8").split("\n")
    return JSON.parse(text)
  }

  /** Asks the witness, unless `path` is a whole URL. */
  get(path: string, credential = "operator.credential"): Promise<Omit<Answer, "number">> {
    return this.#ask(path, credential)
  }

  put(path: string, value: object): Promise<Omit<Answer, "number">> {
    return this.#ask(path, "operator.credential", JSON.stringify(value))
  }

  #ask(path: string, credential: string, json?: string): Promise<Omit<Answer, "number">> {
    const { port } = this.#place
    this.#questions += 1
    const number = this.#questions
    const question: Question = {
      number,
      url: new URL(path, `http://127.0.0.1:${port}`).href,
      credential: readFileSync(this.#key(credential), "utf8").trim(),
      json,
    }
    return new Promise((resolve) => {
      const { process: network } = this.#machine.child("network")
      const listen = (answer: Answer): void => {
        if (answer.number !== number) return
        network.off("message", listen)
        resolve(answer)
      }
      network.on("message", listen)
      network.send(question)
    })
  }

  /** Runs the command line next to the cluster; resolves with what it printed. */
  quorumbeat(...parameters: readonly string[]): Promise<string> {
    return run([...this.#machine.inside, process.execPath, this.program, ...parameters])
  }

  /** Options of commands that ask the witness. */
  get asOperator(): readonly string[] {
    const { nodes } = this.#place
    const config = join(this.directory, nodes === undefined ? "" : `${nodes}/a1`, "cluster.toml")
    return ["--config", config, "--credential-file", this.#key("operator.credential")]
  }

  /** The checks that each sample must pass, whichever agents were started. */
  examine(): void {
    const traces = readTraces([...this.#agents.keys()].map(({ node }) => node.traceFile))
    expect(checkTraces(traces).violations).toEqual([])
    for (const [agent, before] of this.#agents) {
      const log = this.log(agent)
      expect(log.find(({ event }) => event === "started")).toMatchObject({ amnesia: false })
      expect(log.filter(({ event }) => event === "witness-quarantined")).toEqual([])
      const { witness, voiceEpoch } = this.#recordOf(agent)
      expect(witness?.incarnation).toBe(before.witness?.incarnation)
      expect(voiceEpoch).toBeGreaterThanOrEqual(before.voiceEpoch)
    }
  }

  lastWords(): Promise<string> {
    return lastWords([...this.#agents.keys()])
  }

  /** Starts another program next to the cluster. */
  launch(name: string, program: readonly string[]): Child {
    const logFile = join(this.directory, `${name}.log`)
    const child = this.#machine.start(name, program, { logFile })
    this.#others.push(child)
    return child
  }

  async killAll(): Promise<void> {
    await Promise.all([...this.#agents.keys()].map((agent) => agent.kill()))
    await Promise.all(this.#others.splice(0).map((child) => child.kill()))
  }

  async end(): Promise<void> {
    await this.killAll()
    await this.#machines.remove()
  }

  remove(): void {
    rmSync(this.#root, { recursive: true, force: true })
  }

  #key(name: string): string {
    return join(this.directory, "keys", name)
  }
}

/** A test on a copy of its own. Nothing runs yet when the test begins. */
export async function withSample(
  name: SampleName,
  program: string,
  test: (sample: Sample) => Promise<void>,
): Promise<void> {
  const sample = await Sample.open(name, program)
  try {
    await test(sample)
  } catch (cause) {
    process.stderr.write(`${name}: ${await sample.lastWords()}\n`)
    await sample.end()
    throw cause
  }
  await sample.end()
  sample.examine()
  sample.remove()
}

export const serviceOf = ({ services }: Status, name: string) => services.find((each) => each.name === name)

export function runs(status: Status, name: string, ...owners: readonly string[]): boolean {
  const { state, owner = "" } = serviceOf(status, name) ?? {}
  return state === "running" && owners.includes(owner)
}

/** For the pair of 0.2.0. */
export function bothRun(sample: Sample, agents: readonly Agent[]) {
  return sample.statusesWhen(agents, "both services run, with both nodes in sync", (all) =>
    all.every(
      (status) =>
        ["ledger", "store"].every((name) => runs(status, name, "a1", "a2")) &&
        serviceOf(status, "store")?.replicas?.filter((each) => each.in_sync).length === 2 &&
        status.witness.state === "ok",
    ),
  )
}
