/** A real witness (workerd) and a node that only posts what a test specifies, which is enough to test notifications. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, beforeAll } from "vitest"
import { loadConfigFile } from "../../../node-agent/host/files/toml-file.ts"
import { callWitness } from "../../../node-agent/host/witness/api.ts"
import { wallTime } from "../../../protocol/units.ts"
import { run } from "../../support/cluster/child.ts"
import { Cluster } from "../../support/cluster/cluster.ts"
import { type Poster, posterOf, unwrap } from "../../support/cluster/poster.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"

/** Hooks for the current `describe`. The witness is not started. */
export function useAlertLab(name: string): AlertLab {
  const lab = new AlertLab(name)
  beforeAll(() => lab.open())
  afterAll(() => lab.close())
  return lab
}

class AlertLab {
  readonly #name: string
  #workplace: Workplace | undefined
  #cluster: Cluster | undefined
  #poster: Poster | undefined
  #serial = 0

  constructor(name: string) {
    this.#name = name
  }

  get cluster(): Cluster {
    if (this.#cluster === undefined) throw new Error("the cluster is not prepared")
    return this.#cluster
  }

  get directory(): string {
    return this.cluster.layout.directory
  }

  async open(): Promise<void> {
    this.#workplace = await createWorkplace(this.#name)
    const { directory, program } = this.#workplace
    this.#cluster = await Cluster.prepare({
      ...{ name: this.#name, directory, program, profile: "industrial", timings: {}, hasWitness: true },
      trace: false,
      sites: [{ name: "a", nodes: ["a1"] }],
    })
  }

  /** Up, and known to the node. */
  async startWitness(): Promise<void> {
    const { cluster } = this
    await cluster.startWitness()
    const [node] = cluster.layout.nodes
    if (node === undefined) throw new Error("the cluster has no node")
    this.#poster = posterOf(unwrap(loadConfigFile(cluster.layout.configFile)), node)
    await this.#poster.post()
  }

  get poster(): Poster {
    if (this.#poster === undefined) throw new Error("the witness is not started")
    return this.#poster
  }

  async restartWitness(): Promise<void> {
    await this.cluster.witness.kill()
    await this.cluster.witness.start()
  }

  async close(): Promise<void> {
    await this.#poster?.close()
    await this.#cluster?.end()
    if (this.#workplace !== undefined) removeWorkplace(this.#workplace)
  }

  /** `quorumbeat alerts ...`, as an operator; what it prints. */
  alerts(...words: readonly string[]): Promise<string> {
    const { configFile, credentialFile } = this.cluster.layout
    const options = ["--config", configFile, "--credential-file", credentialFile]
    return this.cluster.quorumbeat("alerts", ...words, ...options)
  }

  /** Like `alerts`, for a command that must exit with 1. */
  failingAlerts(...words: readonly string[]): Promise<string> {
    const { configFile, credentialFile } = this.cluster.layout
    const options = ["--config", configFile, "--credential-file", credentialFile]
    return run([process.execPath, this.#workplace?.program ?? "", "alerts", ...words, ...options], [1])
  }

  /** The witness's response to `quorumbeat alerts`, without a process for each question. */
  async ask(path: string): Promise<unknown> {
    const { witnessUrl: url, name: cluster, credentialFile } = this.cluster.layout
    const credential = readFileSync(credentialFile, "utf8").trim()
    return unwrap(await callWitness({ url, cluster, credential }, { method: "GET", path: `/alerts/${path}` }))
  }

  apply(rules: string): Promise<string> {
    const file = join(this.directory, "rules.toml")
    writeFileSync(file, rules)
    return this.alerts("apply", file)
  }

  /** A critical event of the node, each time another one. */
  async report(kind: string, subject: string): Promise<void> {
    await this.poster.post([{ ...this.#event(kind, subject), severity: "critical" }])
  }

  #event(kind: string, subject: string) {
    this.#serial += 1
    const at = wallTime(Date.now())
    return { id: `${this.#name}${this.#serial}`, kind, subject, severity: "info", at, detail: "" } as const
  }
}
