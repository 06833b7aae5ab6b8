/**
 * The alert rules with which this node pages: its own `alerts.toml`, and the receivers of `quorumbeat alerts
 * add`. The file is never written. It is read after each change, so a new secret needs no restart.
 */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { readSecret } from "../../host/files/key.ts"
import { versionOf } from "../../host/files/version.ts"
import {
  type AlertFile,
  addReceiver,
  destinationOf,
  noRules,
  type Receiver,
  readAlertFile,
} from "../../paging/page.ts"
import type { Log } from "../log-writer.ts"

export interface NodeRulesOptions {
  readonly config: ClusterConfig
  /** Alert rules with receivers and their secrets. Only its owner may read the file. */
  readonly file?: string
  /** The receivers of `alerts add`, as the same array until they change. */
  readonly added?: () => readonly Receiver[]
  readonly log: Log
  /** Called with the reason when the file cannot be used. */
  readonly unusable: (reason: string) => void
}

export class NodeRules {
  readonly #options: NodeRulesOptions
  #config: ClusterConfig
  #written: AlertFile | undefined
  #versionSeen: string | undefined = ""
  #added: readonly Receiver[] | undefined
  #combined: AlertFile | undefined
  #fileFault: string | undefined
  #additionFault: string | undefined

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
    const before = this.#written
    const added = this.#options.added?.()
    this.#readFile()
    if (this.#written === before && added === this.#added) return this.#combined
    this.#added = added
    if (this.#written ?? this.#combined ?? added?.[0]) this.#combined = this.#combine()
    return this.#combined
  }

  get file(): string {
    return this.#options.file ?? ""
  }

  /** What is wrong with the file. It begins with the path. */
  get fault(): string | undefined {
    return this.#fileFault ?? this.#additionFault
  }

  get writtenNames(): readonly string[] {
    return this.#written?.receivers.map(({ name }) => name) ?? []
  }

  /** The receivers that an operator may mean, because the file and `alerts add` each have their own names. */
  named(name: string): readonly Receiver[] {
    const { receivers = [] } = this.current() ?? {}
    const meant = this.#added?.find((receiver) => receiver.name === name)
    const written = this.#written?.receivers ?? []
    return receivers.filter(
      (receiver) =>
        receiver.name === name ||
        (meant !== undefined &&
          isSamePlace(receiver, meant) &&
          (written.includes(receiver) || this.writtenNames.includes(name))),
    )
  }

  /** The file decides about each destination that it has, so that nothing is sent twice. */
  #combine(): AlertFile {
    const written = this.#written ?? { rules: noRules, receivers: [], warnings: [] }
    let { rules, receivers } = written
    this.#additionFault = undefined
    for (const receiver of this.#added ?? []) {
      if (written.receivers.some((own) => isSamePlace(own, receiver))) continue
      const { name, ...unnamed } = receiver
      const isTaken = receivers.some((other) => other.name === name)
      const next = addReceiver({ rules, receivers }, isTaken ? unnamed : receiver, "private-allowed")
      if (next.kind === "ok") ({ rules, receivers } = next.value)
      else this.#additionFault = `${this.#options.file}: no room for receiver ${name}: ${next.error[0]}`
    }
    return { ...written, rules, receivers }
  }

  #readFile(): void {
    const { file, log, unusable } = this.#options
    if (file === undefined) return
    const version = versionOf(file)
    if (version === this.#versionSeen) return
    this.#versionSeen = version
    this.#fileFault = undefined
    // Only a file that was named with `--alerts` has to exist.
    if (version === undefined && file === defaultPaths.alerts) {
      this.#written = undefined
      return
    }
    const warn = (warning: string): void => log("warn", "alerts-file-doubtful", { file, warning })
    const text = readSecret(file, warn)
    const read = text.kind === "ok" ? readAlertFile(text.value, this.#config) : text
    if (read.kind === "ok") {
      this.#written = read.value
      for (const warning of read.value.warnings) warn(warning)
      return
    }
    // The previous rules stay, if there are any.
    this.#fileFault = text.kind === "ok" ? `${file}:${read.error}` : read.error
    if (version !== undefined || this.#written !== undefined) unusable(read.error)
  }
}

function isSamePlace(a: Receiver, b: Receiver): boolean {
  return destinationOf(a) === destinationOf(b)
}
