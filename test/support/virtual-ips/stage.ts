/**
 * Where a virtual IP is watched: a switch, some nodes and a client, each on a machine. Each node answers at
 * the address with its name (`responder.ts`), the client probes continuously (`prober.ts`). Moving the address between the
 * nodes is up to the caller.
 */
import { join } from "node:path"
import { waitFor } from "../cluster/waiting.ts"
import type { Equipment } from "../machines/machine.ts"
import { Machines } from "../machines/machines.ts"
import type { Namespaces } from "../namespaces.ts"
import { Answers, type Family } from "./answers.ts"

export interface StagePlan extends Equipment {
  /** Below 255; part of all addresses. */
  readonly number: number
  readonly nodes: readonly string[]
  readonly directory: string
  /** The nodes get `eth1`, in a network that carries only their second link. */
  readonly hasSecondLink?: boolean
  /** Client and responders at realtime priority: what is measured is the system between them, not this machine's load. */
  readonly isMeasured?: boolean
  /** Milliseconds between two ordinary probes of the client: 10, or 1 if it is measured. */
  readonly probeInterval?: number
  /** The addresses that the client probes (both). Each costs the same processor time. */
  readonly families?: readonly Family[]
}

export class Stage {
  readonly machines: Machines
  readonly network: Namespaces
  readonly directory: string
  readonly nodes: readonly string[]
  readonly floating: { readonly ipv4: string; readonly ipv6: string }
  readonly answers: Answers
  readonly #number: number
  readonly #before: readonly string[]
  readonly #interval: number
  readonly #families: readonly Family[]

  constructor(plan: StagePlan) {
    const { number, nodes, directory, hasSecondLink, isMeasured, probeInterval, families, ...equipment } =
      plan
    this.directory = directory
    this.nodes = nodes
    this.#number = number
    this.#interval = probeInterval ?? (isMeasured ? 1 : 10)
    this.#families = families ?? ["ipv4", "ipv6"]
    this.#before = isMeasured ? ["chrt", "--rr", "--reset-on-fork", "60"] : []
    this.floating = { ipv4: `10.78.${number}.100`, ipv6: `fd78:${number}::100` }
    this.answers = new Answers(join(directory, "answers.log"))
    const interfaces = (host: number, name: string) => [
      this.#addresses(host),
      ...(hasSecondLink === true && name !== "client" ? [[`10.79.${number}.${host}/24`]] : []),
    ]
    this.machines = new Machines({
      ...equipment,
      names: nodes,
      folder: join(directory, "machines"),
      interfaces,
    })
    this.machines.addGuest("client")
    this.network = this.machines.network
    for (const node of nodes)
      this.network.run(node, "sysctl", ["-qw", "net.ipv4.ip_nonlocal_bind=1", "net.ipv6.ip_nonlocal_bind=1"])
  }

  addressOf(machine: string): string {
    return this.machines.of(machine).address
  }

  /** The nodes answer and the client asks; no node has the address yet. */
  async open(): Promise<void> {
    const { ipv4, ipv6 } = this.floating
    for (const node of this.nodes) {
      const program = [...this.#before, ...script("responder.ts", node, ipv4, ipv6)]
      this.machines.of(node).startOnNetwork("responder", program)
    }
    const nodes = this.nodes.map((node) => {
      const [entry] = JSON.parse(this.network.run(node, "ip", ["-json", "link", "show", "eth0"]))
      return `${node}=${entry.address}`
    })
    const own = this.#addresses(clientNumber).map((address) => address.split("/")[0])
    const probed = this.#families.map((family) => this.floating[family])
    const prober = script("prober.ts", `${this.#interval}`, own.join(), probed.join(), ...nodes)
    const logFile = join(this.directory, "answers.log")
    this.machines.of("client").startOnNetwork("prober", [...this.#before, ...prober], logFile)
    await waitFor({ what: "the client is ready", limit: 10_000 }, () => {
      this.answers.all()
      return true
    })
  }

  /** The node that answers at the probed addresses now, and no other. */
  async settled(
    limit: number,
    nodes: readonly string[] = this.nodes,
    families: readonly Family[] = this.#families,
  ): Promise<string> {
    let said = ""
    return waitFor({ what: "one node answers", limit, interval: 50, instead: () => said }, () => {
      const now = Number(process.hrtime.bigint()) / 1e6
      const fresh = families.map((family) => {
        const last = this.answers.last(family)
        return last !== undefined && now - last.at < 100 ? last.node : undefined
      })
      said = `answering: ${fresh.map((each) => each ?? "nobody").join(", ")}`
      const [first] = fresh
      return first !== undefined && fresh.every((each) => each === first) && nodes.includes(first)
        ? first
        : undefined
    })
  }

  /** Signals the responder on `node`. */
  signalAnswering(node: string, signal: NodeJS.Signals): void {
    this.machines.of(node).child("responder").signal(signal)
  }

  #addresses(host: number): readonly string[] {
    return [`10.78.${this.#number}.${host}/24`, `fd78:${this.#number}::${host}/64`]
  }
}

/** The host number of the first guest. */
const clientNumber = 250

/** Only the main thread gets the real-time priority, so it must not wait for helper threads to collect garbage. */
function script(name: string, ...parameters: readonly string[]): readonly string[] {
  return [process.execPath, "--single-threaded-gc", join(import.meta.dirname, name), ...parameters]
}
