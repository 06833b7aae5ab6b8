/**
 * Answers the questions of `quorumbeat discover` and `join` while this machine may be found.
 *
 * Nobody can use it against others: an answer is no longer than its question, goes only to a machine on the
 * same network, and there are few in a second. A flood of questions closes the port for some seconds.
 */
import { createSocket, type RemoteInfo, type Socket } from "node:dgram"
import packageJson from "../../../../package.json" with { type: "json" }
import {
  type Content,
  discoveryGroup,
  discoveryPort,
  type Question,
  randomId,
  readQuestion,
  writeAnswer,
} from "./messages.ts"
import { isNeighbour, networksIn } from "./networks.ts"

export interface ResponderOptions {
  /** What this machine says to such a question. `undefined`: nothing. */
  readonly answer: (question: Question) => Content | undefined
  /** The port cannot be used. Called once for each reason. */
  readonly unusable: (reason: string) => void
}

/** In ms. Networks may appear later, and the port may become free. */
const lookEvery = 5_000
/** In a second. */
const questionsMax = 200
const answersMax = 10

const families = ["udp4", "udp6"] as const
type Family = (typeof families)[number]

export class Responder {
  readonly #options: ResponderOptions
  readonly #machine = randomId()
  readonly #sockets = new Map<Family, Socket>()
  /** The socket for IPv6, once it is bound. Joining the group before would bind it to any port. */
  #bound: Socket | undefined
  readonly #timer: NodeJS.Timeout
  #told = ""
  #second = 0
  #questions = 0
  #answers = 0

  constructor(options: ResponderOptions) {
    this.#options = options
    this.#look()
    this.#timer = setInterval(() => this.#look(), lookEvery)
  }

  close(): void {
    clearInterval(this.#timer)
    this.#closeSockets()
  }

  #look(): void {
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
      if (family === "udp6" || message === this.#told) return
      this.#told = message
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
      try {
        this.#bound?.addMembership(discoveryGroup, `::%${device}`)
      } catch {
        // It is in the group already, or the device has gone again.
      }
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
    // The asking machine repeats its question.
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
