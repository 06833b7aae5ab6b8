/** One connection of a corosync-qdevice: bytes in, bytes out. `session/` decides what is sent. */
import type { X509Certificate } from "node:crypto"
import type { Socket } from "node:net"
import type { TLSSocket } from "node:tls"
import { tls } from "../../host/http/node-http.ts"
import { encodeAnswer } from "../protocol/answers.ts"
import { FrameReader } from "../protocol/frames.ts"
import type { CorosyncRing } from "../protocol/options.ts"
import {
  type CloseReason,
  type Device,
  newSession,
  type Session,
  type SessionEffect,
  type SessionEvent,
  type SessionOptions,
  step,
} from "../session/session.ts"

/** In PEM form. */
export interface ServerCertificate {
  readonly certificate: string
  readonly key: string
  /** The CA for client certificates. Undefined if clients need no certificate. */
  readonly clientAuthority: string | undefined
}

export interface ConnectionOptions extends SessionOptions {
  readonly certificate: ServerCertificate | undefined
  readonly introduced: (device: Device) => void
  readonly reported: (device: Device) => void
  readonly quorate: (quorate: boolean) => void
  readonly closed: (reason: ClosedReason) => void
}

export type ClosedReason =
  | CloseReason
  | "ended"
  | "silent"
  | "message-too-long"
  | "wrong-certificate"
  | "replaced"
  | "state-not-stored"
  | `failed: ${string}`

/** Timeout in milliseconds for a client to introduce itself. */
const introductionMax = 15_000
/** A client is dropped after this many heartbeat intervals of silence. */
const heartbeatsMax = 1.5
/** A client that does not read is dropped as well. A reply is about 50 bytes. */
const unsentBytesMax = 65_536

export class Connection {
  clientCertificate: X509Certificate | undefined
  readonly peer: string
  /** The port of this service that the client connected to. */
  readonly port: number
  readonly #options: ConnectionOptions
  readonly #frames = new FrameReader()
  #socket: Socket
  #session: Session = newSession
  #silence: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(socket: Socket, options: ConnectionOptions) {
    this.peer = `${socket.remoteAddress}:${socket.remotePort}`
    this.port = socket.localPort ?? 0
    this.#socket = socket
    this.#options = options
    socket.setNoDelay(true)
    this.#listen(socket)
    this.#heard()
  }

  /** The state that the client has reported; `undefined` before it has introduced itself. */
  get device(): Device | undefined {
    return this.#session.phase === "ready" ? this.#session.device : undefined
  }

  get isSecure(): boolean {
    return this.#session.isSecure
  }

  decided(ring: CorosyncRing, vote: "ack" | "nack"): void {
    this.#handle({ kind: "decided", ring, vote })
  }

  close(reason: ClosedReason): void {
    if (this.#isClosed) return
    this.#isClosed = true
    clearTimeout(this.#silence)
    this.#socket.destroy()
    this.#options.closed(reason)
  }

  #listen(socket: Socket): void {
    socket.on("data", (bytes: Buffer) => this.#receive(bytes))
    socket.on("error", (cause) => this.close(`failed: ${cause.message}`))
    socket.on("close", () => this.close("ended"))
  }

  #receive(bytes: Uint8Array): void {
    this.#frames.add(bytes)
    for (let frame = this.#frames.next(); frame !== undefined; frame = this.#frames.next()) {
      if (frame === "too-long") return this.close("message-too-long")
      this.#heard()
      this.#handle({ kind: "received", frame })
      if (this.#isClosed) return
    }
  }

  #handle(event: SessionEvent): void {
    if (this.#isClosed) return
    const { session, effects } = step(this.#session, event, this.#options)
    this.#session = session
    for (const effect of effects) this.#carryOut(effect)
  }

  #carryOut(effect: SessionEffect): void {
    switch (effect.kind) {
      case "send":
        this.#socket.write(encodeAnswer(effect.answer))
        if (this.#socket.writableLength > unsentBytesMax) this.close("silent")
        return
      case "start-tls":
        return this.#secure()
      case "close":
        return this.close(effect.reason)
      case "introduced":
        return this.#options.introduced(effect.device)
      case "partition-reported":
        return this.#options.reported(effect.device)
      case "quorum-reported":
        return this.#options.quorate(effect.quorate)
    }
  }

  /** The client starts TLS immediately, perhaps in the same packet as its last message. */
  #secure(): void {
    const raw = this.#socket
    raw.removeAllListeners("data")
    raw.pause()
    const rest = this.#frames.takeRest()
    if (rest.length > 0) raw.unshift(Buffer.from(rest))
    const { certificate, isCertificateRequired } = this.#options
    const server = tls.createServer(
      {
        cert: certificate?.certificate,
        key: certificate?.key,
        ca: certificate?.clientAuthority,
        requestCert: isCertificateRequired,
        rejectUnauthorized: isCertificateRequired,
      },
      (secured) => {
        if (isCertificateRequired && !this.#isOfCluster(secured)) return this.close("wrong-certificate")
        this.#socket = secured
        this.clientCertificate = secured.getPeerX509Certificate()
        this.#handle({ kind: "secured" })
        this.#listen(secured)
      },
    )
    server.on("tlsClientError", (cause) => this.close(`failed: ${cause.message}`))
    server.emit("connection", raw)
  }

  /** All nodes of a cluster share a certificate, issued in the cluster's name. */
  #isOfCluster(socket: TLSSocket): boolean {
    const { subject } = socket.getPeerCertificate()
    return this.#session.phase === "named" && subject?.CN === this.#session.cluster
  }

  #heard(): void {
    clearTimeout(this.#silence)
    const heartbeat = this.device?.heartbeat
    const timeout = heartbeat === undefined ? introductionMax : heartbeatsMax * heartbeat
    this.#silence = setTimeout(() => this.close("silent"), timeout)
  }
}
