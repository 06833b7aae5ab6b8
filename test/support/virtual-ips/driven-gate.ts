/** A gate in a namespace, driven line by line (`gate-driver.ts`). Exits with the test that created it. */
import type { ChildProcess } from "node:child_process"
import { join } from "node:path"
import { createInterface } from "node:readline"
import { onTestFinished } from "vitest"
import type { Namespaces } from "../namespaces.ts"

export interface DrivenGatePlan {
  readonly network: Namespaces
  readonly machine: string
  /** The virtual IPs. */
  readonly addresses: readonly string[]
  /** `old-kernel`: the kernel answers as Linux 5.11 does. `broken-`: it misunderstands a rule. */
  readonly mode?: "owned" | "unowned" | "old-kernel" | "no-native" | "no-fib" | `broken-${string}`
}

export class DrivenGate {
  readonly child: ChildProcess
  readonly #lines: string[] = []
  #waiting: (() => void) | undefined

  constructor({ network, machine, addresses, mode = "owned" }: DrivenGatePlan) {
    const program = join(import.meta.dirname, "gate-driver.ts")
    this.child = network.spawn(machine, process.execPath, [program, mode, ...addresses])
    onTestFinished(() => this.end())
    if (this.child.stdout === null) throw new Error("no standard output")
    createInterface({ input: this.child.stdout }).on("line", (line) => {
      this.#lines.push(line)
      this.#waiting?.()
    })
  }

  async line(): Promise<string> {
    while (this.#lines.length === 0) {
      await new Promise<void>((resolve) => {
        this.#waiting = resolve
      })
    }
    return this.#lines.shift() ?? ""
  }

  async says(command: string): Promise<string> {
    this.child.stdin?.write(`${command}\n`)
    return this.line()
  }

  async end(): Promise<void> {
    if (this.child.exitCode !== null || this.child.signalCode !== null) return
    await new Promise((resolve) => {
      this.child.once("exit", resolve)
      this.child.kill("SIGKILL")
    })
  }
}
