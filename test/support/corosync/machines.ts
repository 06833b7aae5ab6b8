/**
 * A Corosync cluster as Debian packages it, with corosync-qdevice, in network namespaces. Its third vote comes from the
 * original corosync-qnetd on a machine of its own, or from `quorumbeat qnetd` on each node.
 */
import { execFileSync } from "node:child_process"
import { randomBytes } from "node:crypto"
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { Child } from "../cluster/child.ts"
import { waitFor } from "../cluster/waiting.ts"
import { Namespaces } from "../namespaces.ts"

export interface CorosyncPlan {
  readonly name: string
  readonly nodes: number
  readonly algorithm: "ffsplit" | "lms" | "2nodelms"
  /** Where corosync-qdevice finds its server. */
  readonly host: string
  /** A program whose success speaks for its node. */
  readonly heuristic?: string
  /** corosync-qdevice and its server use TLS. */
  readonly isSecure?: boolean
  readonly directory: string
  /** At most four letters, unlike any other file's. */
  readonly label: string
}

/**
 * Gives a machine folders of its own. What the host has in /etc and /var/lib stays in reach, by links, except what belongs
 * to this machine.
 */
const ownFolders = `
for each in /etc /var/lib; do
  mkdir -p "$1$each"
  mount --rbind "$each" "$1$each"
  mount -t tmpfs none "$each"
  find "$1$each" -mindepth 1 -maxdepth 1 ! -name quorumbeat ! -name corosync ! -name hosts -exec ln -s -t "$each" {} +
done
mount -t tmpfs none /run
mount -t tmpfs none /dev/shm
mkdir -p /etc/corosync /etc/quorumbeat /var/lib/corosync /run/corosync /run/corosync-qdevice /run/corosync-qnetd /run/lock
echo 127.0.0.1 localhost >/etc/hosts
echo ready
exec sleep infinity`

/** The machine without a node, for the witness or the original server. */
export const third = "w"
export const thirdAddress = "10.98.0.99"

export class CorosyncMachines {
  readonly plan: CorosyncPlan
  readonly namespaces: Namespaces
  readonly nodes: readonly string[]
  /** Processes that keep the mounts of a machine. */
  readonly #holders = new Map<string, Child>()
  readonly #children = new Map<string, Child>()

  constructor(plan: CorosyncPlan) {
    this.plan = plan
    this.nodes = Array.from({ length: plan.nodes }, (_, index) => `n${index + 1}`)
    this.namespaces = new Namespaces(plan.label)
    this.#add(third, thirdAddress)
    writeFileSync(this.file("authkey"), randomBytes(256), { mode: 0o400 })
    for (const [index, node] of this.nodes.entries()) {
      this.#add(node, addressOf(index))
      writeFileSync(this.file(node, "corosync.conf"), this.#configuration(node))
    }
  }

  #add(machine: string, address: string): void {
    this.namespaces.add(machine, [`${address}/24`])
    mkdirSync(this.file(machine))
    const holder = new Child({
      name: `machine ${machine}`,
      program: [
        "ip",
        "netns",
        "exec",
        this.namespaces.name(machine),
        "sh",
        "-ec",
        ownFolders,
        "machine",
        this.file(machine),
      ],
      logFile: this.file(machine, "mounts"),
    })
    this.#holders.set(machine, holder)
  }

  /** Resolves once every machine has its mounts. */
  async prepared(): Promise<void> {
    for (const [machine, holder] of this.#holders)
      await waitFor({ what: `mounts of ${machine}`, limit: 10_000 }, () =>
        holder.lastWords().includes("ready") ? true : undefined,
      )
    for (const node of this.nodes)
      this.run(node, ["ln", "-sf", this.file(node, "corosync.conf"), "/etc/corosync/corosync.conf"])
  }

  file(...parts: readonly string[]): string {
    return join(this.plan.directory, ...parts)
  }

  #configuration(node: string): string {
    const { name, algorithm, host, isSecure = false, heuristic } = this.plan
    const heuristics =
      heuristic === undefined ? "" : `    heuristics {\n      mode: on\n      exec_own: ${heuristic}\n    }\n`
    const nodes = this.nodes.map(
      (each, index) =>
        `  node {\n    ring0_addr: ${addressOf(index)}\n    name: ${each}\n    nodeid: ${index + 1}\n  }\n`,
    )
    return `totem {
  version: 2
  cluster_name: ${name}
  config_version: 1
  transport: knet
  crypto_cipher: aes256
  crypto_hash: sha256
  keyfile: ${this.file("authkey")}
}
nodelist {
${nodes.join("")}}
quorum {
  provider: corosync_votequorum
  device {
    model: net
${algorithm === "lms" ? "" : "    votes: 1\n"}    net {
      host: ${host}
      algorithm: ${algorithm}
      tls: ${isSecure ? "required" : "off"}
    }
${heuristics}  }
}
logging {
  to_stderr: no
  to_syslog: no
  to_logfile: yes
  logfile: ${this.file(node, "log")}
  timestamp: hires
}
`
  }

  /** The command line that runs a program with the network and mounts of a machine. */
  inside(machine: string, program: readonly string[]): readonly string[] {
    return ["nsenter", "-t", String(this.#holders.get(machine)?.pid), "-n", "-m", ...program]
  }

  /** Standard output. Throws if the program fails. */
  run(machine: string, program: readonly string[]): string {
    const [executable = "", ...parameters] = this.inside(machine, program)
    return execFileSync(executable, parameters, { encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] })
  }

  succeeds(machine: string, program: readonly string[]): boolean {
    try {
      this.run(machine, program)
      return true
    } catch {
      return false
    }
  }

  start(machine: string, name: string, program: readonly string[]): Child {
    const child = new Child({
      name: `${name} of ${machine}`,
      program: this.inside(machine, program),
      logFile: this.file(machine, `${name}.log`),
      environment: { TZ: "UTC" },
    })
    this.#children.set(`${machine} ${name}`, child)
    return child
  }

  child(machine: string, name: string): Child {
    const child = this.#children.get(`${machine} ${name}`)
    if (child === undefined) throw new Error(`${machine} does not run ${name}`)
    return child
  }

  startCorosync(node: string): void {
    this.start(node, "corosync", ["corosync", "-f", "-c", this.file(node, "corosync.conf")])
  }

  /** As systemd does, it is started again when it ends. */
  startDevice(node: string): void {
    const again = "while :; do corosync-qdevice -f -d; echo ended; sleep 0.1; done"
    this.start(node, "qdevice", ["sh", "-c", again])
  }

  /** kill -9 of everything on a machine that was started there. */
  async kill(machine: string): Promise<void> {
    const there = [...this.#children].filter(([key]) => key.startsWith(`${machine} `))
    await Promise.all(there.map(([, child]) => child.kill()))
  }

  /** What corosync says about its quorum; `undefined` while it does not answer. */
  quorum(node: string): Quorum | undefined {
    try {
      return quorumIn(this.run(node, ["corosync-quorumtool", "-s"]))
    } catch (cause) {
      // Status 2 means that there is no quorum.
      const text = String((cause as { readonly stdout?: unknown }).stdout ?? "")
      return text.includes("Quorate:") ? quorumIn(text) : undefined
    }
  }

  logOf(node: string): string {
    return readFileSync(this.file(node, "log"), "utf8")
  }

  async close(): Promise<void> {
    await Promise.all([...this.#children.values()].map((child) => child.kill()))
    await Promise.all([...this.#holders.values()].map((child) => child.kill()))
    this.namespaces.remove()
  }
}

export function addressOf(index: number): string {
  return `10.98.0.${index + 1}`
}

export interface Quorum {
  readonly isQuorate: boolean
  readonly members: number
  /** Total votes, that of the device included. */
  readonly votes: number
}

function quorumIn(text: string): Quorum {
  const number = (label: string): number => Number(new RegExp(`${label}:\\s+(\\d+)`).exec(text)?.[1] ?? "0")
  return {
    isQuorate: /Quorate:\s+Yes/.test(text),
    members: number("Nodes"),
    votes: number("Total votes"),
  }
}
