/**
 * One machine of the table in `hosts.test.ts`: a container in which the agent is process 1, with small disks in memory. Its
 * interface `eth0` has the address for the ring, and `eth1` belongs to the network of the services. The methods do what
 * people, programs and the kernel do to a machine.
 */
import { execFileSync } from "node:child_process"
import { appendFileSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { readStat } from "../../node-agent/host/programs/processes.ts"
import { nodeId } from "../../protocol/units.ts"
import type { Agent } from "../support/cluster/agent.ts"
import { childrenOf, commandLine } from "../support/cluster/child.ts"
import type { NodeLayout } from "../support/cluster/layout.ts"
import { waitFor } from "../support/cluster/waiting.ts"
import type { Namespaces } from "../support/namespaces.ts"

/** `runtime` has lease files and the socket, `state` the durable record. */
type Disk = "runtime" | "state"

const bytes = 256 * 1024
const files = 200

const folderOf = ({ runtimeDirectory, stateDirectory }: NodeLayout, disk: Disk): string =>
  disk === "runtime" ? runtimeDirectory : stateDirectory

/** What a command is started through to run as process 1 of a container with this network. */
export function inContainer(network: string): readonly string[] {
  const own = ["unshare", "--pid", "--fork", "--kill-child=KILL", "--mount-proc"]
  return ["ip", "netns", "exec", network, ...own]
}

/** Small disks in place of the directories. What is in them stays. To be called before the agent starts. */
export function giveDisks(node: NodeLayout): void {
  for (const disk of ["runtime", "state"] as const) {
    const folder = folderOf(node, disk)
    mkdirSync(folder, { recursive: true })
    const saved = `${folder}.saved`
    execFileSync("cp", ["-a", folder, saved])
    const size = `size=${bytes},nr_inodes=${files},mode=0711`
    execFileSync("mount", ["-t", "tmpfs", "-o", size, "none", folder])
    execFileSync("cp", ["-a", `${saved}/.`, folder])
    rmSync(saved, { recursive: true })
  }
}

export function takeDisks(node: NodeLayout): void {
  for (const disk of ["runtime", "state"] as const) execFileSync("umount", ["--lazy", folderOf(node, disk)])
}

export class Container {
  readonly agent: Agent
  readonly #network: Namespaces
  /** Its own addresses, with the prefix length. */
  readonly #ring: string
  readonly #own: string
  readonly #undo: (() => unknown)[] = []

  constructor(agent: Agent, network: Namespaces, addresses: { readonly ring: string; readonly own: string }) {
    this.agent = agent
    this.#network = network
    this.#ring = addresses.ring
    this.#own = addresses.own
  }

  ip(command: string): string {
    return this.#network.run(this.agent.name, "ip", command.split(" "))
  }

  /** Its own address in the network of the services is deleted and added again, so that it comes after all others. */
  renewAddress(): void {
    this.ip(`addr del ${this.#own} dev eth1`)
    this.ip(`addr add ${this.#own} dev eth1`)
  }

  /** Whether its own address is the only one that it has in the network of the services. */
  hasOnlyItsAddress(): boolean {
    const lines = this.ip("-4 -o addr show dev eth1").trim().split("\n")
    return lines.length === 1 && lines[0]?.includes(` ${this.#own} `) === true
  }

  /** Of the network of the services. */
  pullCable(): void {
    this.#network.unplug(this.agent.name, 1)
    this.#undo.push(() => this.#network.plug(this.agent.name, 1))
  }

  /** An operator wants no service on it. */
  async setStandby(): Promise<void> {
    const node = nodeId(this.agent.node.id)
    await this.agent.command({ kind: "node-standby", node })
    this.#undo.push(() => this.agent.command({ kind: "node-online", node }))
  }

  /** Deletes the interface and creates it again, with the same name and address. */
  renewInterface(): void {
    this.ip("link del eth0")
    this.#network.connect(this.agent.name, [this.#ring])
  }

  /** Moves the address to a new bridge, which has the interface as its port. */
  moveAddressToBridge(): void {
    for (const command of ["link add br0 type bridge", "link set br0 up", "link set eth0 master br0"])
      this.ip(command)
    this.ip(`addr del ${this.#ring} dev eth0`)
    this.ip(`addr add ${this.#ring} dev br0`)
    this.#undo.push(() => {
      this.ip("link del br0")
      this.renewInterface()
    })
  }

  /** Until not one byte more can be written. */
  async fill(disk: Disk): Promise<void> {
    const filling = join(this.#folder(disk), "filling")
    this.#undo.push(() => rmSync(filling))
    await this.#exhaust(() => {
      for (let size = bytes; size > 0; size = Math.floor(size / 2))
        untilFailure(() => appendFileSync(filling, Buffer.alloc(size)))
    })
  }

  /** Until no file can be created. There is still room in those that exist. */
  async takeAllFiles(disk: Disk): Promise<void> {
    const folder = join(this.#folder(disk), "many")
    mkdirSync(folder)
    this.#undo.push(() => rmSync(folder, { recursive: true }))
    let count = 0
    await this.#exhaust(() =>
      untilFailure(() => writeFileSync(join(folder, `${count++}`), "", { flag: "wx" })),
    )
  }

  /** The agent finds an empty file system in place of the directory, on which nothing can be written. */
  makeReadOnly(disk: Disk): void {
    const folder = this.#folder(disk)
    this.#inside(["mount", "-t", "tmpfs", "-o", "ro", "none", folder])
    this.#undo.push(() => this.#inside(["umount", "--lazy", folder]))
  }

  /** As a program does that cleans up. */
  deleteFiles(disk: Disk): void {
    for (const name of readdirSync(this.#folder(disk)))
      rmSync(join(this.#folder(disk), name), { recursive: true })
  }

  /** Processes whose parent ends before them. Resolves when the agent is their parent. */
  async leaveOrphans(count: number): Promise<void> {
    this.#inside(["sh", "-c", "sleep 1 & ".repeat(count)])
    await waitFor({ what: "the orphans have the agent as parent", limit: 900 }, () => {
      return this.orphans().length === count || undefined
    })
  }

  /** The agent has started it, and has to notice its end. */
  killControl(): void {
    const control = childrenOf(this.#pid).find((pid) => commandLine(pid).includes("control"))
    if (control === undefined) throw new Error(`${this.agent.name} has no control process`)
    process.kill(control, "SIGKILL")
  }

  /** Children of the agent that it has not started, ended ones too. */
  orphans(): readonly string[] {
    return childrenOf(this.#pid).flatMap((pid) => {
      const stat = readStat(pid)
      return stat === undefined || stat.group === this.agent.pid ? [] : [JSON.stringify(stat)]
    })
  }

  /** Undoes everything that was done, in reverse. */
  async restore(): Promise<void> {
    for (const undo of this.#undo.splice(0).reverse()) await undo()
  }

  /** The agent. The process that the test has started is its parent, outside the container. */
  get #pid(): number {
    return childrenOf(this.agent.pid)[0] ?? 0
  }

  #folder(disk: Disk): string {
    return folderOf(this.agent.node, disk)
  }

  #inside(command: readonly string[]): void {
    const enter = ["--target", String(this.#pid), "--mount", "--pid"]
    execFileSync("nsenter", [...enter, ...command], { stdio: "ignore" })
  }

  /** Twice, because a file that the agent replaces at the same moment leaves room for one more. */
  async #exhaust(work: () => void): Promise<void> {
    work()
    await sleep(200)
    work()
  }
}

function untilFailure(work: () => void): void {
  try {
    for (;;) work()
  } catch {
    // No space for so much.
  }
}
