/**
 * Virtual IPs that this node had under an earlier configuration (SPEC G10). No service would stop them, and
 * another node may run them. So they are removed here, and the gate keeps them closed.
 */
import { addressText } from "../../../../protocol/configuration/address.ts"
import { addressEntries, dropWaiting, type Holder, holdersOf, removeAddress } from "../interface.ts"
import { attempt, type Native } from "../native.ts"

export type GateLog = (level: "warn" | "error", event: string, fields: Record<string, string>) => void

export class FormerAddresses {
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

  /** Takes over what the tables closed, and what has the mark, because a firewall may have flushed them. */
  inherit(gated: readonly string[]): void {
    for (const address of [...gated, ...this.#marked()]) this.#addresses.add(address)
  }

  /** After a live change. A service has usually removed its addresses by then, and nothing is kept. */
  keepUnremoved(dropped: readonly string[]): void {
    const marked = new Set(this.#marked())
    for (const address of dropped) if (marked.has(address)) this.#addresses.add(address)
  }

  /** For addresses that the configuration gives to a service of this node, or to the node itself. */
  forget(addresses: readonly string[]): void {
    for (const address of addresses) this.#addresses.delete(address)
  }

  /**
   * Removes the addresses where an agent added them, and forgets those that the machine has as its own. An
   * address on a loopback interface stays closed (SPEC G8.1). Throws `NativeFailure`.
   */
  remove(): void {
    const present = new Set(addressEntries(this.#native).map(({ bytes }) => addressText(bytes)))
    for (const address of this.list.filter((each) => present.has(each))) {
      const holders = holdersOf(this.#native, address)
      for (const holder of holders) if (holder.origin === "agent") this.#removeFrom(holder, address)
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
    return marked.map(({ bytes }) => addressText(bytes))
  }
}
