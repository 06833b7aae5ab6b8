/**
 * A socket that receives only from one peer over one link within a site (SPEC LN11).
 *
 * The socket is bound like the link's common socket and connected to the peer, so the kernel sorts datagrams
 * by source. A flood from other sources cannot delay the peer's frames. All sending goes through the common
 * socket, which also receives from the peer while this socket is closed.
 *
 * The kernel reports ICMP errors on a connected socket. Anyone can forge them, so they are ignored. If one
 * source causes many, this socket is closed for a while; the common socket does not receive such errors.
 */
import { createSocket, type Socket } from "node:dgram"
import { isIPv6 } from "node:net"
import { unzoned } from "../../../protocol/configuration/address.ts"
import type { UdpAddress } from "../../../protocol/configuration/cluster.ts"
import type { InterfaceId } from "../kernel/interface-watch.ts"
import type { Native } from "../kernel/native.ts"
import { filterSocket, openNativeSocket } from "./native-socket.ts"
import type { FilterProgram } from "./socket-filter.ts"

export interface PeerSocketOptions {
  readonly native: Native
  readonly own: UdpAddress
  readonly peer: UdpAddress
  readonly device: InterfaceId | undefined
  readonly received: (bytes: Uint8Array) => void
  /** Called when the kernel reports an error on the socket. */
  readonly failed: () => void
}

export class PeerSocket {
  readonly #native: Native
  readonly #descriptor: number
  readonly #socket: Socket

  /** Throws the kernel's error, for example if there is no route to the peer, and leaves nothing open. */
  constructor({ native, own, peer, device, received, failed }: PeerSocketOptions) {
    const { descriptor } = openNativeSocket(native, own, { trafficClass: "EF", device, peer })
    this.#native = native
    this.#descriptor = descriptor
    this.#socket = createSocket(isIPv6(unzoned(own.host).address) ? "udp6" : "udp4")
    this.#socket.on("message", (bytes) => received(bytes))
    this.#socket.on("error", failed)
    this.#socket.bind({ fd: descriptor })
  }

  filter(program: FilterProgram | undefined): void {
    filterSocket(this.#native, this.#descriptor, program)
  }

  close(): void {
    this.#socket.close()
  }
}
