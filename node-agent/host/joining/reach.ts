/**
 * Tests whether datagrams of the ring's maximum size reach a port, so that firewalls and a small MTU are
 * detected before a node joins.
 */

import { createSocket, type Socket } from "node:dgram"
import { once } from "node:events"
import { connect, isIPv6 } from "node:net"
import { datagramBytesMax } from "../../../protocol/frames/frame.ts"
import { codeOf } from "../../../protocol/result.ts"
import { pollUntil } from "../kernel/waiting/poll.ts"

export interface Place {
  readonly host: string
  readonly port: number
}

/** Datagrams per probe. Some may be lost even on a healthy network. */
export const probeCount = 10

/** In ms. The agent of the other node reports its datagram count once a second. */
const arrivalTimeout = 4_000

/** Waits for a probe. */
export async function becomesTrue(poll: () => Promise<boolean>): Promise<boolean> {
  return pollUntil(poll, Boolean, arrivalTimeout)
}

/** Counts the probe datagrams that arrive at a port where no agent is listening. */
export class Listener {
  readonly #socket: Socket
  #arrived = 0
  /** The hosts from which they came. */
  readonly sources = new Set<string>()

  private constructor(socket: Socket) {
    this.#socket = socket
    socket.on("message", (message, { address }) => {
      if (message.length !== datagramBytesMax) return
      this.#arrived += 1
      if (this.sources.size < probeCount) this.sources.add(address)
    })
  }

  /** Rejects with the system error, for example if an agent is using the port. */
  static open({ host, port }: Place): Promise<Listener> {
    return new Promise((resolve, reject) => {
      const socket = socketFor(host)
      const fail = (cause: Error): void => void socket.close(() => reject(cause))
      socket.once("error", fail)
      socket.bind(port, host, () => resolve(new Listener(socket.off("error", fail).on("error", reject))))
    })
  }

  get arrived(): number {
    return this.#arrived
  }

  close(): void {
    this.#socket.close()
  }
}

/** The address as seen from `own`, because the zone of an IPv6 address names the sender's interface. */
export function inZoneOf(own: Place, { host, port }: Place): Place {
  return { host: `${host.replace(/%.*/, "")}${/%.*/.exec(own.host)?.[0] ?? ""}`, port }
}

/**
 * Sends the datagrams of one probe, from the address `from` if given. Only the other side can tell whether
 * they arrive.
 */
export async function sendProbe({ host, port }: Place, from?: string): Promise<void> {
  const socket = socketFor(host)
  if (from !== undefined) {
    // If the address is missing, nothing is sent, and the receiver's count shows that.
    const isBound = await once(socket.bind(0, from), "listening").then(
      () => true,
      () => false,
    )
    if (!isBound) return void socket.close()
  }
  const datagram = Buffer.alloc(datagramBytesMax)
  for (let sent = 0; sent < probeCount; sent += 1) {
    // An error, for example from a firewall, shows up in the receiver's count.
    await new Promise<void>((resolve) => socket.send(datagram, port, host, () => resolve()))
  }
  socket.close()
}

/** In ms. */
const refusalTimeout = 250

/**
 * The shortest of a few round trips in ms from `own` to another node's UDP address. Its kernel refuses a TCP
 * connection there, so no agent has to run. Undefined if a firewall drops or rejects the attempt.
 */
export async function roundTripTo(place: Place, own: Place): Promise<number | undefined> {
  let shortest: number | undefined
  for (let sent = 0; sent < probeCount; sent += 1) {
    const begin = performance.now()
    const socket = connect({ ...inZoneOf(own, place), localAddress: own.host })
    const isAnswered = await once(socket, "connect", { signal: AbortSignal.timeout(refusalTimeout) }).then(
      () => true,
      (cause: unknown) => codeOf(cause) === "ECONNREFUSED",
    )
    const trip = performance.now() - begin
    socket.destroy()
    if (!isAnswered) break
    shortest = Math.min(shortest ?? trip, trip)
  }
  return shortest
}

function socketFor(host: string): Socket {
  const socket = createSocket(isIPv6(host) ? "udp6" : "udp4")
  socket.on("error", () => undefined)
  return socket
}
