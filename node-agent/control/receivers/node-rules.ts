/**
 * The alert rules with which this node pages: its own `alerts.toml`, and the receivers of `quorumbeat alerts
 * add`. The file is never written. It is read after each change, so a new secret needs no restart.
 */
import { statSync } from "node:fs"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { tryOr } from "../../../protocol/result.ts"
import { readSecret } from "../../host/files/key.ts"
import { type AlertFile, readAlertFile } from "../../paging/page.ts"
import type { Log } from "../log-writer.ts"

export interface NodeRulesOptions {
  readonly config: ClusterConfig
  /** Alert rules with receivers and their secrets. Only its owner may read the file. */
  readonly file: string
  readonly log: Log
  /** Called with the reason when the file cannot be used. */
  readonly unusable: (reason: string) => void
}

export class NodeRules {
  readonly #options: NodeRulesOptions
  #config: ClusterConfig
  #written: AlertFile | undefined
  #versionSeen = ""

  constructor(options: NodeRulesOptions) {
    this.#options = options
    this.#config = options.config
  }

  /** The file is read again, because rules refer to nodes and sites. */
  configure(config: ClusterConfig): void {
    this.#config = config
    this.#versionSeen = ""
  }

  /** Returns the same object until the rules change, and undefined if this node has never had any. */
  current(): AlertFile | undefined {
    this.#readFile()
    return this.#written
  }

  #readFile(): void {
    const { file, log, unusable } = this.#options
    const version = versionOf(file)
    if (version === this.#versionSeen) return
    this.#versionSeen = version
    // The file is optional, and may be created later.
    if (version === missing && this.#written === undefined) return
    const warn = (warning: string): void => log("warn", "alerts-file-doubtful", { file, warning })
    const text = readSecret(file, warn)
    const read = text.kind === "ok" ? readAlertFile(text.value, this.#config) : text
    // The previous rules stay, if there are any.
    if (read.kind === "error") return unusable(read.error)
    this.#written = read.value
    for (const warning of read.value.warnings) warn(warning)
  }
}

const missing = "none"

function versionOf(file: string): string {
  // An agent that is not root may not be allowed to look into the default directory.
  const found = tryOr(() => statSync(file, { throwIfNoEntry: false }), undefined)
  return found === undefined ? missing : `${found.ino} ${found.mtimeMs} ${found.size} ${found.mode}`
}
