/** Serves the dashboard of this node to browsers that were invited. */
import { readFile } from "node:fs/promises"
import type { Server, ServerResponse } from "node:http"
import { join } from "node:path"
import { plainDocument, securityHeaders, viewDocument } from "../../../worker/dashboard/document.ts"
import { h } from "../../../worker/dashboard/element.ts"
import type { Answered, View } from "../../../worker/dashboard/view.ts"
import { createHttpServer, type HttpService, type ReceivedRequest } from "../../host/http/http-server.ts"
import { CommandFailure, complain, exitStatus } from "../command.ts"
import type { Operations } from "./operations.ts"
import type { Sessions } from "./sessions.ts"
import type { PageName, Views } from "./views.ts"

export interface DashboardOptions {
  readonly sessions: Sessions
  readonly views: Views
  readonly operations: Operations
  /** Folder of the browser's scripts and the style. */
  readonly assets: string
  /** Certificate and key, as PEM. Undefined: plain HTTP. */
  readonly tls: { readonly cert: string; readonly key: string } | undefined
}

const pages: readonly { readonly name: PageName; readonly href: string; readonly label: string }[] = [
  { name: "overview", href: "./", label: "Overview" },
  { name: "heartbeats", href: "heartbeats", label: "Heartbeats" },
  { name: "timeline", href: "timeline", label: "Timeline" },
  { name: "what-if", href: "what-if", label: "What if" },
  { name: "changes", href: "changes", label: "Changes" },
]

/** Between two looks at the status. The agent reports more often while somebody looks. */
const lookEvery = 250
/** In bytes. The longest request names an address for each node of a site. */
const bodyBytesMax = 8_192

const types: Readonly<Record<string, string>> = {
  "browser.js": "text/javascript; charset=utf-8",
  "what-if.js": "text/javascript; charset=utf-8",
  "style.css": "text/css; charset=utf-8",
}

export function createDashboard(options: DashboardOptions): Server {
  const service: HttpService = {
    bodyBytesMax,
    serve: (request, response) =>
      answerTo(options, request, response).catch((cause: unknown) => {
        if (!(cause instanceof CommandFailure)) throw cause
        if (response.headersSent) response.end()
        else if (cause.status === exitStatus.usage) sendPage(response, 400, "Bad request", cause.message)
        else sendPage(response, 503, "The agent does not answer", cause.message)
      }),
    refuse: (response, status, message) => {
      if (response.req.method === "GET") sendPage(response, status, "The request failed", message)
      else sendJson(response, status, { message, isDone: false })
    },
    failed: (reason) => complain(exitStatus.failed, reason),
  }
  return createHttpServer(service, options.tls)
}

async function answerTo(
  { sessions, views, operations, assets }: DashboardOptions,
  request: ReceivedRequest,
  response: ServerResponse,
): Promise<void> {
  const { query } = request
  const path = request.path.slice(1)
  const token = query.get("token")
  if (path.startsWith("assets/")) return sendAsset(response, assets, path.slice("assets/".length))
  if (request.method === "GET" && token !== null) return signIn(response, sessions.open(token))
  const user = sessions.userOf(request.headers.cookie)
  if (user === undefined) {
    const text = "Run `quorumbeat dashboard` on a node of the cluster and open the link that it prints."
    return sendPage(response, 401, "Not signed in", text)
  }
  if (request.method !== "GET") {
    if (!isOwnPage(request))
      return sendJson(response, 403, { message: "sent by another site", isDone: false })
    const body = parseJson(request.body)
    return sendJson(response, 200, await operations.carryOut(user, `${request.method} ${path}`, body))
  }
  if (path === "live") return stream(response, views, query.get("page") ?? "")
  const page = pages.find(({ href }) => href === (path === "" ? "./" : path))
  if (page === undefined) return sendPage(response, 404, "No such page", "")
  const view = await views.view(page.name, query)
  const navigation = pages.map(({ href, label, name }) => ({ href, label, isHere: name === page.name }))
  const { cluster } = views
  response.writeHead(200, { ...securityHeaders, "content-type": "text/html; charset=utf-8" })
  response.end(viewDocument({ title: page.label, cluster, navigation, assets: "assets/", view }))
}

/**
 * Goes on by a page of this server. After a redirect, browsers would not send a strict cookie if the link was
 * in a message or on another page.
 */
function signIn(response: ServerResponse, cookie: string | undefined): void {
  if (cookie === undefined) {
    const text = "Each link works once. Press Enter where `quorumbeat dashboard` runs to get another one."
    return sendPage(response, 403, "This link was used", text)
  }
  const headers = { ...securityHeaders, "set-cookie": cookie, refresh: "0; url=./" }
  response.writeHead(200, { ...headers, "content-type": "text/html; charset=utf-8" })
  response.end(plainDocument("Signed in", "assets/", h("p", null, h("a", { href: "./" }, "Go on"))))
}

/** Browsers name the origin of each request that is no GET, and no other site can change it. */
function isOwnPage({ headers }: ReceivedRequest): boolean {
  const { origin = "", host } = headers
  return URL.canParse(origin) && new URL(origin).host === host
}

async function stream(response: ServerResponse, views: Views, name: string): Promise<void> {
  if (name !== "overview" && name !== "heartbeats") return sendPage(response, 404, "No such page", "")
  response.writeHead(200, { ...securityHeaders, "content-type": "text/event-stream" })
  let last: View | undefined
  while (!response.destroyed) {
    // The page grows old and says so while the agent does not answer.
    const view = await views.live(name).catch(() => undefined)
    const isNew = view !== undefined && view.now - view.age !== (last && last.now - last.age)
    // A browser that does not read misses views, which would otherwise pile up here.
    if (isNew && !response.writableNeedDrain) response.write(`data: ${JSON.stringify(view)}\n\n`)
    last = view ?? last
    await new Promise((resolve) => setTimeout(resolve, lookEvery))
  }
}

async function sendAsset(response: ServerResponse, folder: string, name: string): Promise<void> {
  const type = Object.hasOwn(types, name) ? types[name] : undefined
  const content = type === undefined ? undefined : await readFile(join(folder, name)).catch(() => undefined)
  if (type === undefined || content === undefined) return sendPage(response, 404, "No such file", "")
  response.writeHead(200, { ...securityHeaders, "cache-control": "no-cache", "content-type": type })
  response.end(content)
}

function sendPage(response: ServerResponse, status: number, title: string, text: string): void {
  response.writeHead(status, { ...securityHeaders, "content-type": "text/html; charset=utf-8" })
  response.end(plainDocument(title, "assets/", h("p", null, text)))
}

function sendJson(response: ServerResponse, status: number, answer: Answered): void {
  response.writeHead(status, { ...securityHeaders, "content-type": "application/json" })
  response.end(JSON.stringify(answer))
}

/** Undefined if the text is not JSON. */
function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
