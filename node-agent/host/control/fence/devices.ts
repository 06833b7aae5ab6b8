/**
 * The fence devices that this node may use. They turn nodes off when the core asks. Each device is checked
 * regularly, so wrong credentials are found early and not during a takeover.
 *
 * A device is used only if its last check succeeded. Otherwise it is checked once more when it is needed,
 * because a device that does not work properly may also report a running node as off.
 *
 * Levels are tried in order. All devices of a level must confirm, for example two power supplies. They must
 * be off at the same time, because another coordinator may turn the first one on again meanwhile.
 *
 * `off` succeeds only when the agent's `status` confirms it, because some agents report success before the
 * power is off. With `action = "reboot"` the node is turned on again afterwards. That step may fail, because
 * it does not matter for fencing.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { canonicalJson } from "../../../../protocol/canonical.ts"
import type { FenceDevice } from "../../../../protocol/configuration/cluster.ts"
import { err, ok, type Result } from "../../../../protocol/result.ts"
import type { NodeId } from "../../../../protocol/units.ts"
import type { Log } from "../log-writer.ts"
import type { ControlEvent } from "../messages.ts"
import { runFenceAgent } from "./agent.ts"
import { refusalOfDevice } from "./installed.ts"

export interface FenceDevicesOptions {
  readonly devices: readonly FenceDevice[]
  readonly self: NodeId
  readonly log: Log
  readonly emit: (event: ControlEvent) => void
  readonly run?: typeof runFenceAgent
  readonly refusalOf?: typeof refusalOfDevice
}

/** The power may go off a moment after the agent has reported success. `confirmPause` is in ms. */
const confirmAttempts = 5
const confirmPause = 1_000

export class FenceDevices {
  readonly #options: FenceDevicesOptions
  readonly #run: typeof runFenceAgent
  #devices: readonly FenceDevice[]
  readonly #timers = new Set<NodeJS.Timeout>()
  readonly #problems = new Map<string, string>()
  /** Devices whose last check succeeded. */
  readonly #usable = new WeakSet<FenceDevice>()

  constructor(options: FenceDevicesOptions) {
    this.#options = options
    this.#run = options.run ?? runFenceAgent
    this.#devices = options.devices
  }

  /** Starts the regular checks. A device that only turns off this node is checked by the other nodes. */
  start(): void {
    for (const device of this.#devices) {
      if (device.nodes.some(({ node }) => node !== this.#options.self)) void this.#watch(device)
    }
  }

  /** Replaces the devices and checks all of them. Operations in progress finish with the old devices. */
  configure(devices: readonly FenceDevice[]): void {
    if (canonicalJson(devices) === canonicalJson(this.#devices)) return
    this.close()
    this.#devices = devices
    for (const name of [...this.#problems.keys()])
      if (!devices.some((device) => device.name === name)) this.#note(name, undefined)
    this.start()
  }

  /** Turns a node off and emits the outcome. */
  async fence(operation: number, node: NodeId): Promise<void> {
    const outcome = await this.#turnOff(node)
    this.#options.emit(
      outcome.kind === "ok"
        ? { kind: "fence-confirmed", operation }
        : { kind: "fence-failed", operation, reason: outcome.error },
    )
    if (outcome.kind === "ok") await this.#turnOn(outcome.value, node)
  }

  close(): void {
    for (const timer of this.#timers) clearTimeout(timer)
    this.#timers.clear()
  }

  /** Returns the devices that turned the node off. */
  async #turnOff(node: NodeId): Promise<Result<readonly FenceDevice[], string>> {
    const devices = this.#devices.filter((device) => device.nodes.some((each) => each.node === node))
    const levels = [...new Set(devices.map(({ level }) => level))].sort((a, b) => a - b)
    const failures: string[] = []
    for (const level of levels) {
      const together = devices.filter((device) => device.level === level)
      const unverified = together.filter((device) => !this.#usable.has(device))
      const failed = await failuresOf(unverified, (device) => this.#check(device))
      if (failed.length === 0)
        failed.push(...(await failuresOf(together, (device) => this.#turnOneOff(device, node))))
      if (failed.length === 0 && together.length > 1)
        failed.push(...(await failuresOf(together, (device) => this.#status(device, node))))
      if (failed.length === 0) return ok(together)
      failures.push(...failed)
      this.#options.log("warn", "fence-level-failed", { node, fence_level: level, reason: failed.join("; ") })
    }
    return err(failures.length === 0 ? "no device is configured for it" : failures.join("; "))
  }

  async #turnOneOff(device: FenceDevice, node: NodeId): Promise<Result<undefined, string>> {
    if (device.delay > 0) await sleep(device.delay)
    const off = await this.#run(device, "off", plugOf(device, node))
    if (off.kind === "error") return off
    let status = await this.#status(device, node)
    for (let attempt = 1; status.kind === "error" && attempt < confirmAttempts; attempt += 1) {
      await sleep(confirmPause)
      status = await this.#status(device, node)
    }
    return status
  }

  #status(device: FenceDevice, node: NodeId): Promise<Result<undefined, string>> {
    return this.#run(device, "status", plugOf(device, node))
  }

  async #turnOn(devices: readonly FenceDevice[], node: NodeId): Promise<void> {
    for (const device of devices.filter(({ action }) => action === "reboot")) {
      const outcome = await this.#run(device, "on", plugOf(device, node))
      if (outcome.kind === "error")
        this.#options.log("warn", "fence-on-failed", { node, device: device.name, reason: outcome.error })
    }
  }

  async #watch(device: FenceDevice): Promise<void> {
    await this.#check(device)
    if (!this.#devices.includes(device)) return
    const timer = setTimeout(() => {
      this.#timers.delete(timer)
      void this.#watch(device)
    }, device.monitorInterval)
    this.#timers.add(timer)
  }

  async #check(device: FenceDevice): Promise<Result<undefined, string>> {
    const { refusalOf = refusalOfDevice } = this.#options
    const refusal = this.#usable.has(device) ? undefined : await refusalOf(device)
    const outcome = refusal === undefined ? await this.#run(device, "monitor", undefined) : err(refusal)
    if (outcome.kind === "ok") this.#usable.add(device)
    else this.#usable.delete(device)
    if (this.#devices.includes(device))
      this.#note(device.name, outcome.kind === "ok" ? undefined : outcome.error)
    return outcome
  }

  /** Emits changes only. */
  #note(device: string, problem: string | undefined): void {
    if (problem === this.#problems.get(device)) return
    if (problem === undefined) this.#problems.delete(device)
    else this.#problems.set(device, problem)
    this.#options.emit({ kind: "fence-device-checked", device, problem })
  }
}

/** The reason for each failure, prefixed with the name of its device. */
async function failuresOf(
  devices: readonly FenceDevice[],
  work: (device: FenceDevice) => Promise<Result<undefined, string>>,
): Promise<string[]> {
  const outcomes = await Promise.all(devices.map(work))
  return outcomes.flatMap((outcome, index) =>
    outcome.kind === "ok" ? [] : [`${devices[index]?.name}: ${outcome.error}`],
  )
}

function plugOf(device: FenceDevice, node: NodeId): string | undefined {
  return device.nodes.find((each) => each.node === node)?.plug
}
