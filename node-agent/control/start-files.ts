/**
 * Watches the files that the agent reads at its start, so that a mistake shows now and not after the next
 * power cut (SPEC H25). `receivers/node-rules.ts` does this for `alerts.toml`.
 */
import { existsSync } from "node:fs"
import { join } from "node:path"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { defaultPaths, unitEnvironmentFile } from "../../protocol/default-paths.ts"
import { readAuthorities } from "../host/files/authorities.ts"
import { replicationPassword } from "../host/files/cryptography.ts"
import { fileWithKey, nodeKeyFiles, nodeKeyProblem } from "../host/files/node-key-files.ts"
import { readRingKeys, ringKeyCompanions } from "../host/files/ring-keys.ts"
import { loadState, stateFileName } from "../host/files/state.ts"
import { loadConfigFile } from "../host/files/toml-file.ts"
import { versionOf } from "../host/files/version.ts"
import { readOptional } from "../host/kernel/optional-files.ts"
import type { FileFault } from "../status/report/answer.ts"
import { hookProblem } from "./hooks/program.ts"
import type { ControlSetup } from "./messages.ts"
import { UnitOptions } from "./unit-options.ts"

export interface StartFilesOptions
  extends Pick<
    ControlSetup,
    | "self"
    | "configFile"
    | "stateDirectory"
    | "nodeKeyFile"
    | "ringKeyFiles"
    | "witnessAuthorityFile"
    | "hooks"
  > {
  readonly config: () => ClusterConfig
  /** The text of the active configuration. */
  readonly text: () => string | undefined
  /** They identify the ring keys that are in use. */
  readonly replicationPasswords: () => readonly string[]
}

/** In ms. */
const interval = 5_000

export class StartFiles {
  readonly #options: StartFilesOptions
  readonly #timer = setInterval(() => this.#check(), interval).unref()
  /** Undefined if the agent was not started as the packaged unit starts it. */
  readonly #unitOptions: UnitOptions | undefined
  /** The URL of the witness when the CA file was last seen. */
  #authorityUsedFor: string | undefined
  #versions = ""
  #found: readonly FileFault[] = []
  /** Those that two checks in a row have found, because a key rotation replaces files in several steps. */
  #confirmed: readonly FileFault[] = []

  constructor(options: StartFilesOptions) {
    this.#options = options
    const isUnit = options.configFile === defaultPaths.config || process.env.QUORUMBEAT_OPTIONS !== undefined
    this.#unitOptions = isUnit ? new UnitOptions(unitEnvironmentFile) : undefined
  }

  close(): void {
    clearInterval(this.#timer)
  }

  /** A correction shows at once. */
  get faults(): readonly FileFault[] {
    if (this.#confirmed.length > 0 && this.#readVersions() !== this.#versions) this.#check()
    return this.#confirmed
  }

  #check(): void {
    this.#unitOptions?.check()
    const before = this.#found
    const versions = this.#readVersions()
    if (versions === this.#versions && before.length === 0) return
    this.#versions = versions
    this.#found = this.#find()
    this.#confirmed = this.#found.filter(({ file }) => before.some((fault) => fault.file === file))
  }

  #readVersions(): string {
    const {
      nodeKeyFile,
      ringKeyFiles,
      stateDirectory,
      witnessAuthorityFile = "",
      hooks,
      config,
    } = this.#options
    const files = [
      this.#options.configFile,
      ...nodeKeyFiles(nodeKeyFile),
      ...ringKeyFiles.flatMap((file) => [file, ...ringKeyCompanions.map((name) => `${file}.${name}`)]),
      join(stateDirectory, stateFileName),
      witnessAuthorityFile,
    ]
    return [
      config().checksum,
      this.#unitOptions?.problem,
      ...files.map(versionOf),
      ...hooks.map(hookProblem),
    ].join()
  }

  #find(): readonly FileFault[] {
    const { nodeKeyFile, ringKeyFiles, stateDirectory, witnessAuthorityFile, hooks, self } = this.#options
    const config = this.#options.config()
    const node = config.nodes.find(({ id }) => id === self)
    return [
      ...faultOf("configuration", this.#options.configFile, node && this.#configurationProblem()),
      ...faultOf("options", unitEnvironmentFile, this.#unitOptions?.problem),
      ...faultOf("node-key", nodeKeyFile, node && nodeKeyProblem(nodeKeyFile, config, node)),
      ...faultOf("ring-key", ringKeyFiles[0], this.#ringKeyProblem()),
      ...faultOf("state", stateDirectory, this.#stateProblem()),
      ...faultOf("witness-ca", witnessAuthorityFile, this.#authorityProblem()),
      ...hooks.flatMap((hook) => faultOf("hook", hook, hookProblem(hook))),
    ]
  }

  /** With any other edit the agent starts, and `own-file.ts` reports the difference. */
  #configurationProblem(): string | undefined {
    const { configFile, nodeKeyFile, config, text, self } = this.#options
    if (readOptional(configFile) === text()) return undefined
    const read = loadConfigFile(configFile)
    if (read.kind === "error") return read.error[0]
    const { name, nodes } = read.value
    if (name !== config().name) return `${configFile}: is for cluster ${name}, not ${config().name}`
    const written = nodes.find(({ id }) => id === self)?.publicKey
    const active = config().nodes.find(({ id }) => id === self)?.publicKey
    if (written === active || fileWithKey(nodeKeyFile, written) !== undefined) return undefined
    return `${configFile}: has no node ${self} with the key of this machine`
  }

  /** The running agent keeps trusting a CA whose file is gone, but the next one would not. */
  #authorityProblem(): string | undefined {
    const { witnessAuthorityFile: file, config } = this.#options
    const url = config().witness?.url
    if (file === undefined || url === undefined) return undefined
    if (file === defaultPaths.witnessAuthority && !existsSync(file) && url !== this.#authorityUsedFor)
      return undefined
    const read = readAuthorities(file)
    if (read.kind === "error") return read.error
    this.#authorityUsedFor = url
    return undefined
  }

  #ringKeyProblem(): string | undefined {
    const { ringKeyFiles, replicationPasswords } = this.#options
    const read = readRingKeys(ringKeyFiles)
    if (read.kind === "error") return read.error
    const isInUse = read.value.keys.some((key) => replicationPasswords().includes(replicationPassword(key)))
    return isInUse ? undefined : `${ringKeyFiles[0]}: not the ring key that the cluster uses`
  }

  /** An agent does start without a record, or with a torn one. */
  #stateProblem(): string | undefined {
    const { stateDirectory, config, self } = this.#options
    if (!existsSync(stateDirectory)) return `${stateDirectory}: no such directory`
    const state = loadState(stateDirectory, config().name, self)
    const file = join(stateDirectory, stateFileName)
    if (state.kind === "foreign") return `${file}: belongs to node ${state.node} of cluster ${state.cluster}`
    return state.kind === "unreadable" ? `${file}: ${state.reason}` : undefined
  }
}

/** Empty if there is no reason. */
export function faultOf(
  role: FileFault["role"],
  file: string | undefined,
  reason: string | undefined,
): readonly FileFault[] {
  return file === undefined || reason === undefined ? [] : [{ role, file, reason }]
}
