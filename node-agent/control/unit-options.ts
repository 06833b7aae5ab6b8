/**
 * Checks the options in /etc/default/quorumbeat after an edit, because the unit reads them only at its next
 * start (SPEC H25). A process of its own does what `quorumbeat agent` does before it starts.
 */
import { execFile } from "node:child_process"
import { readOptional } from "../host/kernel/optional-files.ts"
import { exitStatus } from "../host/output.ts"
import { ownProgram } from "./start.ts"

/** In ms. Options that did not pass are checked again, because they may name a file that was missing. */
const retryInterval = 60_000

export class UnitOptions {
  readonly #file: string
  /** Those of this run, or the last ones that passed. */
  #good = process.env.QUORUMBEAT_OPTIONS ?? ""
  #tried: { readonly options: string; readonly at: number } | undefined
  /** Why the agent would not start. */
  problem: string | undefined

  constructor(file: string) {
    this.#file = file
  }

  check(): void {
    const options = optionsIn(readOptional(this.#file) ?? "")
    if (options === this.#tried?.options && performance.now() < this.#tried.at + retryInterval) return
    this.#tried = { options, at: performance.now() }
    if (options === this.#good) {
      this.problem = undefined
      return
    }
    const [program = process.execPath, ...first] = ownProgram()
    const words = (options.match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? []).map(unquoted)
    execFile(program, [...first, "start-check", ...words], { timeout: retryInterval }, (cause, _, errors) => {
      if (options !== this.#tried?.options) return
      if (cause === null) {
        this.#good = options
        this.problem = undefined
      } else if (cause.code === exitStatus.usage) this.problem = `${this.#file}: ${errors.split("\n")[0]}`
    })
  }
}

/** The last assignment counts. It continues inside quotes and after a backslash (systemd.exec(5)). */
function optionsIn(text: string): string {
  const assignments = text
    .replaceAll("\\\n", "")
    .matchAll(/^[ \t]*QUORUMBEAT_OPTIONS[ \t]*=[ \t]*(?:"((?:\\.|[^"\\])*)"?|'([^']*)'?)?(.*)/gm)
  const [, double, single = "", rest = ""] = [...assignments].at(-1) ?? []
  return (double?.replace(/\\(["\\`$])/g, "$1") ?? single) + rest.trim()
}

function unquoted(word: string): string {
  return word.replace(/"([^"]*)"|'([^']*)'/g, "$1$2")
}
