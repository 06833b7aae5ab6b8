/**
 * A Corosync cluster as Debian packages it, with corosync-qdevice, on machines of its own. Its third vote comes from the
 * original corosync-qnetd on a machine of its own, or from `quorumbeat qnetd` on each node.
 */
import { randomBytes } from "node:crypto"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import type { Child } from "../cluster/child.ts"
import type { Equipment, Machine } from "../machines/machine.ts"
import { Machines } from "../machines/machines.ts"
import type { Namespaces } from "../namespaces.ts"

export interface CorosyncPlan {
  readonly name: string
  readonly nodes: number
  readonly algorithm: "ffsplit" | "lms" | "2nodelms"
  /** Where corosync-qdevice finds its server. */
  readonly host: string
  /** A command whose success is the health check of its node. */
  readonly heuristic?: string
  /** corosync-qdevice and its server use TLS. */
  readonly isSecure?: boolean
  readonly directory: string
}

const own = ["quorumbeat", "corosync", "hosts"]
const equipment: Equipment = {
  overlays: { "/etc": own, "/var/lib": own, "/run": ["*"], "/dev/shm": ["*"] },
  setup: `mkdir -p /etc/corosync /etc/quorumbeat /var/lib/corosync /run/corosync /run/corosync-qdevice /run/corosync-qnetd /run/lock
    ln -s "$0/corosync.conf" /etc/corosync/corosync.conf
    echo 127.0.0.1 localhost >/etc/hosts`,
}

/** The machine without a node, for the witness or the original server. */
export const third = "w"
export const thirdAddress = "10.98.0.99"

export class CorosyncMachines {
  readonly plan: CorosyncPlan
  readonly namespaces: Namespaces
  readonly nodes: readonly string[]
  readonly #machines: Machines

  constructor(plan: CorosyncPlan) {
    this.plan = plan
    this.nodes = Array.from({ length: plan.nodes }, (_, index) => `n${index + 1}`)
    this.#machines = new Machines({
      ...{ ...equipment, names: [...this.nodes, third], folder: plan.directory },
      interfaces: (host, name) => [[`${name === third ? thirdAddress : addressOf(host - 1)}/24`]],
    })
    this.namespaces = this.#machines.network
    writeFileSync(this.file("authkey"), randomBytes(256), { mode: 0o400 })
    for (const node of this.nodes) writeFileSync(this.file(node, "corosync.conf"), this.#configuration(node))
  }

  async turnOn(): Promise<void> {
    await this.#machines.turnOn()
  }

  of(machine: string): Machine {
    return this.#machines.of(machine)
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

  start(machine: string, name: string, program: readonly string[]): Child {
    return this.of(machine).start(name, program, { environment: { TZ: "UTC" } })
  }

  startCorosync(node: string): void {
    this.start(node, "corosync", ["corosync", "-f", "-c", this.file(node, "corosync.conf")])
  }

  /** It is restarted when it exits, as under systemd. */
  startDevice(node: string): void {
    const again = "while :; do corosync-qdevice -f -d; echo ended; sleep 0.1; done"
    this.start(node, "qdevice", ["sh", "-c", again])
  }

  /** The quorum state that corosync reports; `undefined` while it does not answer. */
  quorum(node: string): Quorum | undefined {
    try {
      return quorumIn(this.of(node).run("corosync-quorumtool", "-s"))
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
    await this.#machines.remove()
  }
}

function addressOf(index: number): string {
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
