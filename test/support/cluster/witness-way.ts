/**
 * The path from nodes on machines to the witness, which listens on the loopback interface of the test. Agents speak plain
 * HTTP to their own machine only, so each node has a relay. A socket in the file system joins both sides, because it belongs
 * to no network. With a `host`, the path leads over the network to that machine. Without one, it does not use the node's cable.
 */
import { join } from "node:path"
import type { Machine } from "../machines/machine.ts"
import type { Machines } from "../machines/machines.ts"
import { Child } from "./child.ts"
import type { ClusterLayout } from "./layout.ts"

export class WitnessWay {
  /** The command of each relay. Those of the nodes have the node's name. */
  readonly #programs = new Map<string, readonly string[]>()
  readonly #relays = new Map<string, Child>()
  readonly #logFile: string

  constructor(machines: Machines, { directory, sites }: ClusterLayout, host: Machine | undefined) {
    this.#logFile = join(directory, "witness-relays.log")
    const add = (name: string, ...program: readonly string[]) => this.#programs.set(name, program)
    for (const { name: site, nodes, forwarderPort: port } of sites) {
      const socket = join(directory, `${site}.relay`)
      const listening = (address: string) =>
        `TCP-LISTEN:${port},bind=${address},fork,reuseaddr,nodelay,backlog=64`
      const toSocket = `UNIX-CONNECT:${socket}`
      add(`inner ${site}`, "socat", `UNIX-LISTEN:${socket},fork,backlog=64`, `TCP:127.0.0.1:${port},nodelay`)
      if (host !== undefined)
        add(`outer ${site}`, ...host.onNetwork, "socat", listening(host.address), toSocket)
      const far = host === undefined ? toSocket : `TCP:${host.address}:${port},nodelay,connect-timeout=5`
      for (const { name } of nodes)
        add(name, ...machines.of(name).onNetwork, "socat", listening("127.0.0.1"), far)
    }
    this.open()
  }

  /** Starts the relays that do not run. */
  open(): void {
    for (const [name, program] of this.#programs)
      if (this.#relays.get(name)?.isRunning !== true)
        this.#relays.set(name, new Child({ name, program, logFile: this.#logFile }))
  }

  async cut(node: string): Promise<void> {
    await this.#relays.get(node)?.kill()
  }

  async close(): Promise<void> {
    await Promise.all([...this.#relays.values()].map((relay) => relay.kill()))
  }
}
