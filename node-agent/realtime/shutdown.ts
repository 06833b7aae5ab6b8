/**
 * Shuts the real-time process down on a signal (SPEC R13, H22). The core limits how long the node takes to
 * leave the ring, and `controlTimeout` limits the rest. Meanwhile systemd is asked to extend its timeout.
 */
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { viewOf } from "../../protocol/configuration/scope.ts"
import { stopTimeOf } from "../../protocol/configuration/stop-times.ts"
import { type Millis, millis, type NodeId } from "../../protocol/units.ts"
import type { ServiceManager } from "../host/kernel/service-manager.ts"

/** Exit status of an agent that exits before its node has left the ring cleanly. */
export const exitUnfinished = 75

/** Time in ms for the control process to exit, on top of its stop timeouts. */
const controlMargin = 10_000

/** systemd waits this long after each request, so it still kills an agent that hangs. */
const extension = millis(60_000)
const extensionInterval = millis(5_000)

export class Shutdown {
  readonly #serviceManager: ServiceManager
  readonly #self: NodeId
  isRequested = false
  /** Time for the control process to stop replicas, clones and anything the core left running, and exit. */
  controlTimeout: Millis = millis(0)

  constructor(serviceManager: ServiceManager, config: ClusterConfig, self: NodeId) {
    this.#serviceManager = serviceManager
    this.#self = self
    this.configure(config)
  }

  /** The timeout never shrinks, because the control process may still be stopping a removed service. */
  configure(config: ClusterConfig): void {
    const { services, clones } = viewOf(config, this.#self)
    const stops = stopTimeOf(services) + stopTimeOf(clones)
    this.controlTimeout = millis(Math.max(this.controlTimeout, controlMargin + stops))
  }

  /** The first signal calls `requested`. A second one exits the process. */
  listen(requested: (signal: string) => void): void {
    for (const signal of ["SIGTERM", "SIGINT"] as const) {
      process.on(signal, () => {
        if (this.isRequested) process.exit(exitUnfinished)
        this.isRequested = true
        this.#serviceManager.extendTimeout(extension)
        setInterval(() => this.#serviceManager.extendTimeout(extension), extensionInterval).unref()
        requested(signal)
      })
    }
  }
}
