/**
 * An operator's computer and some hosts, on which nothing but the program is installed, in network namespaces. What needs
 * the internet is replaced: /opt/quorumbeat is this program instead of a clone, and the witness is the one that
 * docs/installation.md runs, behind HTTPS, instead of the one that `npm run deploy` puts on Cloudflare.
 */
import { execFileSync } from "node:child_process"
import { mkdirSync, renameSync, symlinkSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { fetchStatus } from "../../../node-agent/cli/agent-client.ts"
import { CommandFailure } from "../../../node-agent/cli/command.ts"
import { defaultPaths } from "../../../node-agent/cli/paths.ts"
import type { StatusAnswer } from "../../../node-agent/host/control/api/local-api.ts"
import { waitFor } from "../cluster/waiting.ts"
import type { Workplace } from "../cluster/workplace.ts"
import { Namespaces } from "../namespaces.ts"
import { Machine, type Outcome } from "./machine.ts"
import { blocksOf } from "./pages.ts"

/** `own` is the operator's computer, from which the witness is deployed. */
export const addresses = { own: "10.0.0.9", a1: "10.0.0.1", a2: "10.0.0.2", a3: "10.0.0.3" }
export type MachineName = keyof typeof addresses

export class Machines {
  readonly #workplace: Workplace
  readonly #network: Namespaces
  readonly #names: readonly MachineName[]
  readonly #machines = new Map<MachineName, Machine>()
  #witness = ""
  #environment: Readonly<Record<string, string>> = {}

  /** `label`: as for `Namespaces`. */
  constructor(workplace: Workplace, label: string, names: readonly MachineName[]) {
    this.#workplace = workplace
    this.#names = names
    this.#network = new Namespaces(label)
    this.#install()
    for (const name of names) this.#network.add(name, [`${addresses[name]}/24`])
  }

  /** `witness` is the name of the witness's host, which the machines find at the operator's computer. */
  async start(witness: string, environment: Readonly<Record<string, string>> = {}): Promise<void> {
    this.#witness = witness
    this.#environment = environment
    this.#makeCertificate(witness)
    await Promise.all(this.#names.map((name) => this.#start(name)))
  }

  async on(name: string, commands: string): Promise<Outcome> {
    return this.#machine(name).run(commands)
  }

  /** What the agent of a machine says of its cluster. Undefined if none answers. */
  async status(name: MachineName): Promise<StatusAnswer | undefined> {
    try {
      return await fetchStatus(this.#machine(name).path(defaultPaths.runtime))
    } catch (cause) {
      if (cause instanceof CommandFailure) return undefined
      throw cause
    }
  }

  /** Returns what the commands print. Throws if one fails. */
  async must(name: MachineName, commands: string): Promise<string> {
    const { status, output } = await this.on(name, commands)
    if (status !== 0) throw new Error(`${commands} on ${name}: status ${status}\n${output}`)
    return output
  }

  /** Runs a command at a terminal, in the background, types the answers, and returns the token that it prints. */
  async tokenFrom(name: MachineName, command: string, answers: readonly string[]): Promise<string> {
    const typed = answers.map((answer) => `echo '${answer}'; sleep 0.3`)
    const input = ["sleep 2", ...typed, "exec tail -f typed"].join("; ")
    await this.must(
      name,
      `rm -f printed; : >typed; (${input}) | script -qfec '${command}' printed >/dev/null &`,
    )
    let printed = ""
    const patience = { what: "a token is printed", limit: 40_000, interval: 200, instead: () => printed }
    return waitFor(patience, async () => {
      printed = (await this.on(name, "cat printed")).output
      return /quorumbeat join (qb1[\w-]+)/.exec(printed)?.[1]
    })
  }

  /** Types one more line at the terminal of `tokenFrom`. */
  async type(name: MachineName, line: string): Promise<void> {
    await this.must(name, `echo '${line}' >>typed`)
  }

  #machine(name: string): Machine {
    const machine = this.#machines.get(name as MachineName)
    if (machine === undefined) throw new Error(`there is no machine ${name}`)
    return machine
  }

  /** On the operator's computer, with the keys that are in its home. */
  async startWitness(): Promise<void> {
    const [witness] = blocksOf("docs/installation.md").filter(({ text }) =>
      /^quorumbeat witness --/.test(text),
    )
    const proxy = [process.execPath, join(import.meta.dirname, "https-proxy.ts")]
    const files = ["https.pem", "https.key"].map((name) => this.#file(name))
    await this.must("own", `${[...proxy, ...files].join(" ")} 8787 & ${witness?.text.trim()} &`)
    await this.must("own", "until curl -fs http://127.0.0.1:8787/v1/health; do sleep 0.1; done")
  }

  /** What a program is started through that uses the machine's network and nothing else of it. */
  onNetworkOf(name: MachineName): readonly string[] {
    return ["ip", "netns", "exec", this.#network.name(name)]
  }

  /** As by a power cut. */
  async cutPower(name: MachineName): Promise<void> {
    await this.#machines.get(name)?.end()
  }

  /** Cuts the power, and puts an empty machine with the same name and address in the place of this one. */
  async replace(name: MachineName): Promise<void> {
    await this.cutPower(name)
    renameSync(this.#file(name), this.#file(`${name}-lost`))
    this.#network.run(name, "nft", ["flush", "ruleset"])
    this.#network.run(name, "ip", ["link", "delete", "eth0"])
    this.#network.connect(name, [`${addresses[name]}/24`])
    await this.#start(name)
  }

  async end(): Promise<void> {
    for (const machine of this.#machines.values()) await machine.end()
    this.#network.remove()
  }

  /** What a clone has in /opt/quorumbeat after `npm ci`, as far as the pages use it. */
  #install(): void {
    const installed = this.#file("installed")
    mkdirSync(installed)
    symlinkSync(dirname(this.#workplace.program), join(installed, "dist"))
    symlinkSync(join(import.meta.dirname, "../../../node_modules"), join(installed, "node_modules"))
    this.#makeStandIns()
  }

  /**
   * The machines have no systemd, and share the host's `/usr`. The package and its unit have a test of their own in the virtual
   * machine (`test/vm/guest-package.sh`).
   */
  #makeStandIns(): void {
    mkdirSync(this.#file("stand-ins"))
    const write = (name: string, script: string) =>
      writeFileSync(join(this.#file("stand-ins"), name), `#!/bin/sh -e\n${script}\n`, { mode: 0o755 })
    write("apt", "ln -s /opt/quorumbeat/dist/quorumbeat /usr/local/bin/quorumbeat")
    write("systemctl", '[ "$*" = "start quorumbeat" ]; quorumbeat agent &')
  }

  async #start(name: MachineName): Promise<void> {
    const certificate = this.#file("https.pem")
    const machine = await Machine.start({
      name,
      network: this.#network,
      folder: join(this.#workplace.directory, name),
      program: this.#file("installed"),
      hosts: `${addresses.own} ${this.#witness}`,
      environment: {
        PATH: `${this.#file("stand-ins")}:${process.env.PATH}`,
        NODE_EXTRA_CA_CERTS: certificate,
        CURL_CA_BUNDLE: certificate,
        ...this.#environment,
      },
    })
    this.#machines.set(name, machine)
  }

  #makeCertificate(host: string): void {
    const subject = ["-subj", `/CN=${host}`, "-addext", `subjectAltName=DNS:${host}`]
    const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
    const files = ["-keyout", this.#file("https.key"), "-out", this.#file("https.pem")]
    execFileSync("openssl", ["req", "-x509", ...key, ...subject, ...files], { stdio: "pipe" })
  }

  #file(name: string): string {
    return join(this.#workplace.directory, name)
  }
}
