/**
 * Everything that shows users the state of the cluster, read from the programs under test and never from their source. A
 * command costs a fifth of a second of processor time, so displays are read only when a check needs them.
 */

import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import type { Verdict } from "../../../node-agent/status/verdict/verdict.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { run } from "../../support/cluster/child.ts"
import type { Lab } from "../../support/cluster/lab.ts"
import { fetchOn, NodeDashboard, readWitness } from "./pages.ts"
import { type Reading, Unreadable } from "./reading.ts"

/** The output of `quorumbeat status --json`. */
export type Status = StatusAnswer & { readonly verdict: Verdict }

/** For `--metrics` of each agent. */
export const metricsAddress = "127.0.0.1:9405"

/** In seconds. A command would wait much longer for a frozen agent. */
const timeout = 20
/** The statuses of `status` and `check`, and that of `timeout`. */
const exitStatuses = [0, 1, 2, 3, 124]

export class Displays {
  readonly #lab: Lab
  readonly #dashboards = new Map<Agent, NodeDashboard>()
  readonly #longestTimes = new Map<string, number>()

  constructor(lab: Lab) {
    this.#lab = lab
  }

  /** `undefined` if the agent does not answer. */
  async status(agent: Agent): Promise<Status | undefined> {
    const output = await this.#command(agent, "status", "--json")
    const parsed: Partial<Status> = output === "" ? {} : JSON.parse(output)
    if (parsed.verdict === undefined) return undefined
    const survived = (parsed.status?.forecast ?? [])
      .flatMap(({ services }) => services)
      .filter(({ within_ms = 0 }) => within_ms > 0)
    for (const [service, all] of Map.groupBy(survived, ({ service }) => service))
      this.#longestTimes.set(service, Math.max(...all.map(({ within_ms = 0 }) => within_ms)))
    return parsed as Status
  }

  /** The longest failover time in ms in the last status that named one for the service. */
  longestTime(service: string): number {
    return this.#longestTimes.get(service) ?? 0
  }

  /** Of all nodes that answer. */
  async statuses(): Promise<readonly Status[]> {
    const all = await Promise.all(this.#lab.cluster.agents.map((agent) => this.status(agent)))
    return all.filter((each) => each !== undefined)
  }

  /** The displays of a node besides its status in JSON. Those that do not answer are left out. */
  async ofNode(agent: Agent): Promise<readonly Reading[]> {
    if (!agent.machine.isOn || !agent.isRunning) return []
    const all = [this.#screen(agent), this.#check(agent), this.#metrics(agent), this.#dashboard(agent)]
    return (await Promise.all(all)).filter((each) => each !== undefined)
  }

  ofWitness(): Promise<Reading | undefined> {
    const { witness, layout } = this.#lab.cluster
    return witness.isRunning ? readWitness(layout) : Promise.resolve(undefined)
  }

  async #screen(agent: Agent): Promise<Reading | undefined> {
    const display = `the status of ${agent.name}`
    const output = await this.#command(agent, "status")
    if (output === "") return undefined
    const [, state = ""] = output.split("\n")
    const next = /^next failure +(.*)$/m.exec(output)?.[1]
    if (next === undefined) throw new Unreadable(display, output)
    const words = `${state}, next failure ${next}`
    return { display, words, isHealthy: state === "healthy", saysSurvived: next.startsWith("survived") }
  }

  async #check(agent: Agent): Promise<Reading | undefined> {
    const display = `quorumbeat check on ${agent.name}`
    const output = await this.#command(agent, "check")
    if (output === "") return undefined
    const [, result, words = ""] = /^QUORUMBEAT (\w+) - ([^|\n]*)/.exec(output) ?? []
    if (result === undefined) throw new Unreadable(display, output)
    const saysSurvived = words.includes("next failure survived")
    return { display, words: `${result} - ${words}`, isHealthy: result === "OK", saysSurvived }
  }

  async #metrics(agent: Agent): Promise<Reading | undefined> {
    const display = `the metrics of ${agent.name}`
    const page = await fetchOn(agent, `http://${metricsAddress}/metrics`, "--fail").catch(() => "")
    if (page === "") return undefined
    const current = (metric: string, label: string): string | undefined =>
      new RegExp(`^quorumbeat_${metric}\\{.*${label}="([^"]*)".*\\} 1$`, "m").exec(page)?.[1]
    const [state, outcome] = [current("verdict", "state"), current("next_failure", "outcome")]
    // An agent that is starting has no status yet, and so no verdict.
    if (state === undefined) return undefined
    const words = `${state}, next failure ${outcome}`
    return { display, words, isHealthy: state === "healthy", saysSurvived: outcome === "survived" }
  }

  #dashboard(agent: Agent): Promise<Reading | undefined> {
    const dashboard = this.#dashboards.get(agent) ?? new NodeDashboard(agent, this.#lab.program)
    this.#dashboards.set(agent, dashboard)
    return dashboard.read()
  }

  /** The standard output, which is empty if the agent does not answer. */
  async #command({ node, isRunning }: Agent, ...words: readonly string[]): Promise<string> {
    if (!isRunning) return ""
    const program = [process.execPath, this.#lab.program, ...words, "--runtime-dir", node.runtimeDirectory]
    return await run(["timeout", String(timeout), ...program], exitStatuses)
  }
}

export function readingOf({ status, verdict }: Status): Reading {
  return {
    display: `the status in JSON of ${status.node.name}`,
    words: `${verdict.state}, next failure ${verdict.next_failure.text}`,
    isHealthy: verdict.state === "healthy",
    saysSurvived: verdict.next_failure.outcome === "survived",
  }
}
