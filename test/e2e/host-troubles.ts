/**
 * Faults that operators, programs and the kernel cause on one machine of `hosts.test.ts`, and how they are repaired. The
 * agent is process 1 of the machine. The interface `eth0` has the address for the ring, and `eth1` belongs to the network
 * of the services.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { readStat } from "../../node-agent/host/programs/processes.ts"
import { nodeId } from "../../protocol/units.ts"
import type { Agent } from "../support/cluster/agent.ts"
import { childrenOf } from "../support/cluster/child.ts"
import { waitFor } from "../support/cluster/waiting.ts"
import type { Machine } from "../support/machines/machine.ts"
import type { Namespaces } from "../support/namespaces.ts"

/** `runtime` has lease files and the socket, `state` the durable record. */
type Disk = "runtime" | "state"

export class Troubles {
  readonly agent: Agent
  readonly #machine: Machine
  readonly #network: Namespaces
  /** Its own addresses, with the prefix length. */
  readonly #ring: string
  readonly #own: string
  readonly #undo: (() => unknown)[] = []

  constructor(agent: Agent, network: Namespaces) {
    this.agent = agent
    this.#machine = agent.machine
    this.#network = network
    this.#ring = `${agent.machine.addresses[0]}/24`
    this.#own = `${agent.machine.addresses[1]}/24`
  }

  /** Its own address in the network of the services is deleted and added again, so that it comes after all others. */
  renewAddress(): void {
    this.#machine.ip(`addr del ${this.#own} dev eth1`)
    this.#machine.ip(`addr add ${this.#own} dev eth1`)
  }

  /** Whether its own address is the only one that it has in the network of the services. */
  hasOnlyItsAddress(): boolean {
    const lines = this.#machine.ip("-4 -o addr show dev eth1").trim().split("\n")
    return lines.length === 1 && lines[0]?.includes(` ${this.#own} `) === true
  }

  /** Of the network of the services. */
  pullCable(): void {
    this.#machine.unplug(1)
    this.#undo.push(() => this.#machine.plug(1))
  }

  /** An operator wants no service on it. */
  async setStandby(): Promise<void> {
    const node = nodeId(this.agent.node.id)
    await this.agent.command({ kind: "node-standby", node })
    this.#undo.push(() => this.agent.command({ kind: "node-online", node }))
  }

  /** Deletes the interface and creates it again, with the same name and address. */
  renewInterface(): void {
    this.#machine.ip("link del eth0")
    this.#network.connect(this.agent.name, [this.#ring])
  }

  /** Moves the address to a new bridge, which has the interface as its port. */
  moveAddressToBridge(): void {
    for (const command of ["link add br0 type bridge", "link set br0 up", "link set eth0 master br0"])
      this.#machine.ip(command)
    this.#machine.ip(`addr del ${this.#ring} dev eth0`)
    this.#machine.ip(`addr add ${this.#ring} dev br0`)
    this.#undo.push(() => {
      this.#machine.ip("link del br0")
      this.renewInterface()
    })
  }

  /** Twice, because a file that the agent replaces at the same moment leaves room for one more. */
  async exhaust(name: Disk, how: "fill" | "takeAllFiles" = "fill"): Promise<void> {
    const disk = this.#machine.disk(name)
    this.#undo.push(() => disk.free())
    disk[how]()
    await sleep(200)
    disk[how]()
  }

  /** Like a full copy-on-write file system, on which the record's reserve is of no use. */
  async exhaustBeyondReserve(): Promise<void> {
    await this.exhaust("state")
    this.#machine.run("sh", "-c", 'rm "$0"/state.json.reserve-*', this.#machine.folder("state"))
    await this.exhaust("state")
  }

  /** The agent finds an empty file system in place of the directory, on which nothing can be written. */
  makeReadOnly(disk: Disk): void {
    const folder = this.#machine.folder(disk)
    this.#machine.run("mount", "-t", "tmpfs", "-o", "ro", "none", folder)
    this.#undo.push(() => this.#machine.run("umount", "--lazy", folder))
  }

  /** Processes whose parent ends before them. Resolves when the agent is their parent. */
  async leaveOrphans(count: number): Promise<void> {
    this.#machine.run("sh", "-c", "sleep 1 >/dev/null 2>&1 & ".repeat(count))
    await waitFor({ what: "the orphans have the agent as parent", limit: 900 }, () => {
      return this.orphans().length === count || undefined
    })
  }

  /** Children of the agent that it has not started, ended ones too. */
  orphans(): readonly string[] {
    return childrenOf(this.agent.pid).flatMap((pid) => {
      const stat = readStat(pid)
      return stat === undefined || stat.group === this.agent.child?.pid ? [] : [JSON.stringify(stat)]
    })
  }

  /** Undoes everything that was done, in reverse. */
  async restore(): Promise<void> {
    for (const undo of this.#undo.splice(0).reverse()) await undo()
  }
}
