/** Adds a node to a running cluster, or to a new one that has not started yet. */

import { existsSync } from "node:fs"
import { hazardRefusals } from "../../../protocol/configuration/checks/hazards.ts"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { err, ok, type Result, reasonOf } from "../../../protocol/result.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { ringKeyCompanions } from "../../host/files/ring-keys.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import type { NewNode } from "../../host/joining/new-node.ts"
import { Listener } from "../../host/joining/reach.ts"
import type { Admission } from "../../host/joining/server.ts"
import { hasAddress } from "../../host/kernel/machine-addresses.ts"
import { kinds } from "../../resources/kinds.ts"
import { fetchConfiguration, fetchStatus } from "../agent-client.ts"
import { CommandFailure, exitStatus } from "../command.ts"
import { makeSteps } from "../config/apply-steps.ts"
import { stepsTo } from "../config/steps.ts"
import { withNode, withPublicKey } from "../config/text/cluster-text.ts"
import { readConfiguration } from "../config/this-node.ts"
import { readInput, readSecretInput } from "../input.ts"
import { currentFile, refuseUnfinished } from "../operator/services.ts"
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

  async admit(node: NewNode): Promise<Result<Admission, string>> {
    const { configFile, runtimeDirectory, replaced } = this.#files
    const { text, active } = await currentFile(runtimeDirectory, configFile)
    refuseUnfinished(active)
    if (active.nodes.some(({ name, publicKey }) => name === node.name && publicKey === node.publicKey)) {
      // An interrupted join has already added the node; only its files are missing.
      const { status } = await fetchStatus(runtimeDirectory)
      const isDown = status.peers.some(({ name, state }) => name === node.name && state === "down")
      const refusal = isDown
        ? refusalOfMachine(node, replaced ?? node.name, active)
        : `the agent of ${node.name} is running on another machine`
      return refusal === undefined ? ok(this.#admission(text)) : err(refusal)
    }
    if (replaced !== undefined) {
      const { status } = await fetchStatus(runtimeDirectory)
      const refusal = refusalOfReplacement(replaced, status) ?? refusalOfMachine(node, replaced, active)
      if (refusal !== undefined) return err(refusal)
    }
    const next =
      replaced === undefined
        ? withNode(text, active, node, active.version + 1)
        : withPublicKey(text, replaced, node.publicKey, active.version + 1)
    const read = readEditedText(next)
    if (read.kind === "error") return read
    const steps = stepsTo(active, read.value, next, text)
    try {
      await makeSteps(steps, { runtimeDirectory, destroyed: [], checksum: read.value.checksum })
    } catch (cause) {
      return err(reasonOf(cause))
    }
    return ok(this.#admission(steps.at(-1)?.text ?? next))
  }

  #admission(configuration: string): Admission {
    const { ringKeyFile } = this.#files
    const companions = ringKeyCompanions
      .filter((name) => existsSync(`${ringKeyFile}.${name}`))
      .map((name) => [name, readSecretInput(`${ringKeyFile}.${name}`)] as const)
    const keys = { ringKey: readSecretInput(ringKeyFile), companions: Object.fromEntries(companions) }
    return { configuration, ...keys, isNew: false }
  }
}

/** A cluster that has never run, of which this is the only node. */
export class NewCluster {
  readonly #files: ClusterFiles
  readonly #listeners: Listener[] = []

  constructor(files: ClusterFiles) {
    this.#files = files
  }

  async configuration(): Promise<ClusterConfig> {
    const config = readConfiguration(this.#files.configFile)
    if (config.nodes.length === 1) return config
    const message =
      "no agent is running here, and a third node can only join a running cluster; start the agent first"
    throw new CommandFailure(exitStatus.failed, message)
  }

  async open(): Promise<void> {
    const [first, ...others] = this.#files.self.links
    // An additional link that is not set up yet only fails its own test.
    for (const link of [
      ...(first === undefined ? [] : [first]),
      ...others.filter(({ host }) => hasAddress(host)),
    ])
      this.#listeners.push(await Listener.open(link))
  }

  close(): void {
    for (const listener of this.#listeners) listener.close()
  }

  async arrived(): Promise<number> {
    return this.#listeners.reduce((sum, { arrived }) => sum + arrived, 0)
  }

  async admit(node: NewNode): Promise<Result<Admission, string>> {
    const { configFile, ringKeyFile, changed } = this.#files
    const config = await this.configuration()
    const next = withNode(readInput(configFile), config, node, config.version + 1)
    const read = readEditedText(next)
    if (read.kind === "error") return read
    const refusals = hazardRefusals(config, read.value, kinds)
    if (refusals.length > 0) return err(refusals.join("\n"))
    await changed(read.value)
    replaceFileNow(configFile, next, { mode: 0o644, survives: "replacement" })
    return ok({ configuration: next, ringKey: readSecretInput(ringKeyFile), isNew: true })
  }
}
