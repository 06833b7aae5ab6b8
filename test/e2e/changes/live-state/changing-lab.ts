/** Two machines whose configuration changes while their agents run, and the comparison with a fresh start. */
import { chmodSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { isDeepStrictEqual } from "node:util"
import { expect } from "vitest"
import { documentOfFile } from "../../../../node-agent/host/files/configuration-document.ts"
import { loadConfigFile } from "../../../../node-agent/host/files/toml-file.ts"
import { serviceName } from "../../../../protocol/units.ts"
import type { Agent } from "../../../support/cluster/agent.ts"
import { pace, waitFor } from "../../../support/cluster/waiting.ts"
import { type Lab, type LabPlan, useLab } from "../../lab.ts"
import { type Change, changed, checksFile, emptyPlan, type Plan, servicesOf, tomlOf } from "./plan.ts"
import { type Snapshot, snapshotOf } from "./snapshot.ts"

const names = ["a1", "a2"]
const limit = 60_000

/** Takes the place of `fence_dummy` for one agent. It notes its checks, and turns nothing off. */
const fenceAgent = (log: string): string =>
  `#!/bin/sh\ntest $# = 0 || exit 1\nsaid=$(cat)\ncase $said in *action=monitor*) ;; *) exit 1;; esac\necho "$said" | sed -n s/^type=//p >> ${log}\n`

export class ChangingLab {
  readonly lab: Lab
  #plan: Plan
  /** No change was made since the agents started. */
  #isFresh = true
  #generated = ""
  #version = 1

  /** Registers the hooks of the current file. `label` is part of the name of the cluster. */
  constructor(label: string, first: Plan, environment?: LabPlan["environment"]) {
    this.#plan = first
    this.lab = useLab({
      name: `live-state-${label}`,
      sites: [{ name: "a", nodes: names }],
      hasWitness: false,
      profile: "relaxed",
      ...(environment === undefined ? {} : { environment }),
      machines: {
        interfaces: (host) => [[`10.98.0.${host}/24`], [`10.98.1.${host}/24`]],
        setup: 'touch "$0/fence"; mount --bind "$0/fence" /usr/sbin/fence_dummy',
      },
      companions: ({ cluster }) => {
        for (const { machine, node } of cluster.agents) {
          writeFileSync(machine.folder("fence"), fenceAgent(checksFile(node.directory)))
          chmodSync(machine.folder("fence"), 0o755)
        }
      },
      configure: (toml, layout) => {
        this.#generated = toml
        return tomlOf(this.#plan, 1, toml, layout)
      },
    })
  }

  /**
   * Agents that start with the empty plan and get these changes must come to the state of agents that start
   * with the result.
   */
  async expectAsAfterStart(changes: readonly Change[]): Promise<void> {
    await this.startWith(changes.reduce(changed, emptyPlan))
    const expected = await this.#settledState()
    await this.startWith(emptyPlan)
    for (const change of changes) await this.change(change)
    await expect.poll(() => this.#settledState(), { timeout: limit }).toEqual(expected)
  }

  /** Afterwards the agents have started with this plan, on machines that had nothing left of earlier ones. */
  async startWith(plan: Plan): Promise<void> {
    await this.#apply(plan)
    if (this.#isFresh) return
    const { agents } = this.lab.cluster
    await this.#allRunning()
    for (const agent of agents.toReversed()) await agent.stop(limit)
    for (const { name, node } of agents) {
      rmSync(node.runtimeDirectory, { recursive: true })
      this.lab.machines.network.run(name, "nft", ["flush", "ruleset"])
    }
    for (const agent of agents) agent.start()
    this.#isFresh = true
    await this.#allRunning()
  }

  change(change: Change): Promise<void> {
    return this.#apply(changed(this.#plan, change))
  }

  /** One live change. Services that it removes or replaces are stopped for it. */
  async #apply(plan: Plan): Promise<void> {
    // The cluster removes no link while a node is away, and the third one always is.
    if (this.#plan.hasSecondLink && !plan.hasSecondLink && this.#plan.hasThirdNode && plan.hasThirdNode)
      await this.#apply({ ...this.#plan, hasThirdNode: false })
    const before = this.#plan
    if (this.#toml(plan) === this.#toml(before)) return
    this.#isFresh = false
    const replaced = servicesOf(before).filter(
      ([name, service]) => service.kind !== "clone" && !isDeepStrictEqual(service, plan.services[name]),
    )
    for (const [name] of replaced) await this.#order({ kind: "service-stop", service: serviceName(name) })
    this.#version += 1
    const file = join(this.lab.cluster.layout.directory, `version-${this.#version}.toml`)
    writeFileSync(file, this.#toml(plan))
    const read = loadConfigFile(file)
    if (read.kind === "error") throw new Error(read.error.join("\n"))
    await this.#order({ kind: "configure", document: documentOfFile(file) })
    this.#plan = plan
    for (const [name] of replaced)
      if (plan.services[name] !== undefined)
        await this.#order({ kind: "service-start", service: serviceName(name) })
  }

  runsOn(service: string, node: string): boolean {
    return existsSync(join(this.lab.agent(node).node.directory, `${service}.runs`))
  }

  #toml(plan: Plan): string {
    return tomlOf(plan, this.#version, this.#generated, this.lab.cluster.layout)
  }

  /** Repeats the command while it is refused, because a stop or a new ring may be under way. */
  async #order(command: Parameters<Agent["command"]>[0]): Promise<void> {
    let said = ""
    await waitFor({ what: command.kind, limit, interval: pace, instead: () => said }, async () => {
      const { kind, message } = await this.lab.agent("a1").command(command)
      said = message
      return kind === "done" || message.includes("no differences") || undefined
    })
  }

  async #allRunning(): Promise<void> {
    for (const agent of this.lab.cluster.agents)
      await this.lab.statusWhen(
        agent,
        `version ${this.#version} with all services running`,
        ({ configuration, ring, services }, { host }) =>
          configuration.version === this.#version &&
          ring?.members.length === names.length &&
          services.every(({ state }) => state === "running") &&
          (host.spare_links ?? []).every(({ reason }) => !reason.includes("starting")),
        limit,
      )
  }

  /** The state of each node once it is the same before and after a round of all its checks. */
  async #settledState(): Promise<readonly Snapshot[]> {
    await this.#allRunning()
    return Promise.all(this.lab.cluster.agents.map((agent) => this.#stateOf(agent)))
  }

  #stateOf(agent: Agent): Promise<Snapshot> {
    const look = () => snapshotOf(agent, this.lab.machines.network).catch(String)
    let seen: unknown[] = []
    const instead = () => JSON.stringify(seen)
    return waitFor({ what: `a steady state of ${agent.name}`, limit, instead }, async () => {
      const first = await look()
      const checks = await this.#checksOf(agent)
      await this.lab.presentStatusOf(agent)
      const second = await look()
      seen = [first, second]
      return typeof second !== "string" && isDeepStrictEqual(first, second)
        ? { ...second, checks }
        : undefined
    })
  }

  /** What the agent checks until each planned check was made three times. */
  async #checksOf({ name, node }: Agent): Promise<readonly string[]> {
    const here = servicesOf(this.#plan).filter(([, { kind, nodes }]) =>
      kind === "clone" ? nodes.includes(name) : nodes[0] === name,
    )
    const planned = [
      ...here.map(([service, { variant }]) => `${service} ${variant}`),
      ...(this.#plan.fence === 0 ? [] : [`fence${this.#plan.fence}`]),
    ]
    const file = checksFile(node.directory)
    writeFileSync(file, "")
    const lines = () => readFileSync(file, "utf8").split("\n").filter(Boolean)
    const what = `checks of ${planned.join(", ")} on ${name}`
    await waitFor({ what, limit, interval: pace, instead: () => lines().join(", ") }, () => {
      const made = lines()
      return planned.every((check) => made.filter((each) => each === check).length >= 3) || undefined
    })
    // A single line may come from a check that was under way during the change.
    const made = lines()
    return [...new Set(made.filter((each, index) => made.indexOf(each) < index))].sort()
  }
}
