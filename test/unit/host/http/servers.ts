/** Servers on loopback for the tests of the HTTP client. They close when the test ends. */
import { createServer, type IncomingMessage, type RequestListener } from "node:http"
import { type AddressInfo, connect, type Server, type Socket } from "node:net"
import { onTestFinished } from "vitest"
import type { DialerOptions } from "../../../../node-agent/host/http/dialer.ts"
import { HttpClient, type HttpQuestion, type Lookup } from "../../../../node-agent/host/http/http-post.ts"
import { inMilliseconds } from "../../control/fixtures.ts"

export async function listen(server: Server, host = "127.0.0.1", port = 0) {
  const sockets: Socket[] = []
  server.on("connection", (socket) => sockets.push(socket.on("error", () => undefined)))
  const stop = (): void => {
    server.close()
    for (const socket of sockets) socket.destroy()
  }
  onTestFinished(stop)
  await new Promise<void>((resolve) => server.listen(port, host, resolve))
  return { port: (server.address() as AddressInfo).port, sockets, stop }
}

export const answering =
  (text: string, status = 200): RequestListener =>
  (_, response) =>
    response.writeHead(status).end(text)

/** A proxy with the password `ha:p@ss`. It answers plain requests itself, and tunnels to one local port. */
export async function proxyTo(target: number) {
  const seen: string[] = []
  const admits = ({ method, url, headers }: IncomingMessage): boolean => {
    seen.push(`${method} ${url}`)
    return headers["proxy-authorization"] === `Basic ${btoa("ha:p@ss")}`
  }
  const server = createServer((request, response) => response.writeHead(admits(request) ? 200 : 407).end())
  server.on("connect", (request, socket) => {
    if (!admits(request)) return void socket.end("HTTP/1.1 407 Who\r\n\r\n")
    if (request.url?.startsWith("forbidden.")) return void socket.end("HTTP/1.1 403 No\r\n\r\n")
    const upstream = connect(target, "127.0.0.1", () => {
      socket.write("HTTP/1.1 200 OK\r\n\r\n")
      upstream.pipe(socket).pipe(upstream)
    })
    upstream.on("error", () => socket.destroy())
    socket.on("close", () => upstream.destroy())
  })
  const { port } = await listen(server)
  return { seen, port, url: `http://ha:p%40ss@127.0.0.1:${port}` }
}

/** Stands in for `getaddrinfo`. While `isDead`, lookups wait for `revive`. */
export class NameServer {
  addresses: readonly string[]
  isDead = false
  lookups = 0
  readonly #waiting: (() => void)[] = []

  constructor(...addresses: readonly string[]) {
    this.addresses = addresses
  }

  readonly lookup: Lookup = (_host, _options, callback) => {
    this.lookups += 1
    const answer = (): void => {
      const found = this.addresses.map((address) => ({ address, family: address.includes(":") ? 6 : 4 }))
      callback(found.length > 0 ? null : Object.assign(new Error(), { code: "ENOTFOUND" }), found)
    }
    if (this.isDead) this.#waiting.push(answer)
    else setImmediate(answer)
  }

  revive(): void {
    this.isDead = false
    for (const answer of this.#waiting.splice(0)) answer()
  }
}

/** `get` resolves with the body of the response, or with the fault. */
export function clientWith(options: DialerOptions = {}) {
  const client = new HttpClient({ proxies: {}, lookup: new NameServer("127.0.0.1").lookup, ...options })
  onTestFinished(() => client.close())
  const get = async (url: string, timeout = 15_000, more: Partial<HttpQuestion> = {}): Promise<string> => {
    const question = { method: "GET", url, headers: {}, body: "", ...more }
    const answer = await client.ask(question, inMilliseconds(timeout))
    return answer.kind === "ok" ? answer.value.body : answer.error
  }
  return { client, get }
}
