/**
 * Reports readiness and status to systemd with the sd_notify(3) protocol: one datagram to the socket in
 * NOTIFY_SOCKET. Node cannot open such a socket, so this uses the C library.
 *
 * Nothing blocks on systemd. A message that does not fit in its queue is resent with the next status.
 */

import { attempt } from "../../../protocol/result.ts"
import { elapsed, type Instant, type Millis, millis } from "../../../protocol/units.ts"
import { hasQuorum } from "../../core/quorum/rights.ts"
import type { NodeState } from "../../core/state.ts"
import { holdText } from "../../core/step/start-hold.ts"
import { isAlive } from "../../status/report/links.ts"
import type { Native } from "./native.ts"

/**
 * The agent is ready once it takes commands and the node is in a ring, even alone. After this time it reports
 * ready anyway, because systemd kills a service that is not ready within 90 s.
 */
const readyTimeout = millis(30_000)

export class ServiceManager {
  readonly #send: ((text: string) => string | undefined) | undefined
  readonly #from: Instant
  #isReady = false
  #last = ""

  /** Removes NOTIFY_SOCKET from `environment`, so that services cannot notify on the agent's behalf. */
  constructor(native: Native | undefined, now: Instant, environment: NodeJS.ProcessEnv = process.env) {
    const path = environment.NOTIFY_SOCKET
    delete environment.NOTIFY_SOCKET
    this.#from = now
    if (native !== undefined && path !== undefined && path !== "") this.#send = sender(native, path)
  }

  see(node: NodeState, now: Instant, takesCommands: boolean): void {
    if (this.#send === undefined) return
    const hasStarted = membershipOf(node) === "operational" || node.startHold?.kind === "other-machine"
    const isReady = this.#isReady || (hasStarted && takesCommands) || elapsed(this.#from, now) >= readyTimeout
    this.tell(isReady, summaryOf(node, now))
  }

  /** `summary` is the line that `systemctl status` shows. */
  tell(isReady: boolean, summary: string): void {
    const text = `${isReady ? "READY=1\n" : ""}STATUS=${summary}`
    if (this.#send === undefined || text === this.#last || this.#send(text) !== undefined) return
    this.#isReady = isReady
    this.#last = text
  }

  /** Asks systemd to wait this long from now, even beyond the unit's `TimeoutStopSec`. */
  extendTimeout(by: Millis): void {
    this.#send?.(`EXTEND_TIMEOUT_USEC=${by * 1000}`)
  }
}

function membershipOf({ leaving, membership }: NodeState): string {
  return leaving === "no" ? membership.kind : "leaving"
}

function summaryOf(node: NodeState, now: Instant): string {
  const { startHold, peers, ordered, activations, self, view } = node
  if (startHold !== undefined) return holdText(startHold)
  const alive = [...peers.values()].filter((peer) => isAlive(node, peer)).length + 1
  const own = ordered.services.filter(
    ({ service, assignment }) =>
      assignment?.owner === self.id &&
      activations.get(service)?.phase === "running" &&
      view?.phases.get(self.id)?.get(service)?.cause !== "left-alone",
  )
  return [
    `${membershipOf(node)}, ${hasQuorum(node, now) ? "has quorum" : "no quorum"}`,
    `${alive} of ${peers.size + 1} nodes alive`,
    own.length === 0 ? "runs no service" : `runs ${own.map(({ service }) => service).join(", ")}`,
  ].join("; ")
}

/** Linux constants, the same on x64 and arm64. */
const unix = 1
const datagram = 2
const closeOnExec = 0x8_0000
const doNotWait = 0x40
const noSignal = 0x4000

/** Returns a function that sends a text, and returns the reason if that fails. */
function sender(native: Native, path: string): (text: string) => string | undefined {
  const socket = native.declare("socket", "int", ["int", "int", "int"])
  const sendTo = native.declare("sendto", "long", ["int", "bytes", "size", "int", "bytes", "unsigned"])
  const address = Buffer.concat([Buffer.from([unix, 0]), Buffer.from(path.replace(/^@/, "\0"))])
  let descriptor: number | undefined
  return (text) =>
    attempt(() => {
      descriptor ??= socket(unix, datagram | closeOnExec, 0)
      const bytes = Buffer.from(text)
      sendTo(descriptor, bytes, bytes.length, doNotWait | noSignal, address, address.length)
    })
}
