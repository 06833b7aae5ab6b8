/**
 * Answers the health checks of load balancers on the `health_port` of each service (SPEC H23). The answers
 * contain no secrets, and no request changes anything.
 */

import type { Server, ServerResponse } from "node:http"
import type { Socket } from "node:net"
import { setTimeout as sleep } from "node:timers/promises"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { viewOf } from "../../../protocol/configuration/scope.ts"
import { after, elapsed, type Millis, type ServiceName } from "../../../protocol/units.ts"
import { readLease } from "../../host/files/lease.ts"
import { createHttpServer, type ReceivedRequest } from "../../host/http/http-server.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import type { UnboundHealthPort } from "../../status/report/answer.ts"
import type { StatusReport } from "../messages.ts"
import { passes, type Role, replicaRoleOf } from "./paths.ts"
import { skipProxyHeaders } from "./proxy-header.ts"

export interface HealthPortsOptions {
  readonly config: ClusterConfig
  readonly node: Pick<NodeConfig, "id" | "name">
  readonly runtimeDirectory: string
  /** The epoch at which all resources of the service are running here, if they are. */
  readonly runningEpoch: (service: ServiceName) => string | undefined
  readonly report: () => StatusReport | undefined
  /** Called if a port cannot be bound, and again only if the reason changes. */
  readonly unusable: (what: string, reason: string) => void
  /** Reports a request that failed because of an internal error. */
  readonly failed: (reason: string) => void
}

interface Listener {
  readonly service: ServiceName
  readonly server: Server
  /** Why the last attempt to listen failed. */
  reason?: string | undefined
}

/** In ms. The real-time process reports every second. */
const reportAgeMax = 2_500
const renewalPoll = 10
/** Time in ms that a connection may last, besides the wait for a renewal. */
const connectionTimeout = 5_000
/** For all ports together. The oldest connection makes room, so idle clients cannot lock out the checks. */
const connectionsMax = 128

export class HealthPorts {
  readonly #options: HealthPortsOptions
  readonly #listeners = new Map<number, Listener>()
  readonly #connections = new Set<Socket>()
  #lease: Millis

  /** Nothing listens before the first `listen`. */
  constructor(options: HealthPortsOptions) {
    this.#options = options
    this.#lease = options.config.timings.lease
    this.configure(options.config)
  }

  get unbound(): readonly UnboundHealthPort[] {
    return [...this.#listeners].flatMap(([port, { service, reason }]) =>
      reason === undefined ? [] : [{ service, port, reason }],
    )
  }

  configure(config: ClusterConfig): void {
    this.#lease = config.timings.lease
    const { services } = viewOf(config, this.#options.node.id)
    for (const [port, { service, server }] of this.#listeners) {
      if (services.some(({ name, healthPort }) => name === service && healthPort === port)) continue
      server.close()
      server.closeAllConnections()
      this.#listeners.delete(port)
    }
    for (const { name, healthPort } of services)
      if (healthPort !== undefined && !this.#listeners.has(healthPort))
        this.#listeners.set(healthPort, this.#create(name, healthPort))
  }

  /** Binds the ports that are not bound yet. Call about once a second, once it is known what is running. */
  listen(): void {
    for (const [port, { server }] of this.#listeners) if (!server.listening) server.listen(port)
  }

  close(): void {
    for (const { server } of this.#listeners.values()) server.close()
    this.#listeners.clear()
    for (const socket of this.#connections) socket.destroy()
  }

  #create(service: ServiceName, port: number): Listener {
    const server = createHttpServer({
      bodyBytesMax: 0,
      isHostOptional: true,
      serve: (request, response) => this.#serve(service, request, response),
      refuse: (response, status, error) => answer(response, status, { error }),
      failed: this.#options.failed,
    })
    const listener: Listener = { service, server }
    skipProxyHeaders(server)
    server.on("connection", (socket: Socket) => this.#limit(socket))
    server.on("listening", () => {
      listener.reason = undefined
    })
    server.on("error", ({ message }) => {
      if (server.listening || message === listener.reason) return
      listener.reason = message
      this.#options.unusable(`health port ${port} of service ${service}`, message)
    })
    return listener
  }

  #limit(socket: Socket): void {
    const [oldest] = this.#connections
    if (oldest !== undefined && this.#connections.size >= connectionsMax) {
      this.#connections.delete(oldest)
      oldest.destroy()
    }
    this.#connections.add(socket)
    const timer = setTimeout(() => socket.destroy(), connectionTimeout + this.#lease)
    socket.once("close", () => {
      clearTimeout(timer)
      this.#connections.delete(socket)
    })
  }

  async #serve(service: ServiceName, request: ReceivedRequest, response: ServerResponse): Promise<void> {
    const { method, path, query } = request
    if (!["GET", "HEAD", "OPTIONS"].includes(method)) {
      response.setHeader("allow", "GET, HEAD, OPTIONS")
      return answer(response, 405, { error: "expected GET, HEAD or OPTIONS" })
    }
    const { node } = this.#options
    let role = this.#primaryRole(service)
    while (role === "lapsed" && !response.destroyed) {
      await sleep(renewalPoll)
      role = this.#primaryRole(service)
    }
    if (role === "lapsed") return
    const report = this.#options.report()
    const isAlive = report !== undefined && elapsed(report.at, monotonicNow()) <= reportAgeMax
    const shown = isAlive ? report.status.services.find(({ name }) => name === service) : undefined
    role ??= replicaRoleOf(node.name, shown?.replicas ?? [])
    answer(response, passes(path, query, role, isAlive) ? 200 : 503, { service, node: node.name, ...role })
  }

  /**
   * `lapsed`: the lease has just expired and may still be renewed, as when the ring replaces a failed node.
   * Some load balancers drop a node at its first 503.
   */
  #primaryRole(service: ServiceName): Role | "lapsed" | undefined {
    const epoch = this.#options.runningEpoch(service)
    if (epoch === undefined) return undefined
    const lease = readLease(this.#options.runtimeDirectory, service)
    if (lease?.deadline === undefined || lease.epoch !== epoch) return undefined
    const now = monotonicNow()
    if (now < lease.deadline) return { role: "primary", epoch }
    return now < after(lease.deadline, this.#lease) ? "lapsed" : undefined
  }
}

function answer(response: ServerResponse, status: number, body: object): void {
  const headers = { "content-type": "application/json", "cache-control": "no-store", connection: "close" }
  const text = `${JSON.stringify(body)}\n`
  response.writeHead(status, { ...headers, "content-length": Buffer.byteLength(text) }).end(text)
}
