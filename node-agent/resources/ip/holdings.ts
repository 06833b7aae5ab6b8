/** Which copies of a virtual IP on this machine are the agent's to keep and to remove (SPEC G8.4). */
import { isLinkLocal, zoned } from "../../../protocol/configuration/address.ts"
import type { VirtualIp } from "../../../protocol/configuration/cluster.ts"
import { attempt } from "../../../protocol/result.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import { addAddress, dropWaiting, removeAddress, restoreMark } from "../../host/kernel/address-changes.ts"
import {
  type Holder,
  markedHoldersOf,
  type NetworkInterface,
  unmarkedHoldersOf,
} from "../../host/kernel/interface.ts"
import type { Native } from "../../host/kernel/native.ts"
import { readingOnce } from "../../host/kernel/readings.ts"
import type { DriverContext } from "../context.ts"

/** All methods throw `NativeFailure`. */
export class Holdings {
  readonly #ip: VirtualIp
  readonly #context: DriverContext
  /** Whether this process has added the address and not removed it. This holds without any file. */
  #isAdded = false
  /** Index of the interface on which a link-local address was last seen. */
  #link: number | undefined

  constructor(ip: VirtualIp, context: DriverContext) {
    this.#ip = ip
    this.#context = context
  }

  /** From the start of the service until its stop, these include the copies without a mark. */
  holders(native: Native): readonly Holder[] {
    return readingOnce(() => {
      const unmarked = unmarkedHoldersOf(native, this.#ip)
      return [...this.#marked(native), ...(unmarked.length > 0 && this.#isActive() ? unmarked : [])]
    })
  }

  /** `before` are the holders before the probe. If there were none, the kernel is not asked again. */
  add(native: Native, on: NetworkInterface, before: readonly Holder[]): void {
    const holders = before.length === 0 ? [] : this.holders(native)
    // Another program's copy may have any prefix, or may have failed duplicate address detection.
    for (const holder of holders) if (holder.origin !== "agent") this.#removeFrom(native, holder)
    if (!holders.some((each) => each.origin === "agent" && each.on.index === on.index))
      addAddress(native, on, this.#ip)
    this.#link = on.index
    this.#isAdded = true
  }

  remove(native: Native): void {
    for (const holder of this.holders(native)) this.#removeFrom(native, holder)
    const [left] = this.holders(native)
    if (left !== undefined) throw new Error(`${this.#ip.address} is still on ${left.on.name}`)
    this.#isAdded = false
  }

  restoreMarks(native: Native): void {
    const { address } = this.#ip
    for (const holder of this.holders(native).filter(({ origin }) => origin !== "agent")) {
      const failure = attempt(() => restoreMark(native, holder, address))
      const result = failure === undefined ? "has its mark again" : `could not be marked: ${failure}`
      this.#context.log(`${address} was changed by another program and ${result}`)
    }
  }

  /** The machine had the address before the cluster did, so no start may touch it. */
  ownAddress(native: Native): Obstacle | undefined {
    const [holder] = unmarkedHoldersOf(native, this.#ip)
    if (holder === undefined || this.#isAdded || this.#isRecorded()) return undefined
    const detail = `${this.#ip.address} is the machine's own address on ${holder.on.name}`
    return { cause: "own-address", detail }
  }

  /** A copy on a standby. The gate closes it and a start replaces it, but without a gate it answers. */
  stray(native: Native): Obstacle | undefined {
    const [holder] = unmarkedHoldersOf(native, this.#ip)
    if (holder === undefined || this.#isActive()) return undefined
    return {
      cause: "own-address",
      detail: `another program has added ${this.#ip.address} to ${holder.on.name}`,
    }
  }

  #isActive(): boolean {
    return this.#isAdded || (this.#context.isActivated?.() === true && this.#isRecorded())
  }

  #isRecorded(): boolean {
    return this.#context.isClusterAddress?.(zoned(this.#ip)) === true
  }

  /** On another interface, a link-local address is another address, unless the interface was renamed. */
  #marked(native: Native): readonly Holder[] {
    const { address, device } = this.#ip
    const all = markedHoldersOf(native, address)
    if (!isLinkLocal(address)) return all
    const own = all.filter(({ on }) => on.name === device || on.index === this.#link)
    this.#link = own[0]?.on.index
    return own
  }

  #removeFrom(native: Native, { on, prefix }: Holder): void {
    const { address } = this.#ip
    removeAddress(native, on, { address, prefix })
    // Packets that wait for a carrier would be sent when the cable is back, when another node may have the
    // address.
    dropWaiting(native, on, address)
  }
}
