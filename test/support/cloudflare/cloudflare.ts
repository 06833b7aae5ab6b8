/**
 * A stand-in for Cloudflare on this machine: the mock API of `account.ts`, and an edge that serves the
 * uploaded Workers from real workerd over HTTPS. Programs reach the edge through the API's port as their
 * proxy, which connects to nothing else, or directly after `listenOnHttps`.
 */
import { once } from "node:events"
import { createServer, type IncomingMessage, request, type ServerResponse } from "node:http"
import { createServer as createSecureServer } from "node:https"
import type { AddressInfo } from "node:net"
import { join } from "node:path"
import { buffer } from "node:stream/consumers"
import { createSecureContext } from "node:tls"
import type { ServerCertificate } from "../equipment/certificates.ts"
import { apiToken, MockAccount } from "./account.ts"
import { Runtime } from "./runtime.ts"

/** Answers a call instead of the API, which `proceed` calls. `undefined` drops the connection. */
export type Interceptor = (call: string, proceed: () => Promise<Response>) => Promise<Response | undefined>

/** The edge also serves the API under this name, for other machines than the mock's. */
export const apiHost = "api.cloudflare.test"

export class MockCloudflare {
  readonly account = new MockAccount(async (name) => this.#runtimes.get(name)?.stop())
  /** Method and path of each call of the API, with `A` for the account's Workers. */
  readonly calls: string[] = []
  intercept: Interceptor = (_, proceed) => proceed()
  /** The addresses to which Workers can connect, and the certificates that they trust. */
  outgoing: { readonly reachable?: readonly string[]; readonly authorities?: readonly string[] } = {}
  readonly #folder: string
  readonly #runtimes = new Map<string, Runtime>()
  readonly #api = createServer((from, to) => void this.#serveApi(from, to).catch(() => to.destroy()))
  readonly #edge

  constructor(folder: string, certificateFor: (host: string) => ServerCertificate) {
    this.#folder = folder
    const certificates = new Map<string, ServerCertificate>()
    this.#edge = createSecureServer(
      {
        SNICallback(host, done) {
          certificates.set(host, certificates.get(host) ?? certificateFor(host))
          done(null, createSecureContext(certificates.get(host)))
        },
      },
      (from, to) => {
        const served = from.headers.host === apiHost ? this.#serveApi(from, to) : this.#serveWorker(from, to)
        served.catch(() => to.destroy())
      },
    )
    this.#api.on("connect", ({ url = "" }, socket) => {
      socket.on("error", () => undefined)
      if (this.workerAt(url.replace(/:443$/, "")) === undefined)
        return void socket.end("HTTP/1.1 502 No\r\n\r\n")
      socket.write("HTTP/1.1 200 OK\r\n\r\n")
      this.#edge.emit("connection", socket)
    })
  }

  async start(port = 0): Promise<void> {
    await once(this.#api.listen(port, "127.0.0.1"), "listening")
  }

  /** Only for a network namespace of the test's own. */
  async listenOnHttps(): Promise<void> {
    await once(this.#edge.listen(443), "listening")
  }

  /** Directs `witness deploy` and wrangler to this mock. They must also trust its certificates. */
  get environment(): Readonly<Record<string, string>> {
    const address = `http://127.0.0.1:${(this.#api.address() as AddressInfo).port}`
    return {
      CLOUDFLARE_API_BASE_URL: `${address}/client/v4`,
      CLOUDFLARE_API_TOKEN: apiToken,
      HTTPS_PROXY: address,
      NO_PROXY: "127.0.0.1",
    }
  }

  /** The name of the Worker that is served at this host name. */
  workerAt(host: string): string | undefined {
    const { workers, subdomain } = this.account
    return [...workers].find(
      ([name, { isOnWorkersDev, domains }]) =>
        domains.includes(host) || (isOnWorkersDev && host === `${name}.${subdomain}.workers.dev`),
    )?.[0]
  }

  async stop(): Promise<void> {
    for (const server of [this.#api, this.#edge]) server.close().closeAllConnections()
    await Promise.all([...this.#runtimes.values()].map((runtime) => runtime.stop()))
  }

  async #serveApi(from: IncomingMessage, to: ServerResponse): Promise<void> {
    const { method = "GET", url = "" } = from
    const body = await buffer(from)
    const headers = Object.entries(from.headers).map(([name, value]): [string, string] => [
      name,
      String(value),
    ])
    const received = new Request(`http://api${url}`, { method, headers, body: body.length > 0 ? body : null })
    const call = `${method} ${
      url
        .replace("/client/v4", "")
        .replace(/^\/accounts\/\w+\/workers/, "A")
        .split("?")[0]
    }`
    this.calls.push(call)
    const response = await this.intercept(call, async () => this.account.api.fetch(received))
    if (response === undefined) to.destroy()
    else to.writeHead(response.status, Object.fromEntries(response.headers)).end(await response.text())
  }

  async #serveWorker(from: IncomingMessage, to: ServerResponse): Promise<void> {
    const { method, url: path = "", headers } = from
    const name = this.workerAt(headers.host ?? "") ?? ""
    const worker = this.account.workers.get(name)
    if (worker === undefined) return void to.writeHead(404).end("error code: 1042")
    const asset = worker.assets.get(path)
    if (asset !== undefined) return void to.writeHead(200, { "content-type": asset.type }).end(asset.content)
    const runtime =
      this.#runtimes.get(name) ??
      new Runtime(join(this.#folder, name), this.outgoing.reachable, this.outgoing.authorities)
    this.#runtimes.set(name, runtime)
    const port = await runtime.port(worker)
    const forwarded = request({ host: "127.0.0.1", port, method, path, headers, agent: false }, (response) =>
      response.pipe(to.writeHead(response.statusCode ?? 502, response.headers)),
    )
    from.pipe(forwarded).on("error", () => to.destroy())
  }
}
