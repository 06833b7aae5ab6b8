/** Checks whether systemd wants the watchdog, and stops the watchdog of a dead agent (SPEC WD3, WD10). */
import { setTimeout as sleep } from "node:timers/promises"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { viewOf } from "../../../protocol/configuration/scope.ts"
import { attempt } from "../../../protocol/result.ts"
import type { NodeId } from "../../../protocol/units.ts"
import { WatchdogDevice } from "../../host/watchdog/device.ts"
import { isWantedBySystemd } from "../../host/watchdog/systemd.ts"
import type { WatchdogReport } from "../../status/report/host-status.ts"
import type { ControlEvent } from "../messages.ts"

/** Both in ms. The second is well below the shortest timeout. */
const systemdInterval = 20_000
const stopInterval = 500

export class WatchdogKeeper {
  readonly #emit: (event: ControlEvent) => void
  #report: WatchdogReport | undefined
  #nextLook = 0

  constructor(emit: (event: ControlEvent) => void) {
    this.#emit = emit
  }

  see(report: WatchdogReport | undefined): void {
    this.#report = report?.state === "armed" || report?.state === "paused" ? report : undefined
    if (this.#report === undefined || performance.now() < this.#nextLook) return
    this.#nextLook = performance.now() + systemdInterval
    void isWantedBySystemd(this.#report.device).then((isShared) => {
      if (isShared !== undefined) this.#emit({ kind: "watchdog-checked", isShared })
    })
  }

  /**
   * Called once the agent is gone and all that the watchdog fences has stopped. The next agent has to wait
   * for the node's other services, however slow, so the timer is stopped. With `nowayout` that only feeds
   * it, so it is repeated until this process exits. The lock keeps other agents from the device until then.
   */
  async release(config: ClusterConfig, self: NodeId): Promise<void> {
    const { services, clones } = viewOf(config, self)
    const hasOthers = clones.length > 0 || services.some(({ proof }) => proof.kind !== "watchdog")
    if (this.#report === undefined || !hasOthers) return
    const { device, backup, nowayout } = this.#report
    let running = backup?.device === undefined ? [device] : [device, backup.device]
    while (running.length > 0) {
      running = running.filter(
        (path) => attempt(() => new WatchdogDevice(path).stop()) !== undefined || nowayout,
      )
      await sleep(stopInterval, undefined, { ref: false })
    }
  }
}
