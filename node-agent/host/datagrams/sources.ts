/**
 * The peers that may send over one link, identified by their configured addresses (SPEC LN9). A datagram from
 * any other address is not decrypted, unless it may be the hello of a removed node (LC30).
 *
 * On a link within a site each peer also gets a dedicated socket (`peer-socket.ts`). The time spent on
 * rejected datagrams is limited per source (`intake.ts`, SPEC LN11). Between sites all sources use the link's
 * common socket, because routers may translate ports. Without the C library there are only common sockets and
 * no kernel filters.
 */

import { formatUdpAddress } from "../../../protocol/configuration/address.ts"
import type { ClusterConfig, UdpAddress } from "../../../protocol/configuration/cluster.ts"
import { clusterTagOf, parseHeader } from "../../../protocol/frames/datagram.ts"
import { datagramBytesMax } from "../../../protocol/frames/frame.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { type AdjustedInstant, elapsed, type NodeId } from "../../../protocol/units.ts"
import type { LinkId } from "../../core/step/events.ts"
import type { ForeignSender } from "../../status/report/host-status.ts"
import type { InterfaceId } from "../kernel/interface-watch.ts"
import type { Native } from "../kernel/native.ts"
import { sourceKey, sourcesOf } from "./addresses.ts"
import { type Floods, Intake } from "./intake.ts"
import { PeerSocket } from "./peer-socket.ts"
import { decide, type FilterProgram, passAll, sentFrom } from "./socket-filter.ts"
import type { UdpOptions } from "./udp.ts"

export interface SourcesOptions extends UdpOptions {
  /** The current number of the link. */
  readonly link: LinkId
  /** This node's address on the link. */
  readonly own: UdpAddress
  /** Returns the interface that currently has the local address. */
  readonly ownInterface: () => InterfaceId | undefined
  readonly floods: Floods
  /** Sets the filter of the link's common socket. */
  readonly filter: (program: FilterProgram | undefined) => void
  readonly reply: (to: UdpAddress, bytes: Uint8Array) => void
}

interface Source {
  readonly address: UdpAddress
  /** Limits for the source's datagrams, and for the errors that its socket reports. */
  readonly intake: Intake
  readonly errors: Intake
  /** `undefined` while the common socket receives from this source. */
  socket: PeerSocket | undefined
}

/** Time in ms before a missing peer socket is opened (again). */
const peerDelay = 5_000
/** In ms. A peer that does not hear this node sends it a hello every two seconds. */
const foreignShownFor = 5_000
const noBytes = new Uint8Array()
/** Time in ms that Node needs to create an error. */
const errorCost = 0.02

export class Sources {
  oversized = 0
  foreign = 0
  shed = 0
  readonly #options: SourcesOptions
  readonly #sources = new Map<string, Source>()
  readonly #foreignSenders = new Map<NodeId, { readonly from: UdpAddress; readonly at: AdjustedInstant }>()
  readonly #clusterTag: Uint8Array
  #config: ClusterConfig
  /** The shared limit for all addresses that belong to no peer. */
  readonly #unknownSources: Intake
  /** Whether the link's common socket is open. */
  #isOpen = false
  #completing: NodeJS.Timeout | undefined

  constructor(options: SourcesOptions) {
    this.#options = options
    this.#config = options.config
    this.#clusterTag = clusterTagOf(options.config.name)
    this.#unknownSources = this.#createIntake("unknown", "datagrams", () => this.#filterCommon())
    this.#takePeers(options.config)
  }

  configure(config: ClusterConfig): void {
    this.#config = config
    this.#takePeers(config)
    this.#openMissing()
    this.#filterCommon()
  }

  /** Call when the common socket has opened. */
  open(): void {
    this.#isOpen = true
    this.#openMissing()
  }

  /** Call before the common socket closes. Lifts all throttling and closes the peer sockets. */
  close(): void {
    this.#isOpen = false
    clearTimeout(this.#completing)
    this.#unknownSources.end()
    for (const source of this.#sources.values()) end(source)
  }

  /** Handles a datagram that the common socket received, from any address. */
  received(bytes: Uint8Array, { address, port }: { readonly address: string; readonly port: number }): void {
    const source = this.#sources.get(sourceKey(this.#options.link, address, port))
    if (source !== undefined) return this.#receivedFrom(source, bytes)
    this.foreign += 1
    if (!this.#unknownSources.admits(bytes)) return
    const from = performance.now()
    const reply = this.#options.answerForeign?.(bytes, address)
    if (reply !== undefined) this.#options.reply({ host: address, port }, reply)
    this.#unknownSources.refused(performance.now() - from)
    this.#noteForeign(bytes, address, port)
  }

  /** Peers in whose name datagrams have recently come from another address (SPEC LN15). */
  get foreignSenders(): readonly ForeignSender[] {
    const { link, now } = this.#options
    const shown = (address: UdpAddress) => (link === "wan" ? address.host : formatUdpAddress(address))
    return this.#config.nodes.flatMap(({ id, wan, links }) => {
      const seen = this.#foreignSenders.get(id)
      const expected = link === "wan" ? wan : links[link]
      if (seen === undefined || expected === undefined || elapsed(seen.at, now()) > foreignShownFor) return []
      return { node: id, link, address: shown(seen.from), expected: shown(expected) }
    })
  }

  /** Reads only the cleartext header, which proves nothing. */
  #noteForeign(bytes: Uint8Array, host: string, port: number): void {
    const header = parseHeader(bytes, this.#clusterTag)
    if (header.kind === "error" || header.value.receiver !== this.#options.self) return
    const { sender } = header.value
    if (this.#config.nodes.some(({ id }) => id === sender))
      this.#foreignSenders.set(sender, { from: { host, port }, at: this.#options.now() })
  }

  /** How many peers have a dedicated socket, and how many should have one but do not. */
  get ownSockets(): { readonly peers: number; readonly missing: number } {
    const peers = [...this.#sources.values()].filter(({ socket }) => socket !== undefined).length
    const wanted = this.#options.native === undefined || this.#options.link === "wan" ? 0 : this.#sources.size
    return { peers, missing: wanted - peers }
  }

  #receivedFrom(source: Source, bytes: Uint8Array): void {
    if (!source.intake.admits(bytes)) this.shed += 1
    else if (bytes.length > datagramBytesMax) {
      this.oversized += 1
      source.intake.refused(0)
    } else {
      const from = performance.now()
      if (this.#options.received(this.#options.link, bytes)) source.intake.taken(bytes)
      else source.intake.refused(performance.now() - from)
    }
  }

  /** Applies the peer list of a configuration. Remaining peers keep their limits and sockets. */
  #takePeers(config: ClusterConfig): void {
    const addresses = sourcesOf(config, this.#options.self, this.#options.link)
    for (const [key, source] of this.#sources) {
      if (addresses.has(key)) continue
      this.#sources.delete(key)
      end(source)
    }
    for (const [key, address] of addresses) {
      if (!this.#sources.has(key)) this.#sources.set(key, this.#createSource(address))
    }
  }

  #createSource(address: UdpAddress): Source {
    const source: Source = {
      address,
      intake: this.#createIntake(address.host, "datagrams", () => {
        source.socket?.filter(source.intake.passes)
        this.#filterCommon()
      }),
      errors: this.#createIntake(address.host, "errors", () => {
        if (source.errors.passes === undefined) this.#openMissing()
        else closeOwn(source)
      }),
      socket: undefined,
    }
    return source
  }

  #createIntake(source: string, what: "datagrams" | "errors", changed: () => void): Intake {
    const { floods, now, log } = this.#options
    const flooded = () => log("warn", "flood", { link: this.#options.link, source, what })
    return new Intake({ floods, now, changed, flooded })
  }

  /**
   * Opens a socket for each peer that has none. The common socket receives from a peer until that succeeds.
   */
  #openMissing(): void {
    const { native, link } = this.#options
    clearTimeout(this.#completing)
    if (!this.#isOpen || native === undefined || link === "wan") return
    for (const source of this.#sources.values()) source.socket ??= this.#openOwn(native, source)
    if ([...this.#sources.values()].some(({ socket }) => socket === undefined))
      this.#completing = setTimeout(() => this.#openMissing(), peerDelay)
  }

  #openOwn(native: Native, source: Source): PeerSocket | undefined {
    const { link, own, ownInterface, bindToDevice, log } = this.#options
    try {
      const socket = new PeerSocket({
        native,
        own,
        peer: source.address,
        device: bindToDevice ? ownInterface() : undefined,
        received: (bytes) => this.#receivedFrom(source, bytes),
        failed: () => {
          if (source.errors.admits(noBytes)) source.errors.refused(errorCost)
        },
      })
      if (source.intake.passes !== undefined) socket.filter(source.intake.passes)
      return socket
    } catch (cause) {
      log("debug", "peer-socket-failed", { link, host: source.address.host, reason: reasonOf(cause) })
      return undefined
    }
  }

  /**
   * Applies all limits to the common socket. That includes sources with a dedicated socket, because such a
   * socket may close at any time.
   */
  #filterCommon(): void {
    const { link, filter } = this.#options
    const sources = [...this.#sources.values()]
    const isOpen = [this.#unknownSources, ...sources.map(({ intake }) => intake)].every(
      ({ passes }) => passes === undefined,
    )
    const program = sources.reduce(
      (rest, { address, intake }) =>
        decide(sentFrom(address, link === "wan" ? undefined : address.port), intake.passes ?? passAll, rest),
      this.#unknownSources.passes ?? passAll,
    )
    filter(isOpen ? undefined : program)
  }
}

function end(source: Source): void {
  source.intake.end()
  source.errors.end()
  closeOwn(source)
}

function closeOwn(source: Source): void {
  source.socket?.close()
  source.socket = undefined
}
