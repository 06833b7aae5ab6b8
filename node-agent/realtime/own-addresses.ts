/**
 * Decides which virtual IPs the gate leaves open as the machine's own addresses (SPEC G8.4): those that the
 * machine has had ever since they were configured. Any other is the cluster's for as long as the
 * configuration has it, whichever program adds or changes it.
 */

import { zoned } from "../../protocol/configuration/address.ts"
import { isAddressOf } from "../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { viewOf } from "../../protocol/configuration/scope.ts"
import { attempt, reasonOf } from "../../protocol/result.ts"
import { serviceName } from "../../protocol/units.ts"
import { writeLogLine } from "../control/log-writer.ts"
import { abandonedServices } from "../control/services/activation-file.ts"
import type { ServiceState } from "../core/service/state.ts"
import { type RecordedAddress, readAddressRecord, writeAddressRecord } from "../host/files/address-record.ts"
import { type GateRecord, removeGateRecord, storeGateRecord } from "../host/files/gate-record.ts"
import { removeMark } from "../host/kernel/address-changes.ts"
import { wallNow } from "../host/kernel/clock.ts"
import type { Gate, GatedServices } from "../host/kernel/gate/gate.ts"
import { holdersOf } from "../host/kernel/interface.ts"
import { InterfaceWatch } from "../host/kernel/interface-watch.ts"
import type { Native } from "../host/kernel/native.ts"
import { addressesOfServices, gatedServices, virtualIpsAnywhere } from "./gated-services.ts"
import { recoverAddresses, type UnmarkedOptions } from "./unmarked-addresses.ts"

interface Options extends UnmarkedOptions {
  readonly native: Native | undefined
  readonly stateDirectory: string
}

export class OwnAddresses {
  readonly #options: Options
  /** `undefined` if the kernel cannot be queried. The gate then blocks all virtual IPs. */
  #watch: InterfaceWatch | undefined
  #config: ClusterConfig
  #record: readonly RecordedAddress[]
  /** The record as the disk has it. */
  #stored: readonly RecordedAddress[] | undefined
  /** What the watcher closes after a boot (SPEC GB7), and its text on the disk. */
  #closed: GateRecord | undefined
  #storedClosed: string | undefined
  #isWriting = false
  #hasWriteFailed = false
  #hasAbandoned = false
  /** The machine's own addresses that pass the gate. */
  #open: readonly RecordedAddress[] = []
  /** Own addresses that are closed, because another node has been running them. */
  #yielded: readonly string[] = []

  /** Must be created before the gate, because it reads the gate rules that the last agent left behind. */
  constructor(options: Options) {
    const { native, config, stateDirectory } = options
    this.#options = options
    this.#config = config
    this.#stored = readAddressRecord(stateDirectory)
    this.#record = this.#stored ?? []
    if (native === undefined) return
    const reason = attempt(() => {
      const gated = recoverAddresses(native, options, this.#record)
      const recorded = new Set(this.#record.map(zoned))
      // A damaged record may have listed any address.
      const inherited = addressesOfServices(viewOf(config, options.self))
        .filter((ip) => !recorded.has(zoned(ip)) && (this.#stored === undefined || gated.includes(zoned(ip))))
        .map((ip) => ({ ...ip, of: "cluster" as const }))
      this.#record = [...this.#record, ...inherited]
      this.#yielded = gated
      this.#watch = new InterfaceWatch(native)
    })
    if (reason !== undefined) this.#logError("addresses-unknown", reason)
  }

  /** Returns the gated services of this configuration, and remembers the configuration for `check`. */
  gated(config: ClusterConfig): GatedServices {
    this.#config = config
    const watch = this.#watch
    if (watch === undefined) return gatedServices(config, this.#options.self)
    attempt(() => watch.update())
    this.#record = this.#nextRecord(watch)
    const own = this.#record.filter(({ of }) => of === "machine")
    this.#yielded = own.map(zoned).filter((address) => this.#yielded.includes(address))
    this.#open = own.filter((ip) => !this.#yielded.includes(zoned(ip)))
    // The gate itself keeps an address with the mark closed, and removes it (SPEC G10).
    const strays = this.#record.filter((ip) => ip.of === "cluster" && !watch.isMarked(ip))
    const { runtimeDirectory, self } = this.#options
    const abandoned = abandonedServices(runtimeDirectory, config, self)
    this.#hasAbandoned = abandoned.length > 0
    const gated = gatedServices(config, self, this.#open.map(zoned), strays.map(zoned), abandoned)
    const addresses = [...gated.addresses.values()].flat()
    const servicePorts = [...gated.servicePorts.values()].flat()
    this.#closed = { kind: "closed", addresses, servicePorts, ports: [], nodes: [] }
    void this.#store()
    return gated
  }

  #nextRecord(watch: InterfaceWatch): readonly RecordedAddress[] {
    const config = this.#config
    const { self } = this.#options
    const configured = new Set(virtualIpsAnywhere(config))
    const kept = this.#record.filter((ip) => ip.of === "cluster" && configured.has(zoned(ip)))
    const next = new Map(kept.map((ip) => [zoned(ip), ip]))
    for (const ip of addressesOfServices(viewOf(config, self))) {
      const isOwn = next.get(zoned(ip))?.of !== "cluster" && watch.isUnmarked(ip)
      next.set(zoned(ip), { ...ip, of: isOwn ? "machine" : "cluster" })
    }
    const node = config.nodes.filter(({ id }) => id === self)
    return [...next.values()].filter(({ address }) => !isAddressOf(node, address))
  }

  /** Until a write succeeds, only the gate's tables tell the next agent. */
  async #store(): Promise<void> {
    const record = this.#record
    const closed = this.#closed
    if (this.#isWriting || record === this.#stored) return
    this.#isWriting = true
    try {
      if (JSON.stringify(record) !== JSON.stringify(this.#stored))
        await writeAddressRecord(this.#options.stateDirectory, record)
      if (closed !== undefined && JSON.stringify(closed) !== this.#storedClosed)
        await storeGateRecord(this.#options.stateDirectory, closed)
      this.#storedClosed = JSON.stringify(closed)
      this.#stored = record
      this.#hasWriteFailed = false
    } catch (cause) {
      if (!this.#hasWriteFailed) this.#logError("addresses-not-recorded", reasonOf(cause))
      this.#hasWriteFailed = true
    }
    this.#isWriting = false
  }

  #logError(event: string, reason: string): void {
    writeLogLine(this.#options.self, { at: wallNow(), level: "error", event, fields: { reason } })
  }

  /** Call about once a second. Reads the kernel's notifications without blocking. */
  check(gate: Gate): void {
    if (this.#hasChanged() || this.#hasAbandoned) gate.configure(this.gated(this.#config))
    else if (this.#watch !== undefined) void this.#store()
  }

  /** An address that the machine releases, or that another node runs, needs the gate immediately. */
  afterStep(gate: Gate, node: ServiceState): void {
    if (this.#open.length === 0) return
    const taken = this.#open.filter((ip) => this.#runsElsewhere(ip, node))
    this.#yielded = [...this.#yielded, ...taken.map(zoned)]
    if (this.#hasChanged() || taken.length > 0) gate.configure(this.gated(this.#config))
  }

  #runsElsewhere(ip: RecordedAddress, { view }: ServiceState): boolean {
    return [...(view?.phases ?? [])].some(
      ([member, phases]) =>
        member !== this.#options.self &&
        phases.get(serviceName(ip.service))?.phase === "running" &&
        addressesOfServices(viewOf(this.#config, member)).some((each) => zoned(each) === zoned(ip)),
    )
  }

  #hasChanged(): boolean {
    let hasChanged = false
    attempt(() => {
      hasChanged = this.#watch?.update() === true
    })
    return hasChanged
  }

  /** The cluster ends (SPEC LC31). `after-stop` would remove an address that still has the mark. */
  giveToMachine(): void {
    const { native, stateDirectory } = this.#options
    removeGateRecord(stateDirectory)
    if (native === undefined) return
    for (const ip of this.#record) {
      const reason = attempt(() => {
        for (const holder of holdersOf(native, zoned(ip)))
          if (holder.origin === "agent") removeMark(native, holder, ip.address)
      })
      if (reason !== undefined) this.#logError("address-not-kept", reason)
    }
  }

  close(): void {
    this.#watch?.close()
  }
}
