/**
 * What was acknowledged to clients, and whether it survives, in true time (SPEC I6, I7). Relies on the data of the
 * instances alone, and on no rule of the nodes.
 *
 * - I6: the data of any instance that acknowledges a write or becomes primary have every write acknowledged before.
 *   What a client can read from a primary is treated as acknowledged.
 * - I7: after a write of one activation, an earlier activation acknowledges only what the later one has. The
 *   last confirmation of the new primary may still have been on its way.
 * - I9: that also holds for a node whose disk went back, unless the test says that nobody can remember.
 * - I10: a rejoin leaves its node with data, and some disk with each write that was ever acknowledged.
 * - RS11: with `alone = "wait"`, an acknowledged write is on the disks of enough replicas.
 * - Each node of the newest in-sync set on any disk has every acknowledged write, whether alive or not. So does
 *   each node that some majority of the voters could promote by an older set. This exposes an error long
 *   before two faults turn it into data loss.
 */

import { compareActivations } from "../../../../node-agent/core/replicated/activation-epoch.ts"
import { compareSetNumbers, withSets } from "../../../../node-agent/core/replicated/in-sync.ts"
import type { InSyncSet } from "../../../../node-agent/core/step/replica.ts"
import {
  common,
  contains,
  type Data,
  lengthOf,
  type Write,
} from "../../../../node-agent/simulation/replicas/writes.ts"
import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import type { NodeId, ServiceName } from "../../../../protocol/units.ts"
import { type Stores, Voters } from "./voters.ts"

/** A loss that an operator accepted: the set that is given up, and the node whose data wins. */
interface AcceptedLoss {
  readonly service: ServiceName
  readonly set: string
  readonly node: NodeId
}

type DiskOf = (node: NodeId, service: ServiceName) => { data: Data; setAside: readonly Data[] }

export class Books {
  /** What a disk had when a fault destroyed it. Its confirmations may still be on their way. */
  readonly #destroyed = new Map<string, Data>()
  /** The last acknowledged write of each service. */
  readonly #acknowledged = new Map<ServiceName, Write>()
  /** Keys `node:service`: the disk lost writes, so the node is in the set by mistake. */
  readonly #broken = new Set<string>()
  readonly #hosts: Stores["hosts"]
  readonly #voters: Voters
  readonly #diskOf: DiskOf
  readonly #violated: (rule: string, what: string) => void
  #sets: readonly InSyncSet[] | undefined
  /**
   * All records of these services were lost, so the next activation may have a lower epoch (SPEC V12.10). The
   * values are the data on the disks at that time, which that activation may be the first to show to clients.
   */
  readonly #renumbered = new Map<ServiceName, readonly Data[]>()
  /** Keys `node:service`: its promotion may lose writes. */
  readonly #excused = new Set<string>()
  /** Such a promotion has happened. */
  hasExcusedLoss = false
  /** The last write of each history that was acknowledged and then given up. */
  readonly #givenUp: Data[] = []
  #accepted: readonly AcceptedLoss[] = []

  constructor(stores: Stores, diskOf: DiskOf, violated: (rule: string, what: string) => void) {
    this.#hosts = stores.hosts
    this.#voters = new Voters(stores)
    this.#diskOf = diskOf
    this.#violated = violated
  }

  /** Number of acknowledged writes. */
  count(service: ServiceName): number {
    return lengthOf(this.#acknowledged.get(service))
  }

  last(service: ServiceName): Data {
    return this.#acknowledged.get(service)
  }

  /** The newest in-sync set that any disk ever had. */
  newest(service: ServiceName): InSyncSet | undefined {
    return this.#sets?.find((set) => set.service === service)
  }

  /** An operator accepts that only the data of `node` is valid. */
  accept(service: ServiceName, set: string, node: NodeId): void {
    this.#accepted = [...this.#accepted, { service, set, node }]
  }

  acknowledge(node: NodeId, service: ServiceName, write: Write): void {
    const before = this.#acknowledged.get(service)
    const isInherited = this.#renumbered.get(service)?.some((data) => contains(data, write)) === true
    const isRenumbered = write.epoch !== before?.epoch && !isInherited && this.#renumbered.delete(service)
    if (before !== undefined && !isRenumbered && compareActivations(write.epoch, before.epoch) < 0) {
      if (contains(before, write)) return
      this.#violated("I7", `node ${node} acknowledges at ${write.epoch}, after ${before.epoch}`)
    } else if (!contains(write, before)) this.#lost(node, service, "acknowledges a write")
    this.#acknowledged.set(service, write)
  }

  /** Where writes wait for replicas, one that was acknowledged is on enough disks (SPEC RS11). */
  checkCopies({ name, alone, synchronous = 1 }: ServiceConfig, write: Write): void {
    // An edited file may no longer list a node whose instance still runs, so all disks count.
    const copies = [...this.#hosts.keys()].filter((node) =>
      [this.#dataOf(node, name), this.#destroyed.get(`${node}:${name}`)].some((data) =>
        contains(data, write),
      ),
    ).length
    if (alone === "wait" && copies <= synchronous)
      this.#violated("RS11", `${name}: a write is acknowledged that ${copies} nodes have`)
  }

  /** Clients can read these data from now on. */
  read(node: NodeId, service: ServiceName, data: Data): void {
    if (data !== undefined && !contains(this.#acknowledged.get(service), data))
      this.acknowledge(node, service, data)
  }

  broke(node: NodeId, service: ServiceName): void {
    this.#destroyed.set(`${node}:${service}`, this.#dataOf(node, service))
    this.#broken.add(`${node}:${service}`)
  }

  /** The node went back, and nothing within its reach remembers the later writes (docs/reference/limits.md). */
  excuse(node: NodeId, service: ServiceName): void {
    this.#excused.add(`${node}:${service}`)
  }

  endExcuses(): void {
    this.#excused.clear()
    this.hasExcusedLoss = false
  }

  promoted(node: NodeId, service: ServiceName): void {
    if (contains(this.#dataOf(node, service), this.#acknowledged.get(service))) return
    if (!this.#excused.delete(`${node}:${service}`)) return this.#lost(node, service, "becomes primary")
    this.hasExcusedLoss = true
    this.#keepOnly(node, service)
  }

  /** The cluster has replaced the `old` data of a node. */
  replaced(node: NodeId, service: ServiceName, old: Data): void {
    const disks = [...this.#hosts.keys()].map((id) => this.#diskOf(id, service))
    const copies = disks.flatMap(({ data, setAside }) => [data, ...setAside])
    const needed = [this.#acknowledged.get(service), ...this.#givenUp].map((last) => common(old, last))
    if (this.#dataOf(node, service) === undefined)
      this.#violated("I10", `node ${node} is left without data of ${service}`)
    if (!needed.every((write) => copies.some((copy) => contains(copy, write))))
      this.#violated("I10", `node ${node} destroys the last copy of an acknowledged write of ${service}`)
  }

  #dataOf(node: NodeId, service: ServiceName): Data {
    return this.#diskOf(node, service).data
  }

  /** Called often. Compares the stored sets with the data of their nodes. */
  check(): void {
    this.#dropForgotten()
    for (const { disk } of this.#hosts.values()) this.#sets = withSets(this.#sets, disk?.inSync ?? [])
    this.#accepted = this.#accepted.filter((loss) => !this.#settle(loss))
    for (const newest of this.#sets ?? []) {
      for (const node of newest.nodes) this.#checkNode(node, newest)
      for (const { node, set } of this.#voters.candidates(newest)) this.#checkNode(node, set)
    }
  }

  /** No node can read a set that is on no disk any more. The acknowledged writes stay in the records. */
  #dropForgotten(): void {
    const hosts = [...this.#hosts.values()]
    if (this.#sets === undefined || hosts.some(({ disk }) => disk?.inSync !== undefined)) return
    for (const { service } of this.#sets) {
      const data = [...this.#hosts.keys()].map((id) => this.#dataOf(id, service))
      this.#renumbered.set(service, data)
    }
    this.#sets = undefined
  }

  #checkNode(node: NodeId, { service, number }: InSyncSet): void {
    if (contains(this.#dataOf(node, service), this.#acknowledged.get(service)))
      this.#broken.delete(`${node}:${service}`)
    else if (!this.#broken.has(`${node}:${service}`))
      this.#violated("I6", `set ${number} has node ${node}, which lacks acknowledged writes of ${service}`)
  }

  /**
   * An accepted loss ends with the next set at its site, and then returns true. If that set has only the
   * accepted node, the writes that only others have are dropped from the records.
   */
  #settle({ service, set, node }: AcceptedLoss): boolean {
    const next = this.#voters.setAt(this.#hosts.get(node)?.site, service)
    if (next === undefined || compareSetNumbers(next.number, set) <= 0) return false
    if (next.nodes.join() === String(node)) this.#keepOnly(node, service)
    return true
  }

  #keepOnly(node: NodeId, service: ServiceName): void {
    this.#givenUp.push(this.#acknowledged.get(service))
    const kept = common(this.#acknowledged.get(service), this.#dataOf(node, service))
    if (kept === undefined) this.#acknowledged.delete(service)
    else this.#acknowledged.set(service, kept)
  }

  #lost(node: NodeId, service: ServiceName, what: string): void {
    this.#violated("I6", `node ${node} ${what} without all acknowledged writes of ${service}`)
  }
}
