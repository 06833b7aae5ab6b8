/**
 * A machine for tests, with its own network, processes, mounts, host name and disks. When its first process is killed,
 * everything on it dies, as in a power failure. What was written to its disks stays. `Machines` builds several of them.
 */
import { execFileSync } from "node:child_process"
import { mkdirSync, readdirSync, readlinkSync } from "node:fs"
import { join } from "node:path"
import { Child, type ChildOptions, childrenOf, commandName, signalAll } from "../cluster/child.ts"
import { waitFor } from "../cluster/waiting.ts"
import type { Namespaces } from "../namespaces.ts"
import { Disk, type DiskPlan } from "./disk.ts"
import type { Wan } from "./wan.ts"

/** The software installed on a machine. It shares all other files with the host. */
export interface Equipment {
  readonly disks?: Readonly<Record<string, DiskPlan>>
  /**
   * Folders that it has in memory. At each boot they get links to the host's files, except for those that match one of the
   * patterns. For example, `{ "/run": ["*"] }` gives it an empty /run.
   */
  readonly overlays?: Readonly<Record<string, readonly string[]>>
  /** Shell commands for the end of each boot. `$0` is the machine's directory. */
  readonly setup?: string
  /** A container has no init and is not turned on: the program that `start` starts is its process 1. */
  readonly isContainer?: boolean
}

export interface MachinePlan extends Equipment {
  /** Its host name, and the name of its namespace in the network. */
  readonly name: string
  /** For its disks and logs. */
  readonly folder: string
  /** Its site, or `third`. */
  readonly location?: string
  /** The addresses of `eth0`, `eth1` and so on, with prefix lengths. */
  readonly interfaces?: readonly (readonly string[])[]
}

/** The kernel reaps the orphans, because their new parent ignores SIGCHLD. */
const init = ["env", "--ignore-signal=CHLD", "sleep", "infinity"]

/** 127.0.0.1 and ::1 have the scope `host`, and stay. */
const flushLoopback = "addr flush dev lo scope global"

export class Machine {
  readonly name: string
  readonly location: string
  /** The first address of each interface, without its prefix length. */
  readonly addresses: readonly string[]
  readonly isContainer: boolean
  readonly #plan: MachinePlan
  readonly #network: Namespaces
  readonly #wan: Wan | undefined
  readonly #disks = new Map<string, Disk>()
  readonly #children: Child[] = []
  /** The parent of its first process. */
  #power: Child | undefined

  /** Its network namespace must exist. It is off at first. */
  constructor(network: Namespaces, plan: MachinePlan, wan?: Wan) {
    const { name, folder, location = "", interfaces = [], disks = {}, isContainer = false } = plan
    this.name = name
    this.location = location
    this.addresses = interfaces.map(([first = ""]) => first.replace(/\/\d+$/, ""))
    this.isContainer = isContainer
    this.#plan = plan
    this.#network = network
    this.#wan = wan
    mkdirSync(folder, { recursive: true })
    for (const [disk, each] of Object.entries(disks)) this.addDisk(disk, this.folder(disk), each)
    wan?.attach(name, location)
  }

  /** On `eth0`. */
  get address(): string {
    return this.addresses[0] ?? ""
  }

  /** The path of a disk, or of another entry of the machine's directory, for programs outside. */
  folder(name: string): string {
    return this.#disks.get(name)?.folder ?? join(this.#plan.folder, name)
  }

  /** The path of any file of the running machine, for programs outside. */
  path(file: string): string {
    return `/proc/${this.#first}/root${file}`
  }

  disk(name: string): Disk {
    const disk = this.#disks.get(name)
    if (disk === undefined) throw new Error(`${this.name} has no disk ${name}`)
    return disk
  }

  addDisk(name: string, folder: string, plan: DiskPlan): void {
    if (this.isOn && (plan.bytes ?? plan.place) !== undefined)
      throw new Error(`${this.name} is on, so it would not see the disk ${name}`)
    this.#disks.set(name, new Disk(folder, plan))
  }

  removeDisk(name: string): void {
    this.#disks.get(name)?.remove()
    this.#disks.delete(name)
  }

  get isOn(): boolean {
    return this.#power?.isRunning ?? false
  }

  /** Resolves when programs can be started on it. Does nothing if it is on. */
  async turnOn(): Promise<void> {
    if (this.isOn) return
    for (const link of this.addresses.keys()) this.plug(link)
    this.#wan?.attach(this.name, this.location)
    await this.#wan?.ready()
    if (this.isContainer) return
    const power = this.#boot({ name: this.name, program: init, logFile: this.folder("machine.log") })
    await waitFor({ what: `${this.name} is on`, limit: 30_000, interval: 5 }, () => {
      if (!power.isRunning) throw new Error(`${this.name}: ${power.lastWords()}`)
      return commandName(childrenOf(power.pid)[0] ?? 0) === "sleep" || undefined
    })
  }

  /**
   * The power fails. The cables are pulled before the processes are killed, because the kernel would otherwise notify the
   * other machines that the connections have ended. The processes are frozen before that, so that none reports the lost
   * carrier to a witness outside the machines' network. Resolves when all processes have ended.
   */
  async turnOff(): Promise<void> {
    if (!this.isOn && !this.isContainer) return
    this.signal("SIGSTOP")
    for (const link of this.addresses.keys()) this.unplug(link)
    await this.#halt()
    this.#forget()
  }

  /** Pulls the cable of `eth<link>`. `Namespaces` has the faults in which the carrier stays. */
  unplug(link = 0): void {
    this.#network.unplug(this.name, link)
  }

  plug(link = 0): void {
    this.#network.plug(this.name, link)
  }

  /** Undoes pulled cables, stopped processes and full disks, and turns it on. */
  async repair(): Promise<void> {
    for (const disk of this.#disks.values()) disk.free()
    if (!this.isOn) return await this.turnOn()
    for (const link of this.addresses.keys()) this.plug(link)
    signalAll(this.#sharing("uts"), "SIGCONT")
  }

  /**
   * The command prefix that runs a program on it. The program is the child of a shell that stays outside. nsenter's own
   * fork is not used, because that parent stops whenever its child is stopped.
   */
  get inside(): readonly string[] {
    const enter = ["nsenter", "--target", String(this.#first), "--net", "--mount", "--pid", "--uts"]
    // Without the subshell, a builtin such as `kill` would act on the processes outside.
    return [...enter, "--no-fork", "sh", "-c", '(exec "$@"); exit $?', this.name]
  }

  /** The command prefix for a program that uses only its network, and so needs no power. */
  get onNetwork(): readonly string[] {
    return ["ip", "netns", "exec", this.#network.name(this.name)]
  }

  /** Starts a program on it, which is `pidOf` the result. The default log is `<name>.log` in the machine's directory. */
  start(name: string, program: readonly string[], options: Partial<ChildOptions> = {}): Child {
    const all = { name, program, logFile: this.folder(`${name}.log`), ...options }
    if (this.isContainer && !this.isOn) return this.#boot(all)
    return this.#keep(new Child({ ...all, program: [...this.inside, ...program] }))
  }

  /** Starts a program that uses only its network, for example a client. No fault of the machine kills it. */
  startOnNetwork(name: string, program: readonly string[], logFile = this.folder(`${name}.log`)): Child {
    return this.#keep(new Child({ name, program: [...this.onNetwork, ...program], logFile }))
  }

  /** The last program that was started under this name. */
  child(name: string): Child {
    const child = this.#children.findLast((each) => each.name === name)
    if (child === undefined) throw new Error(`${this.name} does not run ${name}`)
    return child
  }

  /** The process of a program that `start` has started. */
  pidOf({ pid }: Child): number {
    return childrenOf(pid)[0] ?? pid
  }

  /** Runs a program to completion and returns its output. Throws if it fails. A machine that is off boots just for it. */
  run(...program: readonly string[]): string {
    const [name = "", ...parameters] = [...(this.isOn ? this.inside : this.#booting), ...program]
    return execFileSync(name, parameters, { encoding: "utf8", stdio: ["ignore", "pipe", "pipe"], cwd: "/" })
  }

  succeeds(...program: readonly string[]): boolean {
    try {
      this.run(...program)
      return true
    } catch {
      return false
    }
  }

  /** For example `ip("addr show dev eth0")`. */
  ip(command: string): string {
    return this.#network.run(this.name, "ip", command.split(" "))
  }

  /** Everything that runs on it except its init, by the ids that this program sees. */
  processes(): readonly number[] {
    const init = this.isOn && !this.isContainer ? this.#first : undefined
    return this.#sharing("pid").filter((pid) => pid !== init)
  }

  /** Signals all its processes. SIGSTOP freezes the machine. */
  signal(signal: NodeJS.Signals): void {
    signalAll(this.processes(), signal)
  }

  /** kill -9 of every program that was started here. The machine stays on, unless it is a container. */
  async kill(): Promise<void> {
    const programs = this.#children.filter(
      (child) => child.isRunning && (this.isContainer || child !== this.#power),
    )
    await Promise.all(programs.map((child) => child.kill()))
  }

  /** Kills everything that was started here, and unmounts the disks. */
  async remove(): Promise<void> {
    await this.#halt()
    await this.kill()
    for (const disk of this.#disks.values()) disk.remove()
  }

  #keep(child: Child): Child {
    this.#children.push(child)
    return child
  }

  #boot(options: ChildOptions): Child {
    this.#power = new Child({ ...options, program: [...this.#booting, ...options.program] })
    return this.#keep(this.#power)
  }

  /** The command prefix that makes a program the first process. */
  get #booting(): readonly string[] {
    const { folder, overlays = {}, setup = "" } = this.#plan
    const script = [
      ...Object.entries(overlays).map(([place, hidden]) => overlay(place, hidden)),
      ...[...this.#disks.values()].flatMap(({ folder, plan: { place } }) =>
        place === undefined ? [] : [`mount --bind '${folder}' ${place}`],
      ),
      `hostname ${this.name}`,
      setup,
      'exec "$@"',
    ]
    const own = ["unshare", "--pid", "--uts", "--fork", "--kill-child=KILL", "--mount-proc"]
    return [...this.onNetwork, ...own, "sh", "-ec", script.join("\n"), folder]
  }

  async #halt(): Promise<void> {
    const power = this.#power
    if (power?.isRunning !== true) return
    const all = this.#sharing("uts")
    signalAll([...this.processes(), this.pidOf(power)], "SIGKILL")
    // The machine is not gone until the parents outside have reaped their children, which a stopped parent cannot do.
    signalAll(all, "SIGCONT")
    await power.ended
  }

  /** A power failure takes the kernel's network state and the volatile disks with it. */
  #forget(): void {
    const commands = (this.#plan.interfaces ?? []).flatMap((addresses, link) => [
      `link set eth${link} down`,
      `addr flush dev eth${link}`,
      `link set eth${link} up`,
      ...addresses.map((each) => `addr add ${each} dev eth${link}${each.includes(":") ? " nodad" : ""}`),
    ])
    this.#network.run(this.name, "ip", ["-batch", "-"], [...commands, flushLoopback].join("\n"))
    this.#network.run(this.name, "nft", ["flush", "ruleset"])
    // The sockets of killed programs would deliver their last answers when the machine is back.
    this.#network.run(this.name, "ss", ["--kill", "--tcp", "state", "connected"])
    for (const disk of this.#disks.values()) if (disk.plan.isVolatile === true) disk.erase()
  }

  /** The processes in one of its namespaces. */
  #sharing(kind: "pid" | "uts"): readonly number[] {
    const [first] = this.isOn ? childrenOf(this.#power?.pid ?? 0) : []
    const own = first === undefined ? undefined : namespaceOf(first, kind)
    if (own === undefined) return []
    return readdirSync("/proc")
      .map(Number)
      .filter((pid) => pid > 0 && namespaceOf(pid, kind) === own)
  }

  get #first(): number {
    const [first] = this.isOn ? childrenOf(this.#power?.pid ?? 0) : []
    if (first === undefined) throw new Error(`${this.name} is off`)
    return first
  }
}

function overlay(place: string, hidden: readonly string[]): string {
  const host = `"$0/host${place}"`
  const others = hidden.map((pattern) => `! -name '${pattern}'`).join(" ")
  return `mkdir -p ${place} ${host}
mount --rbind ${place} ${host}
mount -t tmpfs none ${place}
find ${host} -mindepth 1 -maxdepth 1 ${others} -exec ln -s -t ${place} {} +`
}

function namespaceOf(pid: number, kind: string): string | undefined {
  try {
    return readlinkSync(`/proc/${pid}/ns/${kind}`)
  } catch {
    // There is no such process.
    return undefined
  }
}
