/** The embedded witness as a process: `quorumbeat witness`, with workerd as its child. */
import { join } from "node:path"
import { Child } from "./child.ts"
import type { ClusterLayout } from "./layout.ts"
import { waitFor } from "./waiting.ts"

const startLimit = 15_000

export class Witness {
  /** `--receiver-key`, from the next start on. */
  receiverKeyFiles: readonly string[] = []
  /** `--key` and `--next-key`, from the next start on. */
  keyFile: string
  nextKeyFile: string | undefined
  readonly #layout: ClusterLayout
  #program: string
  #child: Child | undefined

  constructor(layout: ClusterLayout, program: string) {
    this.#layout = layout
    this.keyFile = layout.witnessKeyFile
    this.#program = program
  }

  get pid(): number | undefined {
    return this.#child?.pid
  }

  get isRunning(): boolean {
    return this.#child?.isRunning ?? false
  }

  /** Another build of the program, from the next start on. */
  install(program: string): void {
    this.#program = program
  }

  /** Resolves once it answers. */
  async start(): Promise<void> {
    const { witnessPort, witnessDirectory, credentialFile, directory, witnessUrl } = this.#layout
    const child = new Child({
      name: "witness",
      program: [
        ...[process.execPath, this.#program, "witness", "--listen", `127.0.0.1:${witnessPort}`],
        ...["--state-dir", witnessDirectory, "--key", this.keyFile, "--credential-file", credentialFile],
        ...(this.nextKeyFile === undefined ? [] : ["--next-key", this.nextKeyFile]),
        ...["--allow-private-receivers", "--posts-per-second", "100000"],
        ...this.receiverKeyFiles.flatMap((file) => ["--receiver-key", file]),
      ],
      logFile: join(directory, "witness.log"),
    })
    this.#child = child
    await waitFor(
      { what: "the witness answers", limit: startLimit, instead: () => child.lastWords() },
      async () => {
        if (!child.isRunning) throw new Error(`witness: ended: ${child.lastWords()}`)
        return (await isHealthy(witnessUrl)) || undefined
      },
    )
  }

  /** kill -9 of it and of workerd. */
  async kill(): Promise<void> {
    await this.#child?.kill()
  }
}

async function isHealthy(url: string): Promise<boolean> {
  try {
    return (await fetch(`${url}/v1/health`, { signal: AbortSignal.timeout(1_000) })).ok
  } catch {
    // Not up yet.
    return false
  }
}
