/** Adds a node to a running cluster, or to a new one that has not started yet. */

import { existsSync } from "node:fs"
import { hazardRefusals } from "../../../protocol/configuration/checks/hazards.ts"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { codeOf, err, ok, type Result, reasonOf } from "../../../protocol/result.ts"
import type { NodeReport } from "../../control/history/answers.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { ringKeyCompanions } from "../../host/files/ring-keys.ts"
import { loadState } from "../../host/files/state.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import type { NewNode } from "../../host/joining/new-node.ts"
import { Listener } from "../../host/joining/reach.ts"
import type { Admission, JoinPlan } from "../../host/joining/server.ts"
import { hasAddress } from "../../host/kernel/machine-addresses.ts"
import { failure, print } from "../../host/output.ts"
import { kinds } from "../../resources/kinds.ts"
import { downNodes } from "../../status/preview/site-model.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { fetchConfiguration, fetchStatus } from "../agent-client.ts"
import { makeSteps } from "../config/apply-steps.ts"
import { freshStatus } from "../config/ordering.ts"
import { withPublicKey } from "../config/text/cluster-text.ts"
import type { Wan } from "../config/text/site-text.ts"
import { raisedTimingsLines } from "../config/text/timings-text.ts"
import { readConfiguration } from "../config/this-node.ts"
import { readInput, readSecretInput } from "../input.ts"
import { currentFile, refuseUnfinished } from "../operator/services.ts"
import { askNode } from "../questions.ts"
import { awaitedAt } from "./awaited.ts"
import { type File, fileWithNode, type NodeSteps, stepsThrough, stepsWithNode } from "./node-steps.ts"
import { refusalOfMachine, refusalOfReplacement } from "./replacement.ts"

export interface ClusterFiles {
  /** The inviting node. */
  readonly self: NodeConfig
  readonly configFile: string
  readonly ringKeyFile: string
  readonly runtimeDirectory: string
  /** The node whose machine is replaced. Without it, the cluster gains a node. */
  readonly replaced?: string | undefined
  /** Called before changing the file of a cluster that is not running yet. */
  readonly changed: (config: ClusterConfig) => Promise<void>
}

/** The addresses that existing nodes get if the new node is the first of a site. */
type Wans = ReadonlyMap<string, Wan>

/** A cluster whose agents are running. Its ring orders the change. */
export class RunningCluster {
  readonly #files: ClusterFiles

  constructor(files: ClusterFiles) {
    this.#files = files
  }

  configuration(): Promise<ClusterConfig> {
    return fetchConfiguration(this.#files.runtimeDirectory)
  }

  async open(): Promise<void> {
    // The agent is already listening.
  }

  close(): void {
    // The agent keeps listening.
  }

  /** The agent counts datagrams from addresses that are not in its configuration. */
  async arrived(): Promise<number> {
    return (await fetchStatus(this.#files.runtimeDirectory)).host.foreign_datagrams
  }

  async plan(node: NewNode, wans: Wans): Promise<JoinPlan> {
    const { configFile, runtimeDirectory, replaced } = this.#files
    const file = await currentFile(runtimeDirectory, configFile)
    const isKnown = replaced !== undefined || file.active.nodes.some(({ name }) => name === node.name)
    const status = await freshStatus(runtimeDirectory)
    const known = { before: file.text, after: file.text, down: downNodes(status) }
    if (isKnown) return known
    const awaited = await this.#awaited(file, node, wans, status)
    return { ...known, after: fileWithNode(file, node, wans), awaited }
  }

  /** Both this site and that of the new node have to be ready. */
  async #awaited(file: File, node: NewNode, wans: Wans, own: NodeStatus): Promise<string | undefined> {
    const plan = await this.#steps(file, node, wans)
    const steps = plan.kind === "ok" ? plan.value.steps : []
    const here = awaitedAt(own, steps)
    const others = own.peers.filter(({ site }) => site === node.site && site !== own.node.site)
    if (here !== undefined || others.length === 0) return here
    if (others.every(({ state }) => state !== "alive")) return `site ${node.site} to answer`
    const there = await this.#statusAt(node.site, own)
    return there && awaitedAt(there, steps)
  }

  async admit(node: NewNode, wans: Wans): Promise<Result<Admission, string>> {
    const { configFile, runtimeDirectory, replaced } = this.#files
    const { text, active } = await currentFile(runtimeDirectory, configFile)
    if (active.nodes.some(({ name, publicKey }) => name === node.name && publicKey === node.publicKey)) {
      // An interrupted join has already added the node; only its files are missing.
      const { status } = await fetchStatus(runtimeDirectory)
      const isDown = status.peers.some(({ name, state }) => name === node.name && state === "down")
      const refusal = isDown
        ? refusalOfMachine(node, replaced ?? node.name, active)
        : `the agent of ${node.name} is running on another machine`
      return refusal === undefined ? ok(this.#admission({ text, active }, node)) : err(refusal)
    }
    refuseUnfinished(active)
    if (replaced !== undefined) {
      const { status } = await fetchStatus(runtimeDirectory)
      const refusal = refusalOfReplacement(replaced, status) ?? refusalOfMachine(node, replaced, active)
      if (refusal !== undefined) return err(refusal)
    }
    const plan = await this.#steps({ text, active }, node, wans)
    if (plan.kind === "error") return plan
    const { steps, later } = plan.value
    const last = steps.at(-1) ?? { text, to: active }
    try {
      await makeSteps(steps, { runtimeDirectory, destroyed: [], checksum: last.to.checksum, later })
    } catch (cause) {
      return err(reasonOf(cause))
    }
    for (const line of raisedTimingsLines(active, last.to)) print(line)
    return ok(this.#admission({ text: last.text, active: last.to }, node))
  }

  async #steps(file: File, node: NewNode, wans: Wans): Promise<Result<NodeSteps, string>> {
    const { self, replaced } = this.#files
    if (replaced === undefined)
      return stepsWithNode(file, node, { own: self.site, wans, continues: await this.#continues(node.site) })
    const steps = stepsThrough(file, [
      withPublicKey(file.text, replaced, node.publicKey, file.active.version),
    ])
    return steps.kind === "ok" ? ok({ steps: steps.value, later: [] }) : steps
  }

  /** Whether the site has quorum, and applies the later steps of a change (SPEC LC23). */
  async #continues(site: string): Promise<boolean> {
    const { runtimeDirectory } = this.#files
    const { status } = await fetchStatus(runtimeDirectory)
    if (status.node.site === site) return status.configuration.stops_services === true
    const there = await this.#statusAt(site, status)
    return there?.configuration.stops_services === true && there.rights.voice.held
  }

  /** The status of a node of another site, if one answers. */
  async #statusAt(site: string, { peers }: NodeStatus): Promise<NodeStatus | undefined> {
    const peer = peers.find((each) => each.site === site && each.state === "alive")
    const report = peer && (await askNode<NodeReport>(this.#files.runtimeDirectory, peer, { kind: "status" }))
    return report?.kind === "ok" ? report.value.status : undefined
  }

  #admission({ text: configuration, active }: File, { name, site }: NewNode): Admission {
    const { ringKeyFile } = this.#files
    const companions = ringKeyCompanions
      .filter((name) => existsSync(`${ringKeyFile}.${name}`))
      .map((name) => [name, readSecretInput(`${ringKeyFile}.${name}`)] as const)
    const keys = { ringKey: readSecretInput(ringKeyFile), companions: Object.fromEntries(companions) }
    // SPEC LC19.1
    const isFirst = active.nodes.every((node) => node.site !== site || node.name === name)
    const isVoter = active.tickets.some(({ sites }) => sites.some((each) => each === site))
    return { configuration, ...keys, isNew: false, isNewSite: isFirst && !isVoter }
  }
}

/** A cluster that has never run, of which this is the only node. */
export class NewCluster {
  readonly #files: ClusterFiles
  readonly #stateDirectory: string
  readonly #listeners: Listener[] = []

  constructor(files: ClusterFiles, stateDirectory: string = defaultPaths.state) {
    this.#files = files
    this.#stateDirectory = stateDirectory
  }

  async configuration(): Promise<ClusterConfig> {
    const config = readConfiguration(this.#files.configFile)
    if (config.nodes.length > 1)
      throw failure(
        "no agent is running here, and a third node can only join a running cluster; start the agent first",
      )
    if (this.#mayHaveChangedLive(config))
      throw failure(
        "no agent answers here, and only a running agent can add a node to a cluster that has been changed; start the agent, and repeat the command when `quorumbeat status` answers",
      )
    return config
  }

  /** The agent would then ignore the edited file (SPEC LC7.1), and go on alone beside the new node. */
  #mayHaveChangedLive({ name, version }: ClusterConfig): boolean {
    const loaded = loadState(this.#stateDirectory, name, this.#files.self.id)
    if (loaded.kind !== "ok") return version > 1
    const { document = null, prepared = null } = loaded.state.configuration ?? {}
    return document !== null || prepared !== null
  }

  async open(): Promise<void> {
    const [first, ...others] = this.#files.self.links
    // An additional link that is not set up yet only fails its own test.
    for (const link of [
      ...(first === undefined ? [] : [first]),
      ...others.filter(({ host }) => hasAddress(host)),
    ])
      try {
        this.#listeners.push(await Listener.open(link))
      } catch (cause) {
        this.close()
        if (codeOf(cause) !== "EADDRINUSE") throw cause
        throw failure(
          `UDP port ${link.port} of ${link.host} is in use by another program, or by an agent that is still starting; in that case, repeat the command when \`quorumbeat status\` answers`,
        )
      }
  }

  close(): void {
    for (const listener of this.#listeners) listener.close()
  }

  async arrived(): Promise<number> {
    return this.#listeners.reduce((sum, { arrived }) => sum + arrived, 0)
  }

  async plan(node: NewNode, wans: Wans): Promise<JoinPlan> {
    const text = readInput(this.#files.configFile)
    const active = readConfiguration(this.#files.configFile)
    const isKnown = active.nodes.some(({ name }) => name === node.name)
    return { before: text, after: isKnown ? text : fileWithNode({ text, active }, node, wans), down: [] }
  }

  async admit(node: NewNode, wans: Wans): Promise<Result<Admission, string>> {
    const { configFile, ringKeyFile, changed } = this.#files
    const config = await this.configuration()
    const next = fileWithNode({ text: readInput(configFile), active: config }, node, wans)
    const read = readEditedText(next)
    if (read.kind === "error") return read
    const refusals = hazardRefusals(config, read.value, kinds)
    if (refusals.length > 0) return err(refusals.join("\n"))
    await changed(read.value)
    replaceFileNow(configFile, next, { mode: 0o644, survives: "replacement" })
    for (const line of raisedTimingsLines(config, read.value)) print(line)
    return ok({ configuration: next, ringKey: readSecretInput(ringKeyFile), isNew: true })
  }
}
