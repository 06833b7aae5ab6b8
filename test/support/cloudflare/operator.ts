/** An operator's computer that deploys to a `MockCloudflare`, and can reach nothing else. */
import { type ChildProcess, spawn } from "node:child_process"
import { once } from "node:events"
import { mkdtempSync } from "node:fs"
import { join, resolve } from "node:path"
import type { Workplace } from "../cluster/workplace.ts"
import { accountId } from "./account.ts"
import type { MockCloudflare } from "./cloudflare.ts"

const root = resolve(import.meta.dirname, "../../..")

export interface Outcome {
  readonly status: number | null
  readonly output: string
}

export class Operator {
  readonly home: string
  readonly environment: Record<string, string | undefined>
  /** The program that was started last, and what it has printed so far. */
  running: ChildProcess | undefined
  output = ""
  readonly #program: string

  /** `authority` is the certificate file of the CA that the mock's certificates are from. */
  constructor({ directory, program }: Workplace, cloudflare: MockCloudflare, authority: string) {
    this.home = mkdtempSync(join(directory, "home-"))
    this.#program = program
    const own = { PATH: process.env.PATH, HOME: this.home, NODE_EXTRA_CA_CERTS: authority }
    this.environment = { ...own, ...cloudflare.environment }
  }

  quorumbeat(line: string, input = ""): Promise<Outcome> {
    const outcome = this.#run([process.execPath, this.#program, ...line.split(" ")])
    this.running?.stdin?.end(input)
    return outcome
  }

  /** The caller types into `running`. */
  atTerminal(line: string): Promise<Outcome> {
    return this.#run(["script", "-qfec", `${process.execPath} ${this.#program} ${line}`, "/dev/null"])
  }

  /** Runs the pinned wrangler on the project's wrangler.toml. Without its banner it looks for no update. */
  wrangler(words: readonly string[]): Promise<Outcome> {
    const program = join(root, "node_modules/wrangler/wrangler-dist/cli.js")
    const outcome = this.#run(
      [process.execPath, program, ...words, "--config", join(root, "wrangler.toml")],
      {
        CLOUDFLARE_ACCOUNT_ID: accountId,
        WRANGLER_SEND_METRICS: "false",
        WRANGLER_SEND_ERROR_REPORTS: "false",
        WRANGLER_HIDE_BANNER: "true",
        CI: "true",
      },
    )
    this.running?.stdin?.end()
    return outcome
  }

  async #run([program = "", ...words]: readonly string[], more = {}): Promise<Outcome> {
    const child = spawn(program, words, { cwd: this.home, env: { ...this.environment, ...more } })
    this.running = child
    this.output = ""
    child.stdin.on("error", () => undefined)
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (chunk) => {
        this.output += chunk
      })
    const [status] = await once(child, "close")
    return { status, output: this.output }
  }
}
