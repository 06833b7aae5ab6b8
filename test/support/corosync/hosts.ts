/**
 * A running Corosync cluster without a quorum device, and an operator's computer, for the manual's pages.
 * Corosync, corosync-qdevice, sshd, pcs and Pacemaker are real. `apt` and `systemctl` are stand-ins. So is
 * Proxmox: /etc/pve is a shared folder, from which a loop on each node copies corosync.conf and reloads it.
 */
import { execFileSync, spawn } from "node:child_process"
import { randomBytes } from "node:crypto"
import { once } from "node:events"
import { chmodSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs"
import { userInfo } from "node:os"
import { dirname, join } from "node:path"
import { waitFor } from "../cluster/waiting.ts"
import type { Workplace } from "../cluster/workplace.ts"
import type { Machine } from "../machines/machine.ts"
import { Machines } from "../machines/machines.ts"
import type { Outcome } from "../pages/machines.ts"
import type { Block } from "../pages/pages.ts"

const names = ["n1", "n2", "n3", "own"]
const founders = ["n1", "n2"]
const addressOf = (name: string): string => `10.98.0.${names.indexOf(name) + 1}`
const home = userInfo().homedir
const limit = 90_000

export class CorosyncHosts {
  readonly machines: Machines
  readonly #directory: string
  readonly #isProxmox: boolean

  constructor({ directory, program }: Workplace, kind: "proxmox" | "pcs") {
    this.#directory = directory
    this.#isProxmox = kind === "proxmox"
    this.#writeFiles(program)
    const own = ["quorumbeat*", "corosync", "pacemaker", "pcsd"]
    this.machines = new Machines({
      ...{ names, folder: directory },
      overlays: {
        "/etc": [...own, "hosts", "resolv.conf", "pve", "ssh"],
        "/var/lib": own,
        "/var/log": own,
        [home]: [".*"],
        "/run": ["*"],
        "/dev/shm": ["*"],
        "/usr/local/bin": ["*"],
      },
      setup: `chmod 755 ${home} /etc /run /var/lib /var/log
        mkdir -p /etc/corosync /etc/pacemaker ${home}/.ssh /run/systemd/system /run/sshd /run/lock /run/corosync-qdevice
        mkdir -p /var/lib/corosync /var/lib/pcsd /var/log/pcsd /var/log/pacemaker /var/lib/pacemaker/cib
        mkdir /var/lib/pacemaker/cores /var/lib/pacemaker/pengine
        ln -s "$0" /var/log/lab
        cp '${this.file("hosts")}' /etc/hosts
        : >/etc/resolv.conf
        cp '${this.file("bin")}'/* /usr/local/bin
        mount --bind '${join(import.meta.dirname, "systemctl.sh")}' /usr/bin/systemctl`,
    })
  }

  file(...parts: readonly string[]): string {
    return join(this.#directory, ...parts)
  }

  of(name: string): Machine {
    return this.machines.of(name)
  }

  /** Resolves when n1 and n2 are quorate. */
  async start(): Promise<void> {
    await this.machines.turnOn()
    for (const name of founders) {
      await this.must(name, `cp ${this.file("authkey")} ${this.file("pve/corosync.conf")} /etc/corosync`)
      await this.must(name, "systemctl start corosync")
      if (this.#isProxmox) await this.#startProxmox(name)
    }
    await this.haveVotes(founders, 2)
  }

  /** Lets root on every node log in to these. */
  async allowSsh(...nodes: readonly string[]): Promise<void> {
    const key = this.file("ssh.key")
    const settings = [`HostKey=${key}`, `AuthorizedKeysFile=${key}.pub`, "StrictModes=no", "LogLevel=DEBUG"]
    for (const name of nodes) {
      const options = settings.flatMap((setting) => ["-o", setting])
      this.of(name).start("sshd", ["/usr/sbin/sshd", "-De", "-f", "/dev/null", ...options])
      await this.must(name, `install -m 600 ${key} ${home}/.ssh/id_ed25519`)
      if (!this.#isProxmox) await this.must(name, `echo "n? $(cat ${key}.pub)" >${home}/.ssh/known_hosts`)
      await this.must(name, "until ss -ltn | grep -q ':22 '; do sleep 0.1; done")
    }
  }

  /** Installs Quorumbeat on these nodes, and runs a witness on the operator's computer. Returns an invitation. */
  async startWitness(nodes: readonly string[]): Promise<string> {
    for (const name of [...nodes, "own"]) await this.must(name, "apt install quorumbeat")
    this.of("own").start("witness", [
      "/usr/local/bin/quorumbeat",
      "witness",
      "serve",
      "--url",
      "https://own:8787",
    ])
    await this.must("own", "until ss -ltn | grep -q :8787; do sleep 0.1; done")
    return /qbw1\.[\w-]+/.exec(await this.must("own", "quorumbeat witness invite"))?.[0] ?? ""
  }

  /** As `pcs host auth` leaves them, with tokens instead of a password. */
  async startPcs(): Promise<void> {
    const nodes = [...founders, "n3"]
    // Pacemaker's own user reads /etc through these folders.
    for (const folder of [this.file(), this.file(".."), this.file("../..")])
      chmodSync(folder, statSync(folder).mode | 0o011)
    for (const name of nodes)
      await this.must(name, "chown -R hacluster:haclient /var/lib/pacemaker /var/log/pacemaker")
    for (const name of founders) await this.must(name, "systemctl start pacemaker")
    await this.must(
      "n1",
      "timeout 30 sh -c 'until cibadmin -Q; do sleep 1; done' || { tail /var/log/*/pacemaker.log; exit 1; }",
    )
    writeFileSync(this.file("token"), randomBytes(16).toString("hex"))
    for (const name of nodes) {
      await this.must(name, `pcs pcsd accept_token ${this.file("token")}`)
      await this.must(name, `pcs host auth ${nodes.join(" ")} --token ${this.file("token")}`)
      this.of(name).start("pcsd-ruby", ["env", "RACK_ENV=production", "/usr/share/pcsd/pcsd"])
      this.of(name).start("pcsd", ["/usr/sbin/pcsd"])
    }
    await this.until("n1", `pcs status pcsd ${nodes.join(" ")}`)
  }

  /** Repeats `commands` until they succeed. */
  async until(name: string, commands: string): Promise<void> {
    let outcome: Outcome | undefined
    await waitFor(
      { what: commands, limit, interval: 1_000, instead: () => outcome?.output ?? "" },
      async () => {
        outcome = await this.on(name, commands)
        return outcome.status === 0 || undefined
      },
    )
  }

  /** Runs `commands` as root, in a shell that exits at the first failure. */
  async on(name: string, commands: string): Promise<Outcome> {
    const [program = "", ...enter] = this.of(name).inside
    const env = { PATH: "/usr/local/bin:/usr/sbin:/usr/bin", HOME: home, LANG: "C.UTF-8" }
    const shell = spawn(
      program,
      [...enter, "sh", "-ec", `cd; exec 2>&1; [ ! -e .profile ] || . ./.profile; ${commands}`],
      {
        stdio: ["ignore", "pipe", "inherit"],
        env,
      },
    )
    let output = ""
    shell.stdout.on("data", (chunk) => {
      output += chunk
    })
    const [status] = await once(shell, "close")
    return { status, output }
  }

  async must(name: string, commands: string): Promise<string> {
    const { status, output } = await this.on(name, commands)
    if (status !== 0) throw new Error(`${commands} on ${name}: status ${status}\n${output}`)
    return output
  }

  /**
   * Runs the blocks of a page that name their machines, with the invitation and token that earlier commands
   * printed. Returns the output of each command.
   */
  async follow(blocks: readonly Block[], printed = ""): Promise<readonly string[]> {
    const outputs: string[] = []
    for (const { text, machines } of blocks)
      for (const name of machines)
        for (const line of text.trim().split("\n")) {
          const last = (pattern: RegExp): string =>
            [printed, ...outputs].join("\n").match(pattern)?.at(-1) ?? ""
          const command = line
            .replace("INVITATION", last(/qbw1\.[\w-]+/g))
            .replace("TOKEN", last(/qbq1[\w-]+/g))
          outputs.push(await this.must(name, command))
        }
    return outputs
  }

  /** What the services, ssh and sshd of a node have logged. */
  logsOf(name: string): string {
    const logs = readdirSync(this.file(name)).filter((each) => each.endsWith(".log"))
    return logs.map((each) => readFileSync(this.file(name, each), "utf8")).join("\n")
  }

  /** Waits until each of the nodes is quorate with this number of votes. */
  async haveVotes(nodes: readonly string[], votes: number): Promise<void> {
    for (const name of nodes) {
      let output = ""
      await waitFor(
        { what: `${votes} votes on ${name}`, limit, interval: 250, instead: () => output },
        async () => {
          output = (await this.on(name, "corosync-quorumtool -s")).output
          return new RegExp(`Quorate: +Yes.*Total votes: +${votes}\\b`, "s").test(output) || undefined
        },
      )
    }
  }

  async #startProxmox(name: string): Promise<void> {
    await this.must(name, `mkdir /etc/pve; mount --bind ${this.file("pve")} /etc/pve`)
    const [shared, own] = ["/etc/pve/corosync.conf", "/etc/corosync/corosync.conf"]
    const copy = `cp ${shared} ${own}.tmp; mv ${own}.tmp ${own}; sleep 0.5; corosync-cfgtool -R`
    this.of(name).start("pmxcfs", [
      "sh",
      "-c",
      `while sleep 0.3; do cmp -s ${shared} ${own} || { ${copy}; }; done`,
    ])
    await this.allowSsh(name)
  }

  #writeFiles(program: string): void {
    const write = (path: string, text: string | Buffer, mode = 0o644): void => {
      mkdirSync(dirname(this.file(path)), { recursive: true })
      writeFileSync(this.file(path), text, { mode })
    }
    const script = (path: string, text: string): void => write(path, `#!/bin/sh -e\n${text}\n`, 0o755)
    script("quorumbeat", `exec '${process.execPath}' '${program}' "$@"`)
    script("bin/apt", `cp '${this.file("quorumbeat")}' /usr/local/bin`)
    script("bin/ssh", 'echo "$*" >>/var/log/lab/ssh-arguments.log; exec /usr/bin/ssh "$@"')
    // Proxmox nodes cannot resolve each other's names.
    const hosts = this.#isProxmox ? [] : names.map((name) => `${addressOf(name)} ${name}\n`)
    write("hosts", `127.0.0.1 localhost\n${hosts.join("")}`)
    write("authkey", randomBytes(256), 0o400)
    write("pve/corosync.conf", this.#configuration())
    execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", this.file("ssh.key")])
    const hostKey = readFileSync(this.file("ssh.key.pub"), "utf8")
    for (const name of founders) write(`pve/nodes/${name}/ssh_known_hosts`, `${name} ${hostKey}`)
    const members = founders.map((name) => [name, { online: 1, ip: addressOf(name) }])
    write("pve/.members", JSON.stringify({ nodelist: Object.fromEntries(members) }))
  }

  /** As Proxmox or pcs writes it. */
  #configuration(): string {
    const either = (proxmox: string, pcs: string): string => (this.#isProxmox ? proxmox : pcs)
    const nodes = founders.map(
      (name, index) => `  node {
    name: ${name}
    nodeid: ${index + 1}
${either("    quorum_votes: 1\n", "")}    ring0_addr: ${addressOf(name)}
  }
`,
    )
    return `logging {
  to_stderr: yes
  to_syslog: no
}
system {
  move_to_root_cgroup: no
  sched_rr: no
}
nodelist {
${nodes.join("")}}
quorum {
  provider: corosync_votequorum
${either("", "  two_node: 1\n")}}
totem {
  cluster_name: office
${either("  config_version: 2\n", "")}  transport: knet
  crypto_cipher: aes256
  crypto_hash: sha256
  version: 2
}
`
  }
}
