/**
 * The gate's tables in the kernel, from their creation until they are lost or given up.
 *
 * Only their creation and a change of the configuration are transactions; the rest are commands
 * (`commands.ts`). After an error from any method, the tables must be created again.
 */
import { addressBytes } from "../../../../protocol/configuration/address.ts"
import { attempt } from "../../../../protocol/result.ts"
import type { ServiceName } from "../../../../protocol/units.ts"
import { type Native, NativeFailure } from "../native.ts"
import { NetlinkSocket, netlinkNetfilter } from "../netlink.ts"
import { byVersion } from "./address-rules.ts"
import { type CommandSender, command } from "./commands.ts"
import type { PortUse } from "./database-rules.ts"
import type { Encoded } from "./expressions.ts"
import { type ClockReading, renewalOf, type Scale } from "./lease-rules.ts"
import { addTable, batch, removeTable, tableFlags } from "./messages.ts"
import { portChains, portKey } from "./port-rules.ts"
import {
  commandRules,
  type Gated,
  gateRules,
  gateTables,
  type Leased,
  leftTable,
  listRules,
  startingTables,
} from "./rules.ts"
import { selfTest } from "./self-test.ts"
import { Slots } from "./slots.ts"
import type { SwitchoverOrder } from "./switchover.ts"
import { exists, fingerprintOf, generationOf } from "./tables.ts"

/** What is closed, and what the lease of each service opens. */
export interface Lists {
  readonly gated: Gated
  readonly leased: ReadonlyMap<ServiceName, Leased>
}

export interface LoadOptions {
  readonly native: Native
  readonly sender: CommandSender
  readonly read: () => ClockReading
  readonly scale: Scale
  readonly lists: Lists
  /** `false` emulates a kernel without tables that outlive their owner. */
  readonly owns: boolean
  /** See `SelfTestOptions`. */
  readonly withTimeout: boolean
}

/** The errors with which kernels reject an unknown table flag. Linux up to 5.11 returns EINVAL. */
const unknownFlags: readonly string[] = ["EINVAL", "ENOTSUP", "EOPNOTSUPP"]

const otherTables = [leftTable, ...startingTables]

export class LoadedGate {
  readonly #options: LoadOptions
  readonly #socket: NetlinkSocket
  #scale: Scale
  /** False if the kernel rejects the chains for `port` resources. Nothing else needs them. */
  readonly #hasPortChains: boolean
  /** Of the tables after this process's last transaction. Only if they have no owner. */
  #fingerprint: string | undefined
  /** The generation at which the tables were last verified. */
  #verified: number | undefined
  /** No other process can change the tables. */
  readonly isOwned: boolean
  readonly slots = new Slots({
    renewalOf: (slot, deadline) => renewalOf(slot, deadline, this.#options.read(), this.#scale),
    send: (to, bytes) => this.#send(to, bytes),
  })

  /** Replaces the starting tables (SPEC G4.1), which stay if anything fails. */
  constructor(options: LoadOptions) {
    this.#options = options
    this.#scale = options.scale
    this.#socket = new NetlinkSocket(options.native, netlinkNetfilter)
    try {
      this.isOwned = options.owns && this.#createOwned()
      // After a downgrade, the table that the older agent has left may close the test addresses.
      this.request([...removeTable(leftTable), ...gateTables.map((table) => addTable(table)), ...gateRules()])
      this.request(commandRules(this.#scale))
      this.#hasPortChains = attempt(() => this.request(portChains(gateTables[0], "leased"))) === undefined
      this.#change(this.#listed(options.lists))
      this.#test(options.lists, options.withTimeout)
      this.request(startingTables.flatMap(removeTable))
    } catch (cause) {
      this.close()
      throw cause
    }
  }

  get lease(): number {
    return this.#scale.lease
  }

  #createOwned(): boolean {
    try {
      this.request(gateTables.map((table) => addTable(table, tableFlags.owner | tableFlags.persist)))
      return true
    } catch (cause) {
      if (cause instanceof NativeFailure && unknownFlags.includes(cause.code)) return false
      throw cause
    }
  }

  /** Replaces the lists, without interrupting the services that remain. */
  list(lists: Lists): void {
    this.#change(this.#listed(lists))
    this.#test(lists, false)
  }

  /** Renewals use the new lease from now on. The earlier ones stay in force until the next `list`. */
  rescale(lease: number): void {
    this.#scale = { ...this.#scale, lease }
    this.#change(commandRules(this.#scale))
  }

  #listed({ gated, leased }: Lists): Encoded {
    if (!this.#hasPortChains && gated.servicePorts.length > 0)
      throw new Error("the kernel rejects the rules for ports")
    this.slots.keepOnly(leased)
    const bySlot = [...leased].map(([service, opened]) => {
      const hasArp = byVersion(opened.addresses).ipv4.length > 0
      return [this.slots.assign(service, { hasArp }), opened] as const
    })
    return listRules(gated, new Map(bySlot), this.#scale)
  }

  /** Another program's change just before this one is found here, and one just after it by the self-test. */
  #change(messages: Encoded): void {
    this.#compare()
    this.request(messages)
    if (!this.isOwned) this.#fingerprint = fingerprintOf(this.#socket)
  }

  #test({ gated }: Lists, withTimeout: boolean): void {
    const { sender, read } = this.#options
    selfTest({
      socket: this.#socket,
      sender,
      read,
      scale: this.#scale,
      addresses: gated.addresses,
      withTimeout,
    })
  }

  /** Throws if another program has changed the tables. Usually reads only a counter. */
  verify(): void {
    const generation = generationOf(this.#socket)
    if (generation === this.#verified) return
    this.#compare()
    // A firewall that was saved while no agent ran brings these back, and they would block the services.
    if (otherTables.some((table) => exists(this.#socket, table)))
      this.request(otherTables.flatMap(removeTable))
    this.#verified = generation
  }

  #compare(): void {
    // A transaction in another table may spoil a dump, so a difference must show twice.
    const differs = () => this.#fingerprint !== undefined && fingerprintOf(this.#socket) !== this.#fingerprint
    if (differs() && differs()) throw new Error("another program has changed the gate's tables")
  }

  setUse(port: number, use: PortUse): void {
    this.#options.sender.send(command(use, portKey(port)))
  }

  switchOver(order: SwitchoverOrder, addresses: readonly string[]): void {
    const { ipv4, ipv6 } = byVersion(addresses)
    for (const each of ipv4)
      this.#send({ hasArp: order !== "quiet" }, command(`${order}4`, addressBytes(each)))
    // This fails where `lo` has no IPv6. No safety rests on it (SPEC G13.6).
    for (const each of ipv6)
      attempt(() => this.#options.sender.sendFrom("::1", command(`${order}6`, addressBytes(each))))
  }

  #send({ hasArp }: { readonly hasArp: boolean }, bytes: Uint8Array): void {
    this.#options.sender.send(bytes)
    if (hasArp) this.#options.sender.sendArp(bytes)
  }

  request(messages: Encoded): void {
    this.#socket.request(batch(messages))
  }

  /** The tables stay, without an owner. */
  close(): void {
    this.#socket.close()
  }
}
