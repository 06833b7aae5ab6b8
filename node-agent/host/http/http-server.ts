/**
 * Creates every HTTP server of this program: local API, metrics, health ports, dashboard and join server.
 *
 * Routes never see the request stream, only a complete body within the size limit. Anything that a route
 * throws becomes a 500 response. No request can therefore crash the process or exhaust its memory.
 */
import type { IncomingHttpHeaders, IncomingMessage, Server, ServerResponse } from "node:http"
import type { ServerOptions } from "node:https"
import { reasonOf } from "../../../protocol/result.ts"
import { http, https } from "./node-http.ts"

export interface ReceivedRequest {
  readonly method: string
  /** Begins with a slash, and is not percent-decoded. */
  readonly path: string
  readonly query: URLSearchParams
  readonly headers: IncomingHttpHeaders
  readonly body: string
  readonly remoteAddress: string | undefined
}

export interface HttpService {
  readonly bodyBytesMax: number
  /** Accepts HTTP/1.1 without a `Host` header, as some load balancers send it. */
  readonly isHostOptional?: true
  readonly serve: (request: ReceivedRequest, response: ServerResponse) => void | Promise<void>
  /** Writes an error in the form that the clients of this server understand. */
  readonly refuse: (response: ServerResponse, status: number, message: string) => void
  /** Reports a route that threw, or a connection that could not be accepted. The server continues. */
  readonly failed: (reason: string) => void
}

/** Time limit in ms for receiving a request. The response may take longer. */
const receiveTimeout = 30_000
/** Leaves most of the usual 1024 file descriptors to the rest of the process. */
export const connectionsMax = 256

/** With `tls` the server uses HTTPS. */
export function createHttpServer(service: HttpService, tls?: ServerOptions): Server {
  const limits = {
    headersTimeout: receiveTimeout,
    requestTimeout: receiveTimeout,
    requireHostHeader: service.isHostOptional !== true,
  }
  const listener = (request: IncomingMessage, response: ServerResponse): void => {
    answer(service, request, response).catch((cause: unknown) => {
      service.failed(`${request.method} ${request.url?.split("?")[0]}: ${reasonOf(cause)}`)
      if (response.headersSent) response.destroy()
      else service.refuse(response, 500, `internal error: ${reasonOf(cause)}`)
    })
  }
  const server =
    tls === undefined
      ? http.createServer(limits, listener)
      : https.createServer({ ...tls, ...limits, handshakeTimeout: receiveTimeout }, listener)
  // Otherwise Node drops the response when a client closes its sending side after the request.
  Object.assign(server, { httpAllowHalfOpen: true })
  server.on("secureConnection", (socket) => Object.assign(socket, { allowHalfOpen: true }))
  server.maxConnections = connectionsMax
  // Errors from `listen` are handled by its caller.
  server.on("error", (cause) => server.listening && service.failed(reasonOf(cause)))
  return server
}

async function answer(
  service: HttpService,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { bodyBytesMax, refuse } = service
  const body = await readBody(request, bodyBytesMax)
  if (body === "aborted") return
  if (body === "too-large")
    return refuse(response, 413, `the body is too large: expected at most ${bodyBytesMax} bytes`)
  const { method = "", url: target = "", headers, socket } = request
  // Appended to an origin, because `//name` alone would be read as a host.
  const url = URL.parse(target.startsWith("/") ? `http://server${target}` : target)
  if (url === null) return refuse(response, 400, "the request target is not a path")
  const { pathname: path, searchParams: query } = url
  const { remoteAddress } = socket
  await service.serve({ method, path, query, headers, body: body.toString("utf8"), remoteAddress }, response)
}

/** The rest of an oversized body is discarded, so that a client that is still sending gets its response. */
function readBody(request: IncomingMessage, bytesMax: number): Promise<Buffer | "too-large" | "aborted"> {
  return new Promise((resolve) => {
    const chunks: Buffer[] = []
    let length = 0
    if (Number(request.headers["content-length"]) > bytesMax) resolve("too-large")
    request.on("data", (chunk: Buffer) => {
      length += chunk.length
      if (length > bytesMax) resolve("too-large")
      else chunks.push(chunk)
    })
    request.on("end", () => resolve(Buffer.concat(chunks)))
    request.on("close", () => resolve("aborted"))
  })
}
