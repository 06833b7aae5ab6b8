/**
 * A simulated PDU that really cuts the power of the machines. Its outlets have the names of the nodes. They
 * reach it through a Unix socket, which stands for a management network that no fault touches.
 */
import { once } from "node:events"
import { createServer } from "node:net"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import type { Agent } from "../../support/cluster/agent.ts"
import { now } from "../../support/cluster/waiting.ts"
import type { Plan } from "../plan.ts"
import type { Scene } from "../scene.ts"

export const fenceAgent = "fence_chaos"
/** In ms. */
export const monitorInterval = 20_000
/** Time in ms that an outlet takes to switch. A node renews its status in less. */
export const switchTime = 1_200
/** Time in ms for which the operator leaves a fenced node off, so that the fencing can be confirmed. */
const offTime = 8_000

export type OutletFault =
  | { readonly kind: "slow"; readonly delay: number }
  /** It accepts commands, and does nothing. */
  | { readonly kind: "deaf" }
  /** The PDU has no outlet of this name. */
  | { readonly kind: "unknown" }

export const hasPdu = ({ services }: Plan): boolean => services.some(({ sharedDisk }) => sharedDisk)

/** Puts the device before the services, because changes rewrite everything from there on. */
export function withPdu(toml: string, plan: Plan): string {
  if (!hasPdu(plan)) return toml
  const nodes = plan.sites.flatMap(({ nodes }) => nodes)
  const table = `[[fence]]
name = "pdu"
agent = "${fenceAgent}"
nodes = ${JSON.stringify(nodes)}
plugs = { ${nodes.map((node) => `${node} = "${node}"`).join(", ")} }
parameters = { power_timeout = "3" }
delay_ms = 1000
timeout_ms = 30000
monitor_interval_ms = ${monitorInterval}
`
  return toml.replace("[[service]]", `${table}[[service]]`)
}

export class Pdu {
  /** By outlet. */
  readonly faults = new Map<string, OutletFault>()
  /** By outlet: when it was last told to switch off. */
  readonly askedAt = new Map<string, number>()
  /** Each is awaited right before a machine loses power. */
  readonly observers: ((target: Agent, caller: string) => Promise<void>)[] = []
  /** Shell commands that install the fence agent on a machine. */
  boot = ""
  readonly #scene: Scene
  readonly #offAt = new Map<string, number>()
  #last: Promise<void> = Promise.resolve()

  constructor(scene: Scene) {
    this.#scene = scene
  }

  async start(): Promise<void> {
    const path = join(this.#scene.cluster.layout.directory, "pdu.sock")
    const server = createServer((socket) => {
      // A command takes effect even if its caller has died.
      socket.on("error", () => undefined)
      socket.once("data", async (line) => socket.end(await this.#answer(line.toString().split(" "))))
    })
    await once(server.listen(path), "listening")
    this.boot = `ln -s ${path} /run/pdu.sock
mount -t overlay overlay -o lowerdir=${join(import.meta.dirname, "agents")}:/usr/sbin /usr/sbin`
  }

  hasFencedSince(time: number): boolean {
    return [...this.#offAt.values()].some((at) => at >= time)
  }

  mayTurnOn(node: string): boolean {
    return now() - (this.#offAt.get(node) ?? Number.NEGATIVE_INFINITY) > offTime
  }

  /** No outlet switches during `work`, because a machine cannot boot and halt at once. */
  exclusively(work: () => Promise<void>): Promise<void> {
    this.#last = this.#last.then(work)
    return this.#last
  }

  /** An empty answer is an error. */
  async #answer([caller = "", action, outlet = ""]: readonly string[]): Promise<string> {
    const { cluster } = this.#scene
    const known = cluster.agents.filter(({ name }) => this.faults.get(name)?.kind !== "unknown")
    if (action === "list") return ["spare", ...known.map(({ name }) => name)].join(" ")
    const target = known.find(({ name }) => name === outlet)
    if (target === undefined) return ""
    if (action === "status") return target.machine.isOn ? "on" : "off"
    if (action !== "off") return ""
    const fault = this.faults.get(outlet)
    this.#scene.say(`  ${caller} tells the PDU to power ${outlet} off`)
    this.askedAt.set(outlet, now())
    if (fault?.kind === "deaf") return "ok"
    await sleep(fault?.kind === "slow" ? fault.delay : switchTime)
    await this.exclusively(async () => {
      for (const observe of this.observers) await observe(target, caller)
      this.#offAt.set(outlet, now())
      await cluster.turnOff(outlet)
      this.#offAt.set(outlet, now())
    })
    this.#scene.say(`  the PDU has powered ${outlet} off`)
    return "ok"
  }
}
