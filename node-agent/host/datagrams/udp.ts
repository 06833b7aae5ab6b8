/**
 * A node's UDP transport: one socket per link, with each peer's address taken from the configuration.
 *
 * `LinkSocket` owns the socket of a link and sends. `Sources` knows which peers may send over the link, and
 * limits what each of them can cost.
 */

import { formatUdpAddress } from "../../../protocol/configuration/address.ts"
import type { ClusterConfig, UdpAddress } from "../../../protocol/configuration/cluster.ts"
import { attempt, reasonOf } from "../../../protocol/result.ts"
import type { AdjustedInstant, NodeId } from "../../../protocol/units.ts"
import type { LogFields, LogLevel } from "../../core/step/effects.ts"
import type { LinkId } from "../../core/step/events.ts"
import type { ForeignSender, SocketReport } from "../../status/report/host-status.ts"
import { InterfaceWatch } from "../kernel/interface-watch.ts"
import type { Native } from "../kernel/native.ts"
import { destinationKey, destinationsOf } from "./addresses.ts"
import type { Floods } from "./intake.ts"
import { LinkSocket } from "./link-socket.ts"
import { Sources } from "./sources.ts"

export interface UdpOptions {
  readonly config: ClusterConfig
  readonly self: NodeId
  /** `undefined` if the C library cannot be called. */
  readonly native: Native | undefined
  /** Bind the socket of each link within a site to the interface that has its address. */
  readonly bindToDevice: boolean
  readonly now: () => AdjustedInstant
  /** Returns whether the datagram was accepted. If not, its source is charged for the time. */
  readonly received: (link: LinkId, bytes: Uint8Array) => boolean
  /** Returns the reply to a datagram from an address that no peer has, if it deserves one. */
  readonly answerForeign?: (bytes: Uint8Array, host: string) => Uint8Array | undefined
  readonly log: (level: LogLevel, event: string, fields: LogFields) => void
}

export interface UdpCounters {
  readonly sendErrors: number
  readonly oversized: number
  /** Datagrams from addresses that belong to no peer on the link. */
  readonly foreign: number
  /**
   * Datagrams dropped unread because their source had used up its time credit. Excludes datagrams that the
   * kernel drops.
   */
  readonly shed: number
  readonly reopened: number
}

interface Link {
  /** Changes when a live configuration change renumbers the link. */
  number: LinkId
  readonly address: UdpAddress
  readonly socket: LinkSocket
  readonly sources: Sources
}

export class Udp {
  readonly #options: UdpOptions
  readonly #floods: Floods = { shut: 0 }
  #links: ReadonlyMap<LinkId, Link> = new Map()
  #addresses: ReadonlyMap<string, UdpAddress>
  #sendErrors = 0
  #watch: InterfaceWatch | undefined

  constructor(options: UdpOptions) {
    this.#options = { ...options, log: numberedFromOne(options.log) }
    this.#watch = watchInterfaces(options)
    this.#addresses = destinationsOf(options.config)
    this.#followAddresses(options.config)
  }

  /** Applies the addresses of a new configuration. Sockets whose address is unchanged stay open. */
  configure(config: ClusterConfig): void {
    this.#addresses = destinationsOf(config)
    this.#followAddresses(config)
    for (const { sources } of this.#links.values()) sources.configure(config)
  }

  /** Old sockets close first, because a new one may need the same address. */
  #followAddresses(config: ClusterConfig): void {
    const wanted = ownAddresses(config, this.#options.self)
    const open = [...this.#links.values()]
    const kept = new Map(
      [...wanted].map(([number, address]) => [
        number,
        open.find((link) => isSameSocket(link, number, address)),
      ]),
    )
    for (const link of open) if (![...kept.values()].includes(link)) link.socket.close()
    this.#links = new Map(
      [...wanted].map(([number, address]) => {
        const link = kept.get(number) ?? this.#openLink(number, address, config)
        link.number = number
        return [number, link]
      }),
    )
  }

  /** Call about once a second. Moves sockets whose address has moved to another interface. Never throws. */
  check(): void {
    attempt(() => {
      if (this.#watch?.update() !== true) return
      for (const { socket } of this.#links.values()) socket.follow()
    })
  }

  /**
   * Whether an interface has the address. A bound socket is weaker evidence because of `ip_nonlocal_bind`, so
   * it is used only if the interfaces cannot be watched.
   */
  hasAddress(host: string): boolean {
    if (host.startsWith("127.") || host === "::1") return true
    if (this.#watch !== undefined) return this.#watch.has(host)
    return [...this.#links.values()].some(({ address, socket }) => address.host === host && socket.isOpen)
  }

  /**
   * Sends immediately. Never throws: errors, and addresses that are not in the configuration, are counted.
   */
  send(to: NodeId, link: LinkId, bytes: Uint8Array): void {
    const address = this.#addresses.get(destinationKey(to, link))
    const socket = this.#links.get(link)?.socket
    if (address === undefined || socket === undefined) this.#sendErrors += 1
    else socket.send(address, bytes)
  }

  get counters(): UdpCounters {
    const total = { sendErrors: this.#sendErrors, oversized: 0, foreign: 0, shed: 0, reopened: 0 }
    for (const { socket, sources } of this.#links.values()) {
      total.sendErrors += socket.sendErrors
      total.reopened += socket.reopened
      total.oversized += sources.oversized
      total.foreign += sources.foreign
      total.shed += sources.shed
    }
    return total
  }

  get foreignSenders(): readonly ForeignSender[] {
    return [...this.#links.values()].flatMap(({ sources }) => sources.foreignSenders)
  }

  get sockets(): readonly SocketReport[] {
    return [...this.#links].map(([link, { address, socket, sources }]) => {
      const { isOpen: open, options } = socket
      return { link, address: formatUdpAddress(address), open, ...sources.ownSockets, options }
    })
  }

  close(): void {
    this.#watch?.close()
    this.#watch = undefined
    for (const { socket } of this.#links.values()) socket.close()
  }

  /** The sources are created first, because the socket reports to them as soon as it opens or fails. */
  #openLink(number: LinkId, own: UdpAddress, config: ClusterConfig): Link {
    const ownInterface = () => this.#watch?.interfaceOf(own.host)
    const numbered = { number }
    const sources = new Sources({
      ...this.#options,
      config,
      get link() {
        return numbered.number
      },
      own,
      ownInterface,
      floods: this.#floods,
      filter: (program) => socket.filter(program),
      reply: (to, bytes) => socket.send(to, bytes),
    })
    const socket: LinkSocket = new LinkSocket({
      ...this.#options,
      get link() {
        return numbered.number
      },
      own,
      ownInterface,
      received: (bytes, from) => sources.received(bytes, from),
      opened: () => sources.open(),
      closed: () => sources.close(),
    })
    return Object.assign(numbered, { address: own, socket, sources })
  }
}

/** The addresses on which a node listens. */
function ownAddresses(config: ClusterConfig, self: NodeId): ReadonlyMap<LinkId, UdpAddress> {
  const node = config.nodes.find(({ id }) => id === self)
  const wan = node?.wanBind ?? node?.wan
  return new Map<LinkId, UdpAddress>([
    ...(node?.links.entries() ?? []),
    ...(wan === undefined ? [] : [["wan", wan] as const]),
  ])
}

/** Sockets between sites have different options from sockets within a site. */
function isSameSocket({ number, address }: Link, wanted: LinkId, own: UdpAddress): boolean {
  return (number === "wan") === (wanted === "wan") && formatUdpAddress(address) === formatUdpAddress(own)
}

/** The log numbers links from 1, as the status does. */
function numberedFromOne(log: UdpOptions["log"]): UdpOptions["log"] {
  return (level, event, fields) => {
    const { link } = fields
    log(level, event, typeof link === "number" ? { ...fields, link: link + 1 } : fields)
  }
}

function watchInterfaces({ native, log }: UdpOptions): InterfaceWatch | undefined {
  if (native === undefined) return undefined
  try {
    return new InterfaceWatch(native)
  } catch (cause) {
    log("warn", "interfaces-not-watched", { reason: reasonOf(cause) })
    return undefined
  }
}
