/**
 * The fence devices that this node may use. They turn nodes off when the core asks, and each level needs the
 * core's permit again right before it acts (SPEC S40).
 *
 * Levels are tried in order. All devices of a level must confirm, for example two power supplies. They must
 * be off at the same time, because another coordinator may turn the first one on again meanwhile.
 *
 * `off` succeeds only when the agent's `status` confirms it, because some agents report success before the
 * power is off. With `action = "reboot"` the node is turned on again afterwards. That step may fail, because
 * it does not matter for fencing.
 */

import { setTimeout as sleep } from "node:timers/promises"
import { canonicalJson } from "../../../protocol/canonical.ts"
import type { ClusterConfig, FenceDevice } from "../../../protocol/configuration/cluster.ts"
import { endings } from "../../../protocol/public-phrases.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { type AdjustedInstant, millis, type NodeId, nodeId } from "../../../protocol/units.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import type { Log } from "../log-writer.ts"
import type { ControlEvent } from "../messages.ts"
import { runFenceAgent } from "./agent.ts"
import { CheckedDevice } from "./checks.ts"
import { addressingOf, type NamedNodes } from "./installed.ts"
import { sameMachineAs } from "./same-machine.ts"

interface FenceConfig {
  readonly fences?: readonly FenceDevice[] | undefined
  readonly nodes: NamedNodes
  readonly timings: Pick<ClusterConfig["timings"], "lease" | "wanSilent">
}

export interface FenceDevicesOptions {
  readonly config: FenceConfig
  readonly self: NodeId
  readonly log: Log
  readonly emit: (event: ControlEvent) => void
  readonly run?: typeof runFenceAgent
  readonly addressing?: typeof addressingOf
}

/** The power may go off a moment after the agent has reported success. `confirmPause` is in ms. */
const confirmAttempts = 5
const confirmPause = 1_000

/** Time in ms for a new membership to form and to show in the status, beyond the leases. */
const lossMargin = 3_000

type Checked = Extract<ControlEvent, { kind: "fence-device-checked" }>

export class FenceDevices {
  readonly #options: FenceDevicesOptions
  #config: FenceConfig
  #devices: readonly CheckedDevice[]
  #members = new Map<NodeId, symbol>()
  readonly #results = new Map<string, Checked>()
  readonly #awaitedPermits = new Map<number, (deadline: AdjustedInstant | undefined) => void>()

  constructor(options: FenceDevicesOptions) {
    this.#options = options
    this.#config = options.config
    this.#devices = (options.config.fences ?? []).map((device) => this.#create(device))
  }

  /** Starts the regular checks. */
  start(): void {
    for (const device of this.#devices) void device.watch()
  }

  /** Checks new and changed devices at once. The others keep what their checks have found. */
  configure(config: FenceConfig): void {
    const before = this.#devices
    const fences = config.fences ?? []
    this.#config = config
    this.#devices = fences.map(
      (device) =>
        before.find((each) => canonicalJson(each.config) === canonicalJson(device)) ?? this.#create(device),
    )
    for (const device of before) if (!this.#devices.includes(device)) device.close()
    for (const result of this.#results.values()) {
      const nodes = fences.find(({ name }) => name === result.device)?.nodes ?? []
      if (!nodes.some(({ node }) => node !== this.#options.self && node === (result.node ?? node)))
        this.#note({ ...result, problem: undefined })
    }
    for (const device of this.#devices)
      if (!before.includes(device)) void device.watch()
      else for (const id of this.#members.keys()) device.recheck(id)
  }

  /** A peer is alive while it is in the ring of its site, so the plugs of other sites are compared too. */
  see(peers: readonly Pick<NodeStatus["peers"][number], "id" | "state">[]): void {
    const before = this.#members
    const ids = peers.filter(({ state }) => state === "alive").map(({ id }) => nodeId(id))
    this.#members = new Map(ids.map((id) => [id, before.get(id) ?? Symbol()]))
    for (const id of ids) if (!before.has(id)) for (const device of this.#devices) device.recheck(id)
  }

  /** Turns a node off and emits the outcome. */
  async fence(operation: number, node: NodeId): Promise<void> {
    const outcome = await this.#turnOff(operation, node)
    this.#options.emit(
      outcome.kind === "ok"
        ? { kind: "fence-confirmed", operation }
        : { kind: "fence-failed", operation, reason: outcome.error },
    )
    if (outcome.kind === "ok") await this.#turnOn(outcome.value, node)
  }

  /** The core's answer to `fence-ready`. */
  permit(operation: number, deadline: AdjustedInstant | undefined): void {
    this.#awaitedPermits.get(operation)?.(deadline)
    this.#awaitedPermits.delete(operation)
  }

  close(): void {
    for (const device of this.#devices) device.close()
  }

  #create(device: FenceDevice): CheckedDevice {
    const { self, run = runFenceAgent, addressing = addressingOf } = this.#options
    return new CheckedDevice(device, {
      self,
      run,
      addressing: () => addressing(device, this.#config.nodes),
      sameMachineAs: (node, target) => sameMachineAs(this.#config, device, node, target),
      presence: (node) => this.#members.get(node),
      lossTime: () => lossTime(this.#config),
      report: (node, problem) =>
        this.#note({ kind: "fence-device-checked", device: device.name, node, problem }),
    })
  }

  /** Returns the devices that turned the node off. */
  async #turnOff(operation: number, node: NodeId): Promise<Result<readonly CheckedDevice[], string>> {
    const devices = this.#devicesOf(node)
    const levels = [...new Set(devices.map(({ config }) => config.level))].sort((a, b) => a - b)
    const failures: string[] = []
    for (const level of levels) {
      const together = devices.filter(({ config }) => config.level === level)
      const failed = await failuresOf(together, (device) => device.verify(node))
      if (failed.length === 0) {
        const deadline = await this.#awaitPermit(operation, together)
        if (deadline === undefined || monotonicNow() >= deadline) return err("the right to fence has ended")
        const current = this.#devicesOf(node)
        if (current.length !== devices.length || current.some((each) => !devices.includes(each)))
          return err("its fence devices were changed meanwhile")
        failed.push(...(await failuresOf(together, (device) => turnOneOff(device, node))))
      }
      if (failed.length === 0 && together.length > 1)
        failed.push(...(await failuresOf(together, (device) => confirmOff(device, node))))
      if (failed.length === 0) return ok(together)
      failures.push(...failed)
      this.#warn("fence-level-failed", node, { fence_level: level, reason: failed.join("; ") })
    }
    return err(failures.length === 0 ? "no device is configured for it" : failures.join("; "))
  }

  #devicesOf(node: NodeId): readonly CheckedDevice[] {
    return this.#devices.filter(({ config }) => config.nodes.some((each) => each.node === node))
  }

  /** A level waits for its longest delay, so that a dropped request leaves no power supply off. */
  async #awaitPermit(
    operation: number,
    level: readonly CheckedDevice[],
  ): Promise<AdjustedInstant | undefined> {
    await sleep(Math.max(...level.map(({ config }) => config.delay)))
    const duration = millis(
      Math.max(...level.map(({ config }) => config.timeout)) + confirmAttempts * confirmPause,
    )
    return await new Promise((resolve) => {
      this.#awaitedPermits.set(operation, resolve)
      this.#options.emit({ kind: "fence-ready", operation, duration })
    })
  }

  async #turnOn(devices: readonly CheckedDevice[], node: NodeId): Promise<void> {
    for (const device of devices.filter(({ config }) => config.action === "reboot")) {
      const outcome = await device.run("on", node)
      if (outcome.kind === "error")
        this.#warn("fence-on-failed", node, { device: device.config.name, reason: outcome.error })
    }
  }

  #warn(event: string, node: NodeId, fields: Readonly<Record<string, string | number>>): void {
    const target = this.#config.nodes.find(({ id }) => id === node)?.name ?? node
    this.#options.log("warn", event, { target, ...fields })
  }

  /** Emits changes, and each first result, because the core may know an earlier control process's problem. */
  #note(result: Checked): void {
    const key = `${result.device} ${result.node}`
    const last = this.#results.get(key)
    this.#results.set(key, result)
    if (last === undefined || last.problem !== result.problem) this.#options.emit(result)
  }
}

async function turnOneOff(device: CheckedDevice, node: NodeId): Promise<Result<unknown, string>> {
  const off = await device.run("off", node)
  if (off.kind === "error") return off
  let status = await confirmOff(device, node)
  for (let attempt = 1; status.kind === "error" && attempt < confirmAttempts; attempt += 1) {
    await sleep(confirmPause)
    status = await confirmOff(device, node)
  }
  return status
}

async function confirmOff(device: CheckedDevice, node: NodeId): Promise<Result<unknown, string>> {
  const status = await device.run("status", node)
  return status.kind === "ok" && status.value !== "off"
    ? err(`${device.config.agent} status: ${endings.stillOn}`)
    : status
}

/** The reason for each failure, prefixed with the name of its device. */
async function failuresOf(
  devices: readonly CheckedDevice[],
  work: (device: CheckedDevice) => Promise<Result<unknown, string>>,
): Promise<string[]> {
  const outcomes = await Promise.all(devices.map(work))
  return outcomes.flatMap((outcome, index) =>
    outcome.kind === "ok" ? [] : [`${devices[index]?.config.name}: ${outcome.error}`],
  )
}

function lossTime({ nodes, timings }: FenceConfig): number {
  const hasSites = nodes.some(({ site }) => site !== nodes[0]?.site)
  return 2 * timings.lease + lossMargin + (hasSites ? timings.wanSilent : 0)
}
