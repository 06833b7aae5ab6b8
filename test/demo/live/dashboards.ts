/** The product's own dashboards behind the demo: `quorumbeat dashboard` for each node, and the witness's. */
import { readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import { Child } from "../../support/cluster/child.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { type LiveCluster, type NodeName, nodes } from "./cluster.ts"

export type Viewer = NodeName | "witness"

/** The name in the change log. */
const user = "visitor"

export class Dashboards {
  readonly #live: LiveCluster
  readonly #servers = new Map<NodeName, Child>()
  readonly #cookies = new Map<Viewer, Promise<string>>()

  constructor(live: LiveCluster) {
    this.#live = live
  }

  originOf(viewer: Viewer): string {
    const { witnessUrl, sparePort } = this.#live.cluster.layout
    // An address for each node keeps their cookies apart. The first spare port is the application's.
    return viewer === "witness" ? witnessUrl : `http://127.2.0.${nodes.indexOf(viewer) + 1}:${sparePort + 1}`
  }

  get credential(): string {
    return readFileSync(this.#live.cluster.layout.credentialFile, "utf8").trim()
  }

  /** Starts or restarts the dashboard of a node, and resolves with its single-use link. */
  async linkOf(node: NodeName): Promise<string> {
    await this.#servers.get(node)?.kill()
    const { directory, runtimeDirectory } = this.#live.cluster.agent(node).node
    const logFile = join(directory, "dashboard.log")
    rmSync(logFile, { force: true })
    const server = new Child({
      name: `dashboard of ${node}`,
      program: [
        ...[process.execPath, this.#live.plan.workplace.program, "dashboard"],
        ...["--listen", new URL(this.originOf(node)).host, "--runtime-dir", runtimeDirectory],
      ],
      logFile,
      environment: { QUORUMBEAT_OPERATOR: user },
    })
    this.#servers.set(node, server)
    return waitFor({ what: `the dashboard of ${node} prints its link`, limit: 60_000 }, () => {
      if (!server.isRunning) throw new Error(`the dashboard of ${node} ended: ${server.lastWords()}`)
      return /^http:\S+(?=\n)/m.exec(readFileSync(logFile, "utf8"))?.[0]
    })
  }

  /** Sends a request as a signed-in user. Signs in again if the session has expired. */
  async fetch(viewer: Viewer, path: string, options: RequestInit = {}): Promise<Response> {
    const origin = this.originOf(viewer)
    const send = async (cookie: Promise<string>): Promise<Response> =>
      fetch(origin + path, {
        ...options,
        headers: { ...(options.headers as object), origin, cookie: await cookie },
        redirect: "manual",
      })
    const cookie = this.cookieOf(viewer)
    const response = await send(cookie)
    if (response.status !== 401) return response
    if (this.#cookies.get(viewer) === cookie) this.#cookies.delete(viewer)
    return send(this.cookieOf(viewer))
  }

  async end(): Promise<void> {
    await Promise.all([...this.#servers.values()].map((server) => server.kill()))
  }

  /** The cookies of the demo's session, as a `Cookie` header. */
  cookieOf(viewer: Viewer): Promise<string> {
    const cookie = this.#cookies.get(viewer) ?? this.#signIn(viewer)
    this.#cookies.set(viewer, cookie)
    cookie.catch(() => this.#cookies.delete(viewer))
    return cookie
  }

  async #signIn(viewer: Viewer): Promise<string> {
    const origin = this.originOf(viewer)
    const response =
      viewer === "witness"
        ? await fetch(`${origin}/dashboard/sign-in`, {
            method: "POST",
            headers: { origin },
            body: new URLSearchParams({ name: user, credential: this.credential }),
            redirect: "manual",
          })
        : await fetch(await this.linkOf(viewer), { redirect: "manual" })
    const cookies = response.headers.getSetCookie().map((cookie) => cookie.split(";")[0])
    if (cookies.length === 0) throw new Error(`${viewer} refused the sign-in with status ${response.status}`)
    return cookies.join("; ")
  }
}
