/**
 * Virtual IPs that this node had under an earlier configuration (SPEC G10). No service would stop them, and
 * another node may be running them, so they are removed here and the gate keeps them closed.
 */
import { addressText, isLinkLocal, unzoned, zoned } from "../../../../protocol/configuration/address.ts"
import { deviceShape } from "../../../../protocol/configuration/values.ts"
import { attempt } from "../../../../protocol/result.ts"
import { dropWaiting, removeAddress } from "../address-changes.ts"
import { addressEntries, type Holder, holdersOf, nameOfIndex } from "../interface.ts"
import type { Native } from "../native.ts"

export type GateLog = (level: "warn" | "error", event: string, fields: Record<string, string>) => void

export class OldAddresses {
  readonly #native: Native
  readonly #log: GateLog
  readonly #addresses = new Set<string>()
  /** Each failure is reported once. */
  readonly #failed = new Set<string>()

  constructor(native: Native, log: GateLog) {
    this.#native = native
    // The agent creates the gate before its log.
    this.#log = (...line) => queueMicrotask(() => log(...line))
  }

  get list(): readonly string[] {
    return [...this.#addresses]
  }

  /** Adopts the previously gated addresses, plus all marked ones in case a firewall flushed the tables. */
  inherit(gated: readonly string[]): void {
    for (const address of [...gated, ...this.#marked()]) this.#addresses.add(address)
  }

  /** After a live change, tracks dropped addresses that still exist. Usually the service has removed them. */
  keepUnremoved(dropped: readonly string[]): void {
    const marked = new Set(this.#marked())
    for (const address of dropped) if (marked.has(address)) this.#addresses.add(address)
  }

  /** Stops tracking addresses that the configuration assigns to this node or to one of its services. */
  forget(addresses: readonly string[]): void {
    for (const address of addresses) this.#addresses.delete(address)
  }

  /**
   * Removes the addresses wherever an agent added them, and stops tracking those that are the machine's own.
   * An address on a loopback interface stays closed (SPEC G8.1). Throws `NativeFailure`.
   */
  remove(): void {
    const present = new Set(addressEntries(this.#native).map(({ bytes }) => addressText(bytes)))
    for (const address of this.list.filter((each) => present.has(unzoned(each).address))) {
      const holders = holdersOf(this.#native, address)
      for (const holder of holders)
        if (holder.origin === "agent") this.#removeFrom(holder, unzoned(address).address)
      if (holders.some(({ origin, on }) => origin !== "agent" && !on.isLoopback)) this.forget([address])
    }
  }

  #removeFrom({ on, prefix }: Holder, address: string): void {
    const reason = attempt(() => {
      removeAddress(this.#native, on, { address, prefix })
      dropWaiting(this.#native, on, address)
    })
    const fields = { address, device: on.name }
    if (reason === undefined) this.#log("warn", "former-address-removed", fields)
    else if (!this.#failed.has(address)) this.#log("error", "address-not-removed", { ...fields, reason })
    if (reason !== undefined) this.#failed.add(address)
  }

  #marked(): readonly string[] {
    const marked = addressEntries(this.#native).filter(({ origin }) => origin === "agent")
    return marked.flatMap(({ bytes, index }) => {
      const address = addressText(bytes)
      if (!isLinkLocal(address)) return [address]
      const device = nameOfIndex(this.#native, index)
      // No configuration has such a name, and `nft` may not accept it.
      return device === undefined || !deviceShape.test(device) ? [] : [zoned({ address, device })]
    })
  }
}
