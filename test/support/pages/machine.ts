/**
 * A machine for the commands of a page: a network namespace of `Namespaces`, with folders, a host name and processes of its
 * own (`machine.sh`). A command runs in a shell as the page has it. Everything on it ends with the machine.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { once } from "node:events"
import { closeSync, mkdirSync, openSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { childrenOf } from "../cluster/child.ts"
import type { Namespaces } from "../namespaces.ts"

export interface MachinePlan {
  readonly name: string
  readonly network: Namespaces
  /** Made here, for files of this machine. */
  readonly folder: string
  /** Appears as /opt/quorumbeat. */
  readonly program: string
  /** Lines for /etc/hosts. */
  readonly hosts: string
  readonly environment: Readonly<Record<string, string>>
}

export interface Outcome {
  readonly status: number | null
  readonly output: string
}

export class Machine {
  readonly name: string
  readonly #plan: MachinePlan
  readonly #holder: ChildProcess
  readonly #pid: number
  #commands = 0

  private constructor(plan: MachinePlan, holder: ChildProcess, pid: number) {
    this.name = plan.name
    this.#plan = plan
    this.#holder = holder
    this.#pid = pid
  }

  static async start(plan: MachinePlan): Promise<Machine> {
    const { name, network, folder, program, hosts } = plan
    mkdirSync(folder)
    const own = ["unshare", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc"]
    const script = ["sh", "-e", join(import.meta.dirname, "machine.sh"), name, folder, program, hosts]
    const holder = spawn("ip", ["netns", "exec", network.name(name), ...own, ...script], {
      stdio: ["pipe", "pipe", "inherit"],
    })
    const [answer] = await Promise.race([once(holder.stdout, "data"), once(holder, "exit")])
    const [pid] = childrenOf(holder.pid ?? 0)
    if (String(answer) !== "ready\n" || pid === undefined) throw new Error(`${name} did not start`)
    return new Machine(plan, holder, pid)
  }

  /** Runs `commands` in a shell that ends at the first failure. What they leave in the background goes on. */
  async run(commands: string): Promise<Outcome> {
    this.#commands += 1
    const logFile = join(this.#plan.folder, `${this.#commands}.log`)
    const log = openSync(logFile, "w")
    const enter = ["--target", String(this.#pid), "--mount", "--uts", "--net", "--pid"]
    const shell = spawn("nsenter", [...enter, "sh", "-ec", `cd; ${commands}`], {
      stdio: ["ignore", log, log],
      env: { ...process.env, ...this.#plan.environment, HOME: join(this.#plan.folder, "home") },
    })
    closeSync(log)
    const [status] = await once(shell, "exit")
    return { status, output: readFileSync(logFile, "utf8") }
  }

  /** Where this process finds a file of the machine. */
  path(file: string): string {
    return `/proc/${this.#pid}/root${file}`
  }

  /** As by a power cut. */
  async end(): Promise<void> {
    if (this.#holder.exitCode !== null || this.#holder.signalCode !== null) return
    const ended = once(this.#holder, "exit")
    this.#holder.kill("SIGKILL")
    await ended
  }
}
