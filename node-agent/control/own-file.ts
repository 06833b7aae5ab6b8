/**
 * Compares `cluster.toml` with the active configuration (SPEC LC11), so that no operator mistakes an edited
 * file for the cluster's configuration.
 *
 * The file is read only after a change, and parsed only if its text differs.
 */

import { statSync } from "node:fs"
import { fileDifferences } from "../../protocol/configuration/change/texts.ts"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { codeOf, reasonOf } from "../../protocol/result.ts"
import { readDocument } from "../host/files/configuration-document.ts"
import { loadConfigFile } from "../host/files/toml-file.ts"
import { readOptional } from "../host/kernel/optional-files.ts"
import { kinds } from "../resources/kinds.ts"
import type { Configured } from "./active-configuration.ts"

export interface RunningConfiguration {
  readonly config: ClusterConfig
  /** The text of the file that it came from. */
  readonly text: string
}

export class OwnFile {
  readonly #path: string
  readonly #changed: (differences: readonly string[]) => void
  #running: RunningConfiguration
  /** The state at the last comparison. */
  #compared = ""
  #seen = ""
  #lastReport = ""

  constructor(
    path: string,
    running: RunningConfiguration,
    changed: (differences: readonly string[]) => void,
  ) {
    this.#path = path
    this.#running = running
    this.#changed = changed
  }

  /** A live change became active, and the agent is about to replace the file. */
  configure(running: RunningConfiguration): void {
    this.#running = running
  }

  /**
   * Called every second. A change is evaluated only when a second check sees it, because the agent or an
   * editor may be about to replace the file.
   */
  check(): void {
    const state = `${this.#running.config.checksum} ${this.#stamp()}`
    const isSettled = state === this.#seen
    this.#seen = state
    if (!isSettled || state === this.#compared) return
    this.#compared = state
    const found = this.#differences()
    const text = found.join("\n")
    if (text === this.#lastReport) return
    this.#lastReport = text
    this.#changed(found)
  }

  #stamp(): string {
    try {
      const { ino, size, mtimeMs } = statSync(this.#path)
      return `${ino} ${size} ${mtimeMs}`
    } catch (cause) {
      return codeOf(cause) ?? reasonOf(cause)
    }
  }

  #differences(): readonly string[] {
    const { config, text } = this.#running
    if (readOptional(this.#path) === text) return []
    const own = loadConfigFile(this.#path)
    return own.kind === "ok"
      ? fileDifferences(own.value, config, kinds)
      : [`the agent would not start with it: ${own.error[0]}`]
  }
}

export function runningConfiguration({ config, document }: Configured): RunningConfiguration {
  return { config, text: readDocument(document)?.text ?? "" }
}
