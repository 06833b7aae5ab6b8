/**
 * An operator's computer and some hosts, on which nothing but Quorumbeat is installed. Everything that needs
 * the internet is replaced: /opt/quorumbeat is this program instead of a clone, and the witness is the one that
 * docs/how-to/set-up/witness.md runs, behind HTTPS, or one that is deployed to a mock of Cloudflare.
 */
import { execFileSync, spawn } from "node:child_process"
import { once } from "node:events"
import { closeSync, mkdirSync, openSync, readFileSync, symlinkSync, writeFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { fetchStatus } from "../../../node-agent/cli/agent-client.ts"
import { CommandFailure } from "../../../node-agent/host/output.ts"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { waitFor } from "../cluster/waiting.ts"
import type { Workplace } from "../cluster/workplace.ts"
import type { Machine } from "../machines/machine.ts"
import { Machines, type MachinesPlan } from "../machines/machines.ts"
import { blocksOf } from "./pages.ts"

/** `own` is the operator's computer, from which the witness is deployed. */
export const addresses = { own: "10.0.0.9", a1: "10.0.0.1", a2: "10.0.0.2", a3: "10.0.0.3" }
export type MachineName = keyof typeof addresses | "b1" | "b2" | "c1"

export interface Outcome {
  readonly status: number | null
  readonly output: string
}

export class PageMachines {
  readonly #workplace: Workplace
  readonly #machines: Machines
  #environment: Readonly<Record<string, string>> = {}
  #commands = 0

  /** With `sites`, the machines have addresses in the subnets of those. */
  constructor(
    workplace: Workplace,
    names: readonly MachineName[],
    { sites, disks }: Pick<MachinesPlan, "sites" | "disks"> = {},
  ) {
    this.#workplace = workplace
    this.#install()
    const own = ["quorumbeat*"]
    this.#machines = new Machines({
      names,
      folder: workplace.directory,
      ...(sites
        ? { sites }
        : { interfaces: (_, name) => [[`${addresses[name as keyof typeof addresses]}/24`]] }),
      disks: { ...disks, home: { isVolatile: true } },
      overlays: {
        "/etc": [...own, "hosts"],
        "/opt": own,
        "/run": own,
        "/usr/local/bin": own,
        "/var/lib": own,
      },
      setup: `mkdir /opt/quorumbeat
        mount --bind '${this.#file("installed")}' /opt/quorumbeat
        cp '${this.#file("hosts")}' /etc/hosts`,
    })
  }

  /** `witness` is the name of the witness's host, which the machines find at the operator's computer. */
  async start(witness: string, environment: Readonly<Record<string, string>> = {}): Promise<void> {
    const certificate = this.#file("https.pem")
    this.#environment = {
      PATH: `${this.#file("stand-ins")}:${process.env.PATH}`,
      NODE_EXTRA_CA_CERTS: certificate,
      CURL_CA_BUNDLE: certificate,
      ...environment,
    }
    this.#makeCertificate(witness)
    writeFileSync(this.#file("hosts"), `127.0.0.1 localhost\n${this.of("own").address} ${witness}\n`)
    await this.#machines.turnOn()
  }

  of(name: MachineName): Machine {
    return this.#machines.of(name)
  }

  /** Runs `commands` in a shell that exits at the first failure. What they leave in the background keeps running. */
  async on(name: string, commands: string): Promise<Outcome> {
    const machine = this.#machines.of(name)
    const logFile = machine.folder(`${++this.#commands}.log`)
    const log = openSync(logFile, "w")
    const [program = "", ...enter] = machine.inside
    const shell = spawn(program, [...enter, "sh", "-ec", `cd; ${commands}`], {
      stdio: ["ignore", log, log],
      env: { ...process.env, ...this.#environment, HOME: machine.folder("home") },
    })
    closeSync(log)
    const [status] = await once(shell, "exit")
    return { status, output: readFileSync(logFile, "utf8") }
  }

  /** The cluster status from a machine's agent. Undefined if none answers. */
  async status(name: MachineName): Promise<StatusAnswer | undefined> {
    if (!this.#machines.of(name).isOn) return undefined
    try {
      return await fetchStatus(this.#machines.of(name).path(defaultPaths.runtime))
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
    // A prompt is the only output that does not end its line.
    const prompted = 'until [ -n "$(tail -c 1 printed 2>/dev/null)" ]; do sleep 0.1; done'
    const next = 'while [ "$(wc -l <printed)" = "$lines" ]; do sleep 0.1; done'
    const typed = answers.map((answer) => `${prompted}; lines=$(wc -l <printed); echo '${answer}'; ${next}`)
    const input = [...typed, "exec tail -f typed"].join("; ")
    await this.must(
      name,
      `rm -f printed; : >typed; (${input}) | script -qfec '${command}' printed >/dev/null &`,
    )
    let printed = ""
    const timeout = { what: "a token is printed", limit: 40_000, interval: 200, instead: () => printed }
    return waitFor(timeout, async () => {
      printed = (await this.on(name, "cat printed")).output
      return /quorumbeat join (qb1[\w-]+)/.exec(printed)?.[1]
    })
  }

  /** Types one more line at the terminal of `tokenFrom`. */
  async type(name: MachineName, line: string): Promise<void> {
    await this.must(name, `echo '${line}' >>typed`)
  }

  /** On the operator's computer, with the keys that are in its home. */
  async startWitness(): Promise<void> {
    const [witness] = blocksOf("docs/how-to/set-up/witness.md").filter(({ text }) =>
      /^quorumbeat witness --/.test(text),
    )
    const proxy = [process.execPath, join(import.meta.dirname, "https-proxy.ts")]
    const files = ["https.pem", "https.key"].map((name) => this.#file(name))
    await this.must("own", `${[...proxy, ...files].join(" ")} 8787 & ${witness?.text.trim()} &`)
    await this.must("own", "until curl -fs http://127.0.0.1:8787/v1/health; do sleep 0.1; done")
  }

  /**
   * Runs `commands` on the operator's computer with a mock of Cloudflare, and returns what they print. The
   * machines `users` then find the deployed Worker. Start the machines with `*.example.workers.dev`.
   */
  async deployWitness(commands: string, users: readonly MachineName[]): Promise<string> {
    const mock = [process.execPath, join(import.meta.dirname, "../cloudflare/serve.ts")]
    const files = ["https.pem", "https.key", "cloudflare"].map((name) => this.#file(name))
    const environment = this.#file("cloudflare/environment")
    const printed = await this.must(
      "own",
      `${[...mock, ...files, this.of("own").address].join(" ")} &
      until [ -e ${environment} ]; do kill -0 $!; sleep 0.1; done
      . ${environment}; export NODE_EXTRA_CA_CERTS=${this.#file("https.pem")}
      ${commands}`,
    )
    const host = await this.must("own", "tail -n 1 /etc/hosts")
    for (const name of users) await this.must(name, `echo '${host.trim()}' >>/etc/hosts`)
    return printed
  }

  /** The command prefix for a program that uses only the machine's network. */
  onNetworkOf(name: MachineName): readonly string[] {
    return this.#machines.of(name).onNetwork
  }

  /** Simulates a power failure. */
  async cutPower(name: MachineName): Promise<void> {
    await this.#machines.of(name).turnOff()
  }

  /** Cuts the power, and puts an empty machine with the same name and address in the place of this one. */
  async replace(name: MachineName): Promise<void> {
    const machine = this.#machines.of(name)
    await machine.turnOff()
    machine.ip("link delete eth0")
    this.#machines.network.connect(name, [`${machine.address}/24`])
    await machine.turnOn()
  }

  async end(): Promise<void> {
    await this.#machines.remove()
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
    write("systemctl", '[ "$*" = "start quorumbeat" ]; quorumbeat agent & echo $! >~/agent.pid')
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
