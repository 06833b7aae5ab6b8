/**
 * Answers the questions of `quorumbeat discover` and `join` while this machine is discoverable.
 *
 * It cannot be abused to attack others: answers are no longer than the question, go only to machines on the
 * same network and are rate-limited. A flood of questions closes the port for a few seconds.
 */

import { createSocket, type RemoteInfo, type Socket } from "node:dgram"
import packageJson from "../../../../package.json" with { type: "json" }
import { discoveryPort } from "../../../../protocol/configuration/ports.ts"
import { attempt } from "../../../../protocol/result.ts"
import {
  type Content,
  discoveryGroup,
  type Question,
  randomId,
  readQuestion,
  writeAnswer,
} from "./messages.ts"
import { isNeighbour, networksIn } from "./networks.ts"

export interface ResponderOptions {
  /** Returns this machine's answer to the question, or `undefined` to stay silent. */
  readonly answer: (question: Question) => Content | undefined
  /** Called when the port cannot be used, once for each reason. */
  readonly unusable: (reason: string) => void
}

/** In ms. Networks may appear later, and the port may become free. */
const refreshInterval = 5_000
/** Limits per second. */
const questionsMax = 200
const answersMax = 10

const families = ["udp4", "udp6"] as const
type Family = (typeof families)[number]

export class Responder {
  readonly #options: ResponderOptions
  readonly #machine = randomId()
  readonly #sockets = new Map<Family, Socket>()
  /** The IPv6 socket, once it is bound. Joining the group earlier would bind it to a random port. */
  #bound: Socket | undefined
  readonly #timer: NodeJS.Timeout
  #lastError = ""
  #second = 0
  #questions = 0
  #answers = 0

  constructor(options: ResponderOptions) {
    this.#options = options
    this.#refresh()
    this.#timer = setInterval(() => this.#refresh(), refreshInterval)
  }

  close(): void {
    clearInterval(this.#timer)
    this.#closeSockets()
  }

  #refresh(): void {
    for (const family of families) if (!this.#sockets.has(family)) this.#open(family)
    this.#joinGroup()
  }

  #open(family: Family): void {
    const socket = createSocket({ type: family, reuseAddr: true, ipv6Only: family === "udp6" })
    this.#sockets.set(family, socket)
    socket.on("message", (bytes, from) => this.#received(socket, bytes, from))
    socket.on("error", ({ message }) => {
      this.#sockets.delete(family)
      socket.close()
      // A machine without IPv6 answers over IPv4.
      if (family === "udp6" || message === this.#lastError) return
      this.#lastError = message
      this.#options.unusable(message)
    })
    socket.bind(discoveryPort, () => {
      if (family === "udp6") this.#bound = socket
      this.#joinGroup()
    })
  }

  #joinGroup(): void {
    for (const { device, family } of networksIn()) {
      if (family !== "udp6") continue
      // Fails if the socket is already a member of the group, or the device has disappeared.
      attempt(() => this.#bound?.addMembership(discoveryGroup, `::%${device}`))
    }
  }

  #received(socket: Socket, bytes: Uint8Array, { address, port }: RemoteInfo): void {
    this.#count()
    this.#questions += 1
    if (this.#questions > questionsMax) return this.#closeSockets()
    if (this.#answers >= answersMax) return
    const question = readQuestion(bytes)
    const content = question && this.#options.answer(question)
    if (question === undefined || content === undefined || !isNeighbour(address)) return
    const { version } = packageJson
    const answer = writeAnswer({ id: question.id, machine: this.#machine, version, ...content })
    if (answer === undefined) return
    this.#answers += 1
    // Errors are ignored, because the sender repeats its question.
    socket.send(answer, port, address, () => undefined)
  }

  #count(): void {
    const second = Math.floor(performance.now() / 1_000)
    if (second === this.#second) return
    this.#second = second
    this.#questions = 0
    this.#answers = 0
  }

  #closeSockets(): void {
    for (const socket of this.#sockets.values()) socket.close()
    this.#sockets.clear()
    this.#bound = undefined
  }
}
