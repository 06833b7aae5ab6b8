/**
 * `quorumbeat qnetd`: listens for the corosync-qdevice of this node, which treats it as a corosync-qnetd, and
 * gets the votes from the witness.
 */
import { once } from "node:events"
import { createServer, type Server, type Socket } from "node:net"
import type { Log } from "../../control/log-writer.ts"
import { type RightsClock, wallNow } from "../../host/kernel/clock.ts"
import { messageBytesMax } from "../protocol/answers.ts"
import { answerQuery, type Listing } from "../session/listing.ts"
import type { Device } from "../session/session.ts"
import { type ClosedReason, Connection } from "./connection.ts"
import { stockPort } from "./corosync-conf.ts"
import { CorosyncFiles } from "./corosync-files.ts"
import type { Enrolment } from "./enrolment.ts"
import { LocalNode } from "./local-node.ts"
import type { OwnCertificate } from "./own-certificate.ts"
import { type ClusterReport, reportOf } from "./report.ts"
import { RunningCorosync } from "./running-corosync.ts"

export interface ServerOptions {
  readonly enrolments: readonly Enrolment[]
  readonly host: string
  readonly port: number
  /** Also listens on the port of corosync-qnetd, as long as a device may be configured with it. */
  readonly servesStockPort: boolean
  readonly corosyncFiles: readonly string[]
  readonly certificate: OwnCertificate | undefined
  readonly stateDirectory: string
  readonly authorityFile: string | undefined
  readonly clock: RightsClock
  readonly log: Log
  /** Something changed that may affect the status. */
  readonly changed: () => void
}

/** A node has one corosync-qdevice. The rest allows for several clusters in containers. */
const connectionsMax = 64
/** Interval for rereading corosync.conf and the running Corosync, in milliseconds. */
const readingPeriod = 2_000

export class QuorumServer {
  readonly #options: ServerOptions
  readonly #server: Server
  readonly #stockServer: Server
  #isStockPortTaken = false
  readonly #files: CorosyncFiles
  readonly #running = new RunningCorosync()
  #isClosed = false
  #timer: NodeJS.Timeout | undefined
  /** The problems that were logged and are not resolved, by cluster and kind. */
  #logged: ReadonlySet<string> = new Set()
  readonly #connections = new Set<Connection>()
  /** By cluster and node. */
  readonly #localNodes = new Map<string, LocalNode>()
  /** The last reason for refusing a connection. Remembered because clients retry every few seconds. */
  #refusal: string | undefined

  constructor(options: ServerOptions) {
    this.#options = options
    this.#files = new CorosyncFiles(options.corosyncFiles)
    this.#server = this.#createServer()
    this.#stockServer = this.#createServer()
  }

  get reports(): readonly ClusterReport[] {
    const { enrolments, clock, port, servesStockPort } = this.#options
    const ports = servesStockPort ? [port, stockPort] : [port]
    const views = [...this.#localNodes.values()].map(({ view }) => view)
    const clients = [...this.#connections].flatMap(({ clientCertificate }) => clientCertificate ?? [])
    const ownCertificateWarning = this.#options.certificate?.warning(clients, wallNow())
    return enrolments.map((enrolment) => {
      const corosync = this.#files.of(enrolment.corosync_cluster)
      const localNodes = views.filter((localNode) => localNode.enrolment === enrolment)
      return reportOf(
        {
          enrolment,
          corosync,
          localNodes,
          ports,
          isStockPortTaken: this.#isStockPortTaken,
          ownCertificateWarning,
        },
        clock.now(),
      )
    })
  }

  postNow(): void {
    for (const localNode of this.#localNodes.values()) localNode.postNow()
  }

  answerTool(query: string): string {
    return answerQuery(query, this.listing())
  }

  /** The data that corosync-qnetd-tool shows. */
  listing(): Listing {
    const { host, port } = this.#options
    const certificate = this.#options.certificate?.current
    return {
      address: `${host}:${port}`,
      tls: certificate === undefined ? "unsupported" : "supported",
      isCertificateRequired: certificate?.clientAuthority !== undefined,
      messageBytesMax,
      devices: [...this.#connections].flatMap((connection) => {
        const { device, peer, isSecure } = connection
        const isCertificateVerified = isSecure && certificate?.clientAuthority !== undefined
        return device === undefined ? [] : [{ device, peer, isSecure, isCertificateVerified }]
      }),
    }
  }

  /** Rejects with the error of `node:net`, for example if another program has the port. */
  async listen(): Promise<void> {
    const { host, port } = this.#options
    await once(this.#server.listen({ host, port }), "listening")
    await this.#follow()
    this.#timer = setInterval(() => void this.#follow(), readingPeriod)
  }

  close(): void {
    this.#isClosed = true
    clearInterval(this.#timer)
    this.#server.close()
    this.#stockServer.close()
    for (const localNode of this.#localNodes.values()) localNode.close()
    for (const connection of this.#connections) connection.close("ended")
  }

  #createServer(): Server {
    const server = createServer((socket) => void this.#accept(socket))
    server.maxConnections = connectionsMax
    return server.on("error", (cause) => {
      if (server.listening) this.#options.log("warn", "accept-failed", { reason: cause.message })
    })
  }

  /** Polls the settings, which can change without a message from corosync-qdevice. */
  async #follow(): Promise<void> {
    this.#options.certificate?.reload()
    this.#reconsider()
    if (this.#connections.size > 0) {
      await this.#running.read({ mayHaveRestarted: false })
      if (this.#isClosed) return
      this.#reconsider()
    }
    if (this.#options.servesStockPort) await this.#followStockPort()
    this.#changed()
  }

  #reconsider(): void {
    this.#files.read()
    for (const localNode of this.#localNodes.values()) localNode.reconsider()
  }

  /** No corosync-qnetd can listen on its port while this service does. */
  async #followStockPort(): Promise<void> {
    const { enrolments, host, port } = this.#options
    const isNeeded = enrolments.some(({ corosync_cluster: cluster }) => {
      const corosync = this.#files.of(cluster)
      return corosync === undefined || corosync.device?.port === stockPort
    })
    const server = this.#stockServer
    if (isNeeded && !server.listening) {
      const listening = once(server.listen({ host, port: stockPort }), "listening")
      this.#isStockPortTaken = await listening.then(
        () => false,
        () => true,
      )
    }
    // A corosync-qdevice reads its port only when it starts.
    const ports = [...this.#localNodes.values()].map(({ view }) => view.port)
    const haveMoved = ports.length > 0 && ports.every((each) => each === port)
    if (!isNeeded && server.listening && haveMoved) server.close()
  }

  #changed(): void {
    const found = new Set<string>()
    for (const { cluster, problems } of this.reports) {
      for (const { kind, text } of problems) {
        const key = `${cluster} ${kind}`
        if (!this.#logged.has(key)) this.#options.log("warn", kind, { cluster, message: text })
        found.add(key)
      }
    }
    this.#logged = found
    this.#options.changed()
  }

  async #accept(socket: Socket): Promise<void> {
    const { enrolments } = this.#options
    const certificate = this.#options.certificate?.current
    socket.on("error", () => undefined)
    await this.#running.read({ mayHaveRestarted: true })
    if (this.#isClosed || socket.destroyed) return void socket.destroy()
    this.#files.read()
    let localNode: LocalNode | undefined
    const connection: Connection = new Connection(socket, {
      clusters: new Set(enrolments.map((each) => each.corosync_cluster)),
      tls: certificate === undefined ? "unsupported" : "supported",
      isCertificateRequired: certificate?.clientAuthority !== undefined,
      certificate,
      introduced: (device) => {
        localNode = this.#localNodeOf(device)
        this.#refusal = undefined
        localNode?.connected(connection, device)
      },
      reported: (device) => {
        this.#files.read()
        localNode?.reported(device)
      },
      quorate: (isQuorate) => localNode?.quorate(isQuorate),
      closed: (reason) => {
        this.#connections.delete(connection)
        if (localNode === undefined) this.#refused(connection, reason)
        else localNode.disconnected(connection, reason)
      },
    })
    this.#connections.add(connection)
  }

  #localNodeOf({ cluster, node }: Device): LocalNode | undefined {
    const { enrolments, stateDirectory, authorityFile, clock, log } = this.#options
    const key = `${cluster} ${node}`
    const enrolment = enrolments.find((each) => each.corosync_cluster === cluster)
    if (enrolment === undefined) return undefined
    const corosync = () => this.#files.of(cluster)
    const loaded = () => this.#running.of(cluster)
    const changed = (): void => this.#changed()
    const localNode =
      this.#localNodes.get(key) ??
      new LocalNode({ enrolment, node, stateDirectory, authorityFile, clock, log, corosync, loaded, changed })
    this.#localNodes.set(key, localNode)
    return localNode
  }

  #refused({ peer }: Connection, reason: ClosedReason): void {
    if (reason === this.#refusal) return
    this.#refusal = reason
    this.#options.log("warn", "device-refused", { peer, reason })
  }
}
