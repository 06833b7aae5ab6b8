/**
 * Machines for databases, joined by a switch, or at several sites with a WAN between them. Each has a network, processes,
 * a host name and disks of its own. When its first process is killed, everything on it ends, as when the power fails. What was
 * written to its disks stays.
 */
import { execFileSync } from "node:child_process"
import { chmodSync, chownSync, mkdirSync, readdirSync, readFileSync, readlinkSync, statSync } from "node:fs"
import { join } from "node:path"
import { ownerOf } from "../../../node-agent/resources/postgresql/owner.ts"
import { Child, childrenOf, commandLine } from "../cluster/child.ts"
import type { SitePlan } from "../cluster/layout.ts"
import { waitFor } from "../cluster/waiting.ts"
import { Wan } from "../machines/wan.ts"
import { Namespaces } from "../namespaces.ts"

/** Folders of Debian's package, and where each machine has its own instead. */
const places = {
  data: "/var/lib/postgresql",
  configuration: "/etc/postgresql",
  log: "/var/log/postgresql",
  sockets: "/run/postgresql",
}

export type Folder = keyof typeof places

/** The first process of a machine. It collects the processes whose parent has ended. */
const first = 'while :; do sleep 1000 & wait "$!"; done'

export interface MachinesPlan {
  /** At most four letters, unlike those of other networks. */
  readonly label: string
  readonly names: readonly string[]
  /** For their disks and logs. The user of PostgreSQL gets access through the two folders above. */
  readonly folder: string
  /** For the data of each, which are in memory. */
  readonly diskMegabytes: number
  /** Machines that are at none of them are at the third location. Without sites, all are at one switch. */
  readonly sites?: readonly SitePlan[]
  /** Time in ms from one location to another and back (10). */
  readonly roundTrip?: number
}

/** The location beside the sites: of a witness, a third member of etcd, and applications. */
export const third = "third"

/** Site `a` with the nodes `a1`, `a2` and so on, and site `b` likewise. */
export function twoSites(nodesPerSite: number): { names: readonly string[]; sites: readonly SitePlan[] } {
  const sites = ["a", "b"].map((name) => {
    return { name, nodes: Array.from({ length: nodesPerSite }, (_, index) => `${name}${index + 1}`) }
  })
  return { names: sites.flatMap(({ nodes }) => nodes), sites }
}

export class Machines {
  readonly network: Namespaces
  readonly all: readonly Machine[]
  /** Machines at one switch are one site. */
  readonly sites: readonly SitePlan[]
  readonly #wan: Wan | undefined
  /** The last number of the next guest's address. */
  #guest = 250

  constructor({ label, names, folder, diskMegabytes, sites, roundTrip = 10 }: MachinesPlan) {
    mkdirSync(folder, { recursive: true })
    chmodSync(join(folder, ".."), 0o755)
    const temporary = join(folder, "../..")
    chmodSync(temporary, statSync(temporary).mode | 0o011)
    this.network = new Namespaces(label)
    this.sites = sites ?? [{ name: "a", nodes: names }]
    const locations = [...this.sites.map(({ name }) => name), third]
    this.#wan = sites === undefined ? undefined : new Wan(this.network, { locations, roundTrip, folder })
    this.all = names.map((name, index) => {
      const location = this.sites.find(({ nodes }) => nodes.includes(name))?.name ?? third
      const address = this.#address(location, index + 1)
      return new Machine(this.network, this.#wan, { name, location, address, folder: join(folder, name) })
    })
    const { user, group } = ownerOf("/")
    for (const machine of this.all) {
      const options = `size=${diskMegabytes}m,uid=${user},gid=${group},mode=755`
      execFileSync("mount", ["-t", "tmpfs", "-o", options, "none", machine.folder("data")])
    }
  }

  of(name: string): Machine {
    const machine = this.all.find((each) => each.name === name)
    if (machine === undefined) throw new Error(`no machine ${name}`)
    return machine
  }

  /** The machines of a site, or of the third location. */
  at(location: string): readonly Machine[] {
    return this.all.filter((each) => each.location === location)
  }

  /** The machines of all sites. */
  get nodes(): readonly Machine[] {
    return this.all.filter(({ location }) => location !== third)
  }

  get hasWan(): boolean {
    return this.#wan !== undefined
  }

  get wan(): Wan {
    if (this.#wan === undefined) throw new Error("all machines are at one switch")
    return this.#wan
  }

  /** A network namespace without disks, for example for a client. Returns its address. */
  addGuest(name: string, location: string): string {
    const address = this.#address(location, this.#guest--)
    this.network.add(name, [`${address}/24`])
    this.#wan?.attach(name, location)
    return address
  }

  #address(location: string, host: number): string {
    return this.#wan?.address(location, host) ?? `10.98.0.${host}`
  }

  async remove(): Promise<void> {
    await Promise.all(this.all.map((machine) => machine.turnOff()))
    await this.#wan?.end()
    for (const machine of this.all) execFileSync("umount", ["--lazy", machine.folder("data")])
    this.network.remove()
  }
}

interface MachinePlan {
  readonly name: string
  readonly location: string
  readonly address: string
  readonly folder: string
}

export class Machine {
  readonly name: string
  /** Its site, or `third`. */
  readonly location: string
  readonly address: string
  readonly #network: Namespaces
  readonly #wan: Wan | undefined
  readonly #folder: string
  #shell: Child | undefined

  constructor(network: Namespaces, wan: Wan | undefined, { name, location, address, folder }: MachinePlan) {
    this.location = location
    this.#wan = wan
    this.name = name
    this.address = address
    this.#network = network
    this.#folder = folder
    const { user, group } = ownerOf("/")
    for (const [own, place] of Object.entries(places)) {
      mkdirSync(place, { recursive: true })
      mkdirSync(join(folder, own), { recursive: true })
      chownSync(join(folder, own), user, group)
    }
    network.add(name, [`${address}/24`])
  }

  /** Where a folder of this machine is for programs outside. */
  folder(name: Folder): string {
    return join(this.#folder, name)
  }

  /** Resolves when programs can be started on it. */
  async turnOn(): Promise<void> {
    const mounts = Object.entries(places).map(([own, place]) => `mount --bind "$0/${own}" ${place}`)
    // As /run on a real machine, it is empty after a start.
    const clean = 'find "$0/sockets" -mindepth 1 -delete'
    const start = [clean, ...mounts, `hostname ${this.name}`, `exec bash -c '${first}'`].join(" && ")
    const own = ["unshare", "--pid", "--uts", "--fork", "--kill-child=KILL", "--mount-proc"]
    this.#network.plug(this.name)
    this.#wan?.attach(this.name, this.location)
    const shell = new Child({
      name: this.name,
      program: [
        "ip",
        "netns",
        "exec",
        this.#network.name(this.name),
        ...own,
        "sh",
        "-c",
        start,
        this.#folder,
      ],
      logFile: join(this.#folder, "machine.log"),
    })
    this.#shell = shell
    await waitFor({ what: `${this.name} is on`, limit: 30_000, interval: 5 }, () => {
      if (!shell.isRunning) throw new Error(`${this.name}: ${shell.lastWords()}`)
      return commandName(this.#first) === "bash" || undefined
    })
    await this.#wan?.ready()
  }

  /**
   * The power fails. The cable goes first, because the kernel would otherwise tell the other machines that the
   * connections have ended. Resolves when all processes have ended.
   */
  async turnOff(): Promise<void> {
    if (!this.isOn) return
    this.#network.unplug(this.name)
    process.kill(this.#first, "SIGKILL")
    await this.#shell?.ended
    this.#forget()
  }

  get isOn(): boolean {
    return this.#shell?.isRunning ?? false
  }

  /** What a program outside is started through to run on this machine. */
  get inside(): readonly string[] {
    return ["nsenter", "--target", String(this.#first), "--net", "--mount", "--pid", "--uts", "--"]
  }

  /** Runs a program on it to its end. Returns what it has printed. */
  run(...program: readonly string[]): string {
    const [name = "", ...parameters] = [...this.inside, ...program]
    return execFileSync(name, parameters, { encoding: "utf8", stdio: ["ignore", "pipe", "pipe"], cwd: "/" })
  }

  /** Everything that runs on it but its first process, by the ids that this program sees. */
  processes(): readonly number[] {
    const own = namespaceOf(this.#first)
    return readdirSync("/proc")
      .map(Number)
      .filter((pid) => pid > 0 && pid !== this.#first && namespaceOf(pid) === own)
  }

  /** Those of the database server. */
  serverProcesses(): readonly number[] {
    return this.processes().filter((pid) => commandName(pid) === "postgres")
  }

  /** The first process of the database server. */
  get server(): number {
    const found = this.serverProcesses().find((pid) => commandLine(pid).includes("-D"))
    if (found === undefined) throw new Error(`no server runs on ${this.name}`)
    return found
  }

  /** What the kernel knew of the network is lost with the power. */
  #forget(): void {
    const ip = (...parameters: readonly string[]): unknown => this.#network.run(this.name, "ip", parameters)
    ip("addr", "flush", "dev", "eth0")
    ip("addr", "add", `${this.address}/24`, "dev", "eth0")
    this.#network.run(this.name, "nft", ["flush", "ruleset"])
  }

  get #first(): number {
    return childrenOf(this.#shell?.pid ?? 0)[0] ?? 0
  }
}

function commandName(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/comm`, "utf8").trim()
  } catch {
    // There is no such process.
    return ""
  }
}

function namespaceOf(pid: number): string {
  try {
    return readlinkSync(`/proc/${pid}/ns/pid`)
  } catch {
    // There is no such process.
    return ""
  }
}
