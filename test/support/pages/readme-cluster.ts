/**
 * A cluster with the names and addresses of the README's, for the commands of the manual. It has no systemd, so its service is
 * the virtual IP alone, and the witness is deployed from the operator's computer.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { waitFor } from "../cluster/waiting.ts"
import type { Workplace } from "../cluster/workplace.ts"
import type { Outcome } from "./machines.ts"
import { PageMachines } from "./machines.ts"
import type { Block } from "./pages.ts"

const machineNames = ["own", "a1", "a2"] as const

export class ReadmeCluster {
  readonly #workplace: Workplace
  readonly #machines: PageMachines
  /** What `quorumbeat witness deploy` printed. */
  #deployed = ""

  constructor(workplace: Workplace) {
    this.#workplace = workplace
    this.#machines = new PageMachines(workplace, machineNames)
  }

  async setUp(): Promise<void> {
    await this.#machines.start("*.example.workers.dev", {
      EDITOR: this.#makeEditor(),
      NODE_EXTRA_CA_CERTS: "",
    })
    // An operator whose witness has a certificate from a private CA does the same.
    const certificate = join(this.#workplace.directory, "https.pem")
    for (const name of machineNames)
      await this.#machines.must(
        name,
        `mkdir -p /etc/quorumbeat; cp ${certificate} /etc/quorumbeat/witness-ca.pem`,
      )
    for (const name of machineNames) await this.#machines.must(name, "apt install")
    this.#deployed = await this.#machines.deployWitness("quorumbeat witness deploy", ["a1", "a2"])
    // The manual's examples have the credential in the home directory.
    await this.#machines.must("own", "cp ~/.config/quorumbeat/cloudflare/*/*/operator.credential ~")
    const init = /quorumbeat init qbw1\S+/.exec(this.#deployed)?.[0] ?? ""
    const token = await this.#machines.tokenFrom("a1", init, ["office", "north", ""])
    await this.#machines.must("a2", `quorumbeat join ${token}`)
    for (const name of ["a1", "a2"] as const) await this.#machines.must(name, "systemctl start quorumbeat")
    await this.healthy()
    await this.#machines.must("a1", "quorumbeat service add ip 10.0.0.50/24 web")
    await this.healthy()
    const configuration = await this.#machines.must("a1", "cat /etc/quorumbeat/cluster.toml")
    await this.#machines.must("own", `cat >/etc/quorumbeat/cluster.toml <<'END'\n${configuration}END`)
  }

  /** A node needs some seconds from its start. */
  async healthy(): Promise<void> {
    let last = ""
    const timeout = { what: "a1 is healthy", limit: 30_000, interval: 1_000, instead: () => last }
    await waitFor(timeout, async () => {
      const { status, output } = await this.on("a1", "quorumbeat status")
      last = output
      return status === 0 || undefined
    })
  }

  /** Runs a block on each machine that its page names. */
  async run(block: Block): Promise<void> {
    await Promise.all(block.machines.map((name) => this.#runOn(name, block)))
  }

  async #runOn(name: string, { text, page, line }: Block): Promise<void> {
    // The pages have an example in place of the Worker's random name.
    const url = /https:\/\/[\w.-]+\.workers\.dev/g
    const { status, output } = await this.on(name, text.replace(url, this.#deployed.match(url)?.[0] ?? "$&"))
    if (status !== 0) throw new Error(`${page}:${line} on ${name}: status ${status}\n${output}`)
  }

  on(name: string, commands: string): Promise<Outcome> {
    return this.#machines.on(name, commands)
  }

  end(): Promise<void> {
    return this.#machines.end()
  }

  /** An operator's edit of a copy of the cluster's file: the next version, with another timing. */
  #makeEditor(): string {
    const script = `#!/bin/sh -e
version=$(sed -n 's/^version = \\([0-9]*\\).*/\\1/p' "$1")
sed -i "s/^version = .*/version = $((version + 1))/; s/^voice_ttl_ms = .*/voice_ttl_ms = 20000/" "$1"
`
    const path = join(this.#workplace.directory, "editor")
    writeFileSync(path, script, { mode: 0o755 })
    return path
  }
}
