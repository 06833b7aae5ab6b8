/** The README's smallest real cluster, set up as the page says. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { waitFor } from "../cluster/waiting.ts"
import type { Workplace } from "../cluster/workplace.ts"
import type { Outcome } from "./machines.ts"
import { type MachineName, PageMachines } from "./machines.ts"
import { type Block, blocksOf } from "./pages.ts"

const machineNames = ["own", "a1", "a2"] as const

export class ReadmeCluster {
  readonly #workplace: Workplace
  readonly #machines: PageMachines
  /** Printed by `quorumbeat init`, for the page's TOKEN. */
  #token = ""
  /** What `quorumbeat witness deploy` printed. */
  #deployed = ""

  constructor(workplace: Workplace) {
    this.#workplace = workplace
    this.#machines = new PageMachines(workplace, machineNames)
  }

  /** All of README.md, in its order. */
  async setUp(): Promise<void> {
    const blocks = blocksOf("README.md")
    const questions = blocks.find(({ text }) => text.startsWith("Name of the cluster"))?.text ?? ""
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
    for (const block of blocks) {
      if (block.text === "quorumbeat witness deploy\n") await this.#deploy(block)
      else if (block.text === "quorumbeat init INVITATION\n") await this.#initialise(questions)
      else await this.run({ ...block, text: block.text.replace("TOKEN", this.#token) })
      // With systemd, the command returns when the agent is ready.
      if (block.text.startsWith("systemctl start"))
        await this.#machines.must(
          "a1",
          "until quorumbeat status --json; do [ $? != 3 ] && break; sleep 1; done",
        )
    }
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

  /** Simulates a power failure. */
  cutPower(name: MachineName): Promise<void> {
    return this.#machines.cutPower(name)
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

  async #deploy({ text }: Block): Promise<void> {
    this.#deployed = await this.#machines.deployWitness(text, ["a1", "a2"])
    // The manual's examples have the credential in the home directory.
    await this.#machines.must("own", "cp ~/.config/quorumbeat/cloudflare/*/*/operator.credential ~")
  }

  /** Types the answers that follow the page's questions. */
  async #initialise(questions: string): Promise<void> {
    const command = /quorumbeat init qbw1\S+/.exec(this.#deployed)?.[0] ?? ""
    const answers = questions
      .trimEnd()
      .split("\n")
      .map((line) => (/:$/.test(line) ? "" : (line.split(" ").at(-1) ?? "")))
    this.#token = await this.#machines.tokenFrom("a1", command, answers)
  }
}
