/** A command that runs on a terminal, as an operator sees it. */
import type { ChildProcessWithoutNullStreams } from "node:child_process"
import { once } from "node:events"
import { stripVTControlCharacters } from "node:util"
import { waitFor } from "../cluster/waiting.ts"
import type { Outcome } from "../pages/machines.ts"

export class Terminal {
  readonly ended: Promise<Outcome>
  readonly #process: ChildProcessWithoutNullStreams
  #printed = ""
  #hasEnded = false
  /** How much of the output `shows` has passed. */
  #read = 0

  constructor(process: ChildProcessWithoutNullStreams) {
    this.#process = process
    process.stdin.on("error", () => undefined)
    for (const stream of [process.stdout, process.stderr])
      stream.setEncoding("utf8").on("data", (text: string) => {
        this.#printed += text
      })
    this.ended = once(process, "close").then(([status]) => {
      this.#hasEnded = true
      return { status, output: this.output }
    })
  }

  /** Without colours and cursor movements. */
  get output(): string {
    return stripVTControlCharacters(this.#printed).replaceAll("\r", "")
  }

  /** Waits for the next output that matches, and returns the match. */
  shows(wanted: string | RegExp): Promise<string> {
    return waitFor(
      { what: `the terminal shows ${wanted}`, limit: 120_000, instead: () => this.output },
      () => {
        const rest = this.output.slice(this.#read)
        const text = typeof wanted === "string" ? wanted : wanted.exec(rest)?.[0]
        if (text !== undefined && rest.includes(text)) {
          this.#read += rest.indexOf(text) + text.length
          return text
        }
        if (this.#hasEnded) throw new Error(`the command ended without showing ${wanted}:\n${this.output}`)
        return undefined
      },
    )
  }

  async answer(question: string | RegExp, line: string): Promise<void> {
    await this.shows(question)
    this.#process.stdin.write(`${line}\n`)
  }

  pressCtrlC(): void {
    this.#process.stdin.write("\x03")
  }
}
