/** One instance of a service with replicas on one machine. */
import type { NodeId } from "../../../protocol/units.ts"
import { compareActivations } from "../../core/replicated/activation-epoch.ts"
import type { Primary } from "../../core/step/replica.ts"
import type { RejoinStep } from "./rejoin.ts"
import { contains, type Data, lengthOf, type Write, written } from "./writes.ts"

export class Instance {
  role: "off" | "replica" | "primary" = "off"
  data: Data = undefined
  /** Old data that a rejoin has kept for an operator. */
  setAside: readonly Data[] = []
  /** It cannot follow without a full copy, for example because the primary has recycled its log. */
  needsCopy = false
  /** The step that its rejoin takes next. */
  rejoinStep: RejoinStep | undefined
  /** Each rejoin fails at this step. */
  failsAt: RejoinStep | undefined
  /** As replica: how many writes it receives in a period, in which the primary makes one. */
  speed = Number.POSITIVE_INFINITY
  /** Increases when the instance stops, which cancels its pending work. */
  life = 0
  source: Primary | undefined
  /** As primary: it accepts no more writes. */
  isEnding = false
  /** As primary: it has not made its first write yet. */
  isOpening = false
  /** As primary: its activation. */
  epoch = "0"
  /** The last activation whose first write has reached all awaited nodes. */
  openEpoch: string | undefined
  /** The primary acknowledges nothing that these nodes have not confirmed. */
  waitsFor: readonly NodeId[] = []
  /** Too few replicas are in sync, so it acknowledges nothing at all. */
  isHeld = false
  /** The latest order to wait, and the latest that was carried out. */
  ordered = "0"
  set = "0"
  /** As primary: how much data each replica has confirmed, and when it last responded. */
  readonly confirmed = new Map<NodeId, { readonly length: number; readonly at: number }>()
  /** As primary: under the latest order that is in effect, another node could take over (SPEC RS42). */
  hasSuccessor = false
  /** From the latest order to wait. */
  awaitsRepair = false
  /** As primary: how much it has acknowledged. */
  #acknowledged = 0

  get acknowledged(): number {
    return this.#acknowledged
  }

  end(): void {
    this.role = "off"
    this.source = undefined
    this.isEnding = false
    this.isOpening = false
    this.rejoinStep = undefined
    this.life += 1
    this.confirmed.clear()
  }

  /** No order survives the machine. Set numbers restart if all records are lost meanwhile. */
  powerOff(): void {
    this.end()
    this.ordered = "0"
    this.set = "0"
  }

  /** An order that was superseded by a newer one must not take effect (SPEC RS6). */
  waitFor(set: string, nodes: readonly NodeId[], missing: number): boolean {
    if (compareActivations(set, this.set) < 0) return false
    this.set = set
    this.waitsFor = nodes
    this.isHeld = missing > 0
    return true
  }

  promote(epoch: string): void {
    this.role = "primary"
    this.source = undefined
    this.epoch = epoch
    this.needsCopy = false
    this.confirmed.clear()
    this.#acknowledged = lengthOf(this.data)
    this.isOpening = true
  }

  open(): void {
    this.isOpening = false
    this.write()
  }

  write(count = 1): void {
    if (this.role !== "primary" || this.isEnding || this.isOpening) return
    for (let made = 0; made < count; made++) this.data = written(this.data, this.epoch)
  }

  /** Whether all replicas that it waits for have this much data. */
  isWith(length: number): boolean {
    return this.waitsFor.every((node) => (this.confirmed.get(node)?.length ?? 0) >= length)
  }

  /** Returns the last write that is now acknowledged to clients; undefined if there is nothing new. */
  acknowledge(): Write | undefined {
    if (this.isHeld) return undefined
    let latest = this.data
    while (latest !== undefined && latest.length > this.#acknowledged && !this.isWith(latest.length))
      latest = latest.before
    if (latest === undefined || latest.length <= this.#acknowledged) return undefined
    this.#acknowledged = latest.length
    return latest
  }

  /** As replica: whether it can follow this data from its current position. */
  canFollow(data: Data): boolean {
    return !this.needsCopy && contains(data, this.data)
  }
}
