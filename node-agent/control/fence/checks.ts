/**
 * The regular check of one fence device (SPEC S42). It asks for each other node's status, with the options
 * that `off` would get, so a wrong password or plug is found before a takeover depends on it.
 */
import { setTimeout as sleep } from "node:timers/promises"
import type { FenceDevice } from "../../../protocol/configuration/cluster.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"
import type { NodeId } from "../../../protocol/units.ts"
import type { FenceAction, Power, runFenceAgent, Target } from "./agent.ts"
import type { Addressing } from "./installed.ts"

export interface DeviceSurroundings {
  readonly self: NodeId
  readonly run: typeof runFenceAgent
  addressing(): Promise<Result<Addressing, string>>
  sameMachineAs(node: NodeId, target: Target): string | undefined
  /** The same value for as long as the node stays a member. Undefined if it is none. */
  presence(node: NodeId): symbol | undefined
  /** Time in ms after which a node that has lost power is surely no member. */
  lossTime(): number
  /** Without `node`, the result concerns the whole device. */
  report(node: NodeId | undefined, problem: string | undefined): void
}

export class CheckedDevice {
  readonly config: FenceDevice
  readonly #around: DeviceSurroundings
  #addressing: Addressing | undefined
  #isUsable = false
  /** `miswired`: off while the node was running. Only `on` ends that, because `off` proves nothing then. */
  readonly #plugs = new Map<NodeId, Power | "failed" | "miswired">()
  #timer: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(config: FenceDevice, around: DeviceSurroundings) {
    this.config = config
    this.#around = around
  }

  /** A node's own plug is left to the others, because a machine often cannot reach its own BMC. */
  async watch(): Promise<void> {
    const others = this.config.nodes.filter(({ node }) => node !== this.#around.self)
    if (others.length === 0) return
    await this.#checkDevice()
    // One at a time, because many devices allow only one session.
    for (const { node } of others) if (this.#isUsable && !this.#isClosed) await this.#checkPlug(node)
    if (!this.#isClosed) this.#timer = setTimeout(() => void this.watch(), this.config.monitorInterval)
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }

  recheck(node: NodeId): void {
    const last = this.#plugs.get(node)
    if (last !== undefined && last !== "on") void this.#checkPlug(node)
  }

  /** Whether the device may be used for the node. Repeats the checks that have failed. */
  async verify(node: NodeId): Promise<Result<unknown, string>> {
    const device = this.#isUsable ? ok(undefined) : await this.#checkDevice()
    const last = this.#plugs.get(node)
    return device.kind === "ok" && (last === "failed" || last === "miswired") ? this.#checkPlug(node) : device
  }

  async run(action: FenceAction, node: NodeId): Promise<Result<Power | undefined, string>> {
    const target = this.#addressing?.targets.get(node) ?? {}
    // A node that was turned off before a change must come back.
    const other = action === "on" ? undefined : this.#around.sameMachineAs(node, target)
    if (other !== undefined) return err(`${other} has the same address and plug; give each node its own`)
    return await this.#around.run(this.config, action, target)
  }

  async #checkDevice(): Promise<Result<unknown, string>> {
    const known = this.#isUsable ? this.#addressing : undefined
    const found = known === undefined ? await this.#around.addressing() : ok(known)
    if (found.kind === "ok") this.#addressing = found.value
    const hasMonitor = found.kind === "ok" && !found.value.isPlugAddress
    const outcome = hasMonitor ? await this.#around.run(this.config, "monitor", {}) : found
    this.#isUsable = outcome.kind === "ok"
    return this.#reported(undefined, outcome)
  }

  async #checkPlug(node: NodeId): Promise<Result<unknown, string>> {
    const presence = this.#around.presence(node)
    const status = await this.run("status", node)
    const power = status.kind === "ok" ? (status.value ?? "failed") : "failed"
    if (this.#plugs.get(node) === "miswired" && power !== "on") return miswired
    this.#plugs.set(node, power)
    if (power === "off") void this.#compareWithRing(node, presence)
    return this.#reported(node, status)
  }

  /** The plug is wrong if the node was a member from before the answer `off` until well after it. */
  async #compareWithRing(node: NodeId, before: symbol | undefined): Promise<void> {
    if (this.#around.presence(node) === undefined) return
    if (before !== undefined) await sleep(this.#around.lossTime(), undefined, { ref: false })
    if (this.#isClosed || this.#plugs.get(node) !== "off") return
    if (before === undefined) await this.#checkPlug(node)
    else if (this.#around.presence(node) === before) {
      this.#plugs.set(node, "miswired")
      this.#reported(node, miswired)
    }
  }

  #reported(node: NodeId | undefined, outcome: Result<unknown, string>): Result<unknown, string> {
    if (!this.#isClosed) this.#around.report(node, outcome.kind === "ok" ? undefined : outcome.error)
    return outcome
  }
}

const miswired = err("it reported the node as off while the node was running; check the plug")
