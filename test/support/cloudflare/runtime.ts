/** Runs an uploaded Worker in workerd, with the settings and bindings of its upload. */
import { type ChildProcess, spawn } from "node:child_process"
import { once } from "node:events"
import { mkdirSync, writeFileSync } from "node:fs"
import { createRequire } from "node:module"
import { join } from "node:path"
import type { Readable } from "node:stream"

export interface Binding {
  readonly type: string
  readonly name: string
  readonly text?: string
  readonly class_name?: string
}

export interface Upload {
  readonly code: string
  readonly compatibilityDate: string
  readonly compatibilityFlags: readonly string[]
  readonly bindings: readonly Binding[]
}

const workerd: string = createRequire(import.meta.url)("workerd").default
const quote = JSON.stringify

export class Runtime {
  readonly #folder: string
  readonly #reachable: readonly string[]
  readonly #authorities: readonly string[]
  #running: { readonly process: ChildProcess; readonly port: Promise<number> } | undefined

  /**
   * The objects' storage is in `folder`, and outlasts uploads. The Worker can connect only to `reachable`, and
   * trusts only the certificates in `authorities`.
   */
  constructor(folder: string, reachable: readonly string[] = [], authorities: readonly string[] = []) {
    this.#authorities = authorities
    this.#reachable = reachable
    this.#folder = folder
  }

  /** Starts workerd unless it is running. */
  port(upload: Upload): Promise<number> {
    if (this.#running !== undefined) return this.#running.port
    mkdirSync(join(this.#folder, "objects"), { recursive: true })
    writeFileSync(join(this.#folder, "main.js"), upload.code)
    writeFileSync(
      join(this.#folder, "workerd.capnp"),
      configuration(upload, this.#reachable, this.#authorities),
    )
    const process = spawn(workerd, ["serve", "workerd.capnp", "--control-fd=3"], {
      cwd: this.#folder,
      stdio: ["ignore", "inherit", "inherit", "pipe"],
    })
    const port = new Promise<number>((resolve, reject) => {
      ;(process.stdio[3] as Readable).once("data", (line) => resolve(JSON.parse(String(line)).port))
      process.once("exit", () => reject(new Error("workerd did not start")))
    })
    this.#running = { process, port }
    return port
  }

  async stop(): Promise<void> {
    const process = this.#running?.process
    this.#running = undefined
    if (process?.kill("SIGKILL")) await once(process, "exit")
  }
}

function configuration(
  { compatibilityDate, compatibilityFlags, bindings }: Upload,
  reachable: readonly string[],
  authorities: readonly string[],
): string {
  const classes = bindings.flatMap(({ class_name }) => class_name ?? [])
  const bound = bindings.flatMap(({ name, text, class_name }) => {
    if (class_name !== undefined)
      return `(name = ${quote(name)}, durableObjectNamespace = ${quote(class_name)})`
    return text === undefined ? [] : `(name = ${quote(name)}, text = ${quote(text)})`
  })
  return `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "main", worker = (
      modules = [(name = "main.js", esModule = embed "main.js")],
      compatibilityDate = ${quote(compatibilityDate)},
      compatibilityFlags = ${quote(compatibilityFlags)},
      durableObjectNamespaces = [${classes.map((name) => `(className = ${quote(name)}, uniqueKey = "key", enableSql = true)`)}],
      durableObjectStorage = (localDisk = "disk"),
      bindings = [${bound}],
    )),
    (name = "disk", disk = (path = "objects", writable = true)),
    (name = "internet", network = (allow = ${quote(reachable)}, tlsOptions = (trustedCertificates = ${quote(authorities)}))),
  ],
  sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "main")],
);
`
}
