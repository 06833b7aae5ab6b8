/**
 * Stops the gate from blocking a virtual IP that is also one of the machine's own addresses (SPEC G8.4). Such
 * addresses come and go while the agent runs, for example when a DHCP client starts after the agent.
 */

import { zoned } from "../../protocol/configuration/address.ts"
import { virtualIpsOf } from "../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { viewOf } from "../../protocol/configuration/scope.ts"
import { kinds } from "../resources/kinds.ts"
import { writeLogLine } from "./control/log-writer.ts"
import { gatedServices } from "./gated-services.ts"
import { wallNow } from "./kernel/clock.ts"
import type { Gate, GatedServices } from "./kernel/gate/gate.ts"
import { InterfaceWatch } from "./kernel/interface-watch.ts"
import { attempt, type Native } from "./kernel/native.ts"
import { removeUnmarkedAddresses, type UnmarkedOptions } from "./unmarked-addresses.ts"

export class OwnAddresses {
  readonly #self: UnmarkedOptions["self"]
  /** `undefined` if the kernel cannot be queried. The gate then blocks all virtual IPs. */
  #watch: InterfaceWatch | undefined
  #config: ClusterConfig
  #own: readonly string[] = []

  /** Must be created before the gate, because it reads the gate rules that an older release left behind. */
  constructor(options: UnmarkedOptions & { readonly native: Native | undefined }) {
    const { native, self, config } = options
    this.#self = self
    this.#config = config
    if (native === undefined) return
    const reason = attempt(() => {
      removeUnmarkedAddresses(native, options)
      this.#watch = new InterfaceWatch(native)
    })
    if (reason !== undefined)
      writeLogLine(self, { at: wallNow(), level: "error", event: "addresses-unknown", fields: { reason } })
  }

  /** Returns the gated services of this configuration, and remembers the configuration for `check`. */
  gated(config: ClusterConfig): GatedServices {
    this.#config = config
    attempt(() => this.#watch?.update())
    const ips = viewOf(config, this.#self).services.flatMap((service) => virtualIpsOf(service, kinds))
    this.#own = ips.filter((ip) => this.#watch?.isOwn(ip) === true).map(zoned)
    return gatedServices(config, this.#self, this.#own)
  }

  /** Call about once a second. Reads the kernel's notifications without blocking. */
  check(gate: Gate): void {
    let hasChanged = false
    attempt(() => {
      hasChanged = this.#watch?.update() === true
    })
    if (hasChanged) gate.configure(this.gated(this.#config))
  }

  /** An address that the machine releases may immediately become a virtual IP, which needs the gate. */
  afterStep(gate: Gate): void {
    if (this.#own.length > 0) this.check(gate)
  }

  close(): void {
    this.#watch?.close()
  }
}
