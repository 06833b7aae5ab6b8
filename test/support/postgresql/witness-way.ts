/**
 * The way from the nodes at several sites to a witness at the third location, over the WAN. Agents speak plain HTTP to their
 * own machine only, so each node has a relay. The witness itself listens on the loopback interface of the test, and a socket
 * in the file system joins it to the third location.
 */
import { join } from "node:path"
import { Child } from "../cluster/child.ts"
import type { ClusterLayout } from "../cluster/layout.ts"
import { type Machines, third } from "./machines.ts"

export class WitnessWay {
  readonly #machines: Machines
  readonly #layout: ClusterLayout
  readonly #address: string
  readonly #relays = new Map<string, Child>()

  constructor(machines: Machines, layout: ClusterLayout) {
    this.#machines = machines
    this.#layout = layout
    this.#address = machines.addGuest("witness", third)
    const { directory, witnessPort } = layout
    const socket = join(directory, "witness.relay")
    const there = ["ip", "netns", "exec", machines.network.name("witness")]
    this.#relay("inner", [], `UNIX-LISTEN:${socket},fork`, `TCP:127.0.0.1:${witnessPort},nodelay`)
    this.#relay("outer", there, listening(this.#address, witnessPort), `UNIX-CONNECT:${socket}`)
    for (const { name } of layout.nodes) this.openFrom(name)
  }

  /** The relay ends with the machine. A second one finds the port taken, and ends at once. */
  openFrom(node: string): void {
    const machine = this.#machines.of(node)
    const port = this.#layout.sites.find(({ name }) => name === machine.location)?.forwarderPort ?? 0
    const far = `TCP:${this.#address}:${this.#layout.witnessPort},nodelay,connect-timeout=5`
    // No parent stays outside the machine. It would stop when the relay is frozen, and then hold up a power failure.
    const detached = ["setsid", "--fork", "sh", "-c", 'exec socat "$@" >>"$0" 2>&1', this.#logFile]
    machine.run(...detached, listening("127.0.0.1", port), far)
  }

  async close(): Promise<void> {
    await Promise.all([...this.#relays.values()].map((relay) => relay.kill()))
  }

  get #logFile(): string {
    return join(this.#layout.directory, "witness-relays.log")
  }

  #relay(name: string, wrapper: readonly string[], from: string, to: string): void {
    const logFile = this.#logFile
    this.#relays.set(name, new Child({ name, program: [...wrapper, "socat", from, to], logFile }))
  }
}

const listening = (address: string, port: number): string =>
  `TCP-LISTEN:${port},bind=${address},fork,reuseaddr,nodelay,backlog=64`
