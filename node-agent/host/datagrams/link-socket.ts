/**
 * The common socket of one link. It sends all of the link's traffic, and receives from every source that has
 * no dedicated socket. After an error it is closed and reopened.
 */

import { type BindOptions, createSocket, type RemoteInfo, type Socket } from "node:dgram"
import { isIPv6 } from "node:net"
import { unzoned } from "../../../protocol/configuration/address.ts"
import type { UdpAddress } from "../../../protocol/configuration/cluster.ts"
import { attempt, codeOf } from "../../../protocol/result.ts"
import type { LinkId } from "../../core/step/events.ts"
import type { SocketOption } from "../../status/report/host-status.ts"
import type { InterfaceId } from "../kernel/interface-watch.ts"
import {
  filterSocket,
  type NativeSend,
  nativeSend,
  openNativeSocket,
  socketBufferBytes,
} from "./native-socket.ts"
import type { FilterProgram } from "./socket-filter.ts"
import type { UdpOptions } from "./udp.ts"

export interface LinkSocketOptions extends Pick<UdpOptions, "native" | "bindToDevice" | "log"> {
  /** The current number of the link. */
  readonly link: LinkId
  readonly own: UdpAddress
  /** Returns the interface that currently has the local address. */
  readonly ownInterface: () => InterfaceId | undefined
  readonly received: (bytes: Uint8Array, from: RemoteInfo) => void
  readonly opened: () => void
  /** Called before the socket closes. */
  readonly closed: () => void
}

/** Delay in ms before a failed socket is reopened. It doubles from the minimum up to the maximum. */
const reopenDelayMin = 250
const reopenDelayMax = 5_000

export class LinkSocket {
  sendErrors = 0
  reopened = 0
  /** The outcome of setting each socket option. Empty if the socket was created without the C library. */
  options: readonly SocketOption[] = []
  readonly #options: LinkSocketOptions
  #socket: Socket | undefined
  #isOpen = false
  /** Descriptor and send function, if the socket was created through the C library. */
  #descriptor: number | undefined
  #send: NativeSend | undefined
  /** The interface that had the local address when the socket was created. */
  #interface: InterfaceId | undefined
  #delay = reopenDelayMin
  #reopening: NodeJS.Timeout | undefined
  #lastSendError = ""
  /** Why the socket was last closed. Empty once it has reopened. */
  #lastFailure = ""

  constructor(options: LinkSocketOptions) {
    this.#options = options
    this.#open()
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** Never throws; errors are counted. */
  send(to: UdpAddress, bytes: Uint8Array): void {
    if (this.#socket === undefined || !this.#isOpen) {
      this.sendErrors += 1
      return
    }
    try {
      if (this.#send?.(to, bytes) !== true) this.#socket.send(bytes, to.port, to.host, this.#sent)
    } catch (cause) {
      this.#sent(cause)
    }
  }

  /** Attaches a kernel filter to the socket. Does nothing without the C library. */
  filter(program: FilterProgram | undefined): void {
    const { native } = this.#options
    if (native !== undefined && this.#descriptor !== undefined)
      filterSocket(native, this.#descriptor, program)
  }

  /**
   * Reopens the socket if its address has moved to another interface. A deleted and recreated interface is a
   * different one, even with the same name. A socket that was waiting for its address opens immediately.
   */
  follow(): void {
    const { link, own, ownInterface, log } = this.#options
    const current = ownInterface()
    if (current === undefined || current.index === this.#interface?.index) return
    if (this.#descriptor === undefined) this.#delay = reopenDelayMin
    else log("info", "link-moved", { link, host: own.host, interface: current.name })
    this.close()
    this.reopened += 1
    this.#open()
  }

  close(): void {
    clearTimeout(this.#reopening)
    this.#isOpen = false
    this.#send = undefined
    this.#descriptor = undefined
    this.#options.closed()
    this.#socket?.close()
    this.#socket = undefined
  }

  /** Logs an error only if it differs from the last one, because a broken link would flood the log. */
  readonly #sent = (cause: unknown): void => {
    if (!(cause instanceof Error)) return
    this.sendErrors += 1
    const reason = codeOf(cause) ?? cause.message
    if (reason === this.#lastSendError) return
    this.#lastSendError = reason
    this.#options.log("warn", "send-failed", { link: this.#options.link, reason })
  }

  #open(): void {
    const { link, own, received, opened, log } = this.#options
    const type = isIPv6(unzoned(own.host).address) ? "udp6" : "udp4"
    const socket = createSocket({ type, ipv6Only: type === "udp6", lookup: literalLookup(type) })
    this.#socket = socket
    socket.on("error", (cause) => this.#reopen(socket, cause))
    socket.on("message", received)
    let bound: BindOptions
    try {
      bound = this.#bindOptions()
    } catch (cause) {
      this.#reopen(socket, cause instanceof Error ? cause : new Error(String(cause)))
      return
    }
    socket.bind(bound, () => {
      this.#isOpen = true
      this.#delay = reopenDelayMin
      this.#lastFailure = ""
      if (bound.fd === undefined) growReceiveBuffer(socket)
      opened()
      for (const { option, asked, got, reason } of this.options)
        if (reason !== "") log("warn", "socket-option-refused", { link, option, asked, got, reason })
      log("debug", "link-opened", { link, host: own.host, port: own.port })
    })
  }

  /** Creates the socket through the C library, or leaves that to Node. */
  #bindOptions(): BindOptions {
    const { link, own, ownInterface, native, bindToDevice } = this.#options
    if (native === undefined) return { address: own.host, port: own.port, exclusive: true }
    this.#interface = ownInterface()
    const { descriptor, options } = openNativeSocket(native, own, {
      trafficClass: link === "wan" ? "CS6" : "EF",
      device: bindToDevice && link !== "wan" ? this.#interface : undefined,
    })
    this.options = options
    this.#descriptor = descriptor
    this.#send = nativeSend(native, descriptor)
    return { fd: descriptor }
  }

  #reopen(socket: Socket, cause: Error): void {
    if (socket !== this.#socket) return
    this.close()
    const { link, own, log } = this.#options
    // An address may be missing for days.
    if (cause.message !== this.#lastFailure)
      log("error", "link-failed", { link, host: own.host, port: own.port, reason: cause.message })
    this.#lastFailure = cause.message
    this.#reopening = setTimeout(() => {
      this.reopened += 1
      this.#open()
    }, this.#delay)
    this.#delay = Math.min(this.#delay * 2, reopenDelayMax)
  }
}

type LookupCallback = (error: NodeJS.ErrnoException | null, address: string, family: number) => void

/** Addresses are literals. Answering synchronously means that the datagram has left when `send` returns. */
function literalLookup(type: "udp4" | "udp6") {
  const family = type === "udp6" ? 6 : 4
  return (host: string, _options: unknown, callback: LookupCallback): void => callback(null, host, family)
}

function growReceiveBuffer(socket: Socket): void {
  // If this fails, the default buffer holds a few hundred frames, which is enough unless the loop hangs.
  attempt(() => socket.setRecvBufferSize(socketBufferBytes))
}
