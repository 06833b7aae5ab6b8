/** Serves the dashboard of this node to signed-in browsers. */

import { readFile } from "node:fs/promises"
import type { Server } from "node:http"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { Hono } from "hono/tiny"
import { basisHeader, offers, situationChanged } from "../../../worker/portable/dashboard/basis.ts"
import { plainDocument, viewDocument } from "../../../worker/portable/dashboard/document.ts"
import { h } from "../../../worker/portable/dashboard/element.ts"
import { draw } from "../../../worker/portable/dashboard/pages/index.ts"
import { answered, html, isOwnPage, secured } from "../../../worker/portable/dashboard/responses.ts"
import type { View } from "../../../worker/portable/dashboard/view.ts"
import { type Connection, serveWith } from "../../host/http/fetch-handler.ts"
import { createHttpServer } from "../../host/http/http-server.ts"
import { CommandFailure, complain, exitStatus, expectedFailure } from "../../host/output.ts"
import { type Operations, pageWithButton } from "./operations.ts"
import type { Sessions } from "./sessions.ts"
import { type LivePage, livePages, type PageName, type Views } from "./views.ts"

export interface DashboardOptions {
  readonly sessions: Sessions
  readonly views: Views
  readonly operations: Operations
  /** Directory of the browser scripts and the style sheet. */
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

/** In ms. The agent refreshes its status more often while it is being polled. */
const pollInterval = 250
/** In bytes. The longest request names an address for each node of a site. */
const bodyBytesMax = 8_192

const types: Readonly<Record<string, string>> = {
  "browser.js": "text/javascript; charset=utf-8",
  "what-if.js": "text/javascript; charset=utf-8",
  "style.css": "text/css; charset=utf-8",
  "icon.svg": "image/svg+xml",
}

export function createDashboard(options: DashboardOptions): Server {
  const routes = serveWith(routesOf(options).fetch, (method, status, message) =>
    method === "GET" ? page(status, "The request failed", message) : answered(status, message),
  )
  return createHttpServer(
    { bodyBytesMax, ...routes, failed: (reason) => complain(exitStatus.failed, reason) },
    options.tls,
  )
}

function routesOf({ sessions, views, operations, assets }: DashboardOptions) {
  const app = new Hono<{ Bindings: Connection; Variables: { user: string } }>({ strict: false })

  app.get("/assets/:name", (context) => asset(assets, context.req.param("name")))

  app.use(async ({ req, set }, next) => {
    const token = req.query("token")
    // Not for HEAD, with which a link preview would use up the link.
    if (req.method === "GET" && token !== undefined) return signIn(sessions.open(token))
    const user = sessions.userOf(req.header("cookie"))
    if (user === undefined) {
      const text = "Press Enter where this command runs, or start it on a node. Open the link that it prints."
      return page(401, "Not signed in", text, "quorumbeat dashboard")
    }
    if (req.method !== "GET" && !isOwnPage(req.raw)) return answered(403, "cross-site request refused")
    set("user", user)
    return next()
  })

  app.get("/live", ({ req, env }) => {
    const name = livePages.find((each) => each === req.query("page"))
    if (name === undefined) return page(404, "No such page")
    const isWanted = (): boolean => !env.closed.aborted && sessions.isOpen(req.header("cookie"))
    return secured(200, "text/event-stream", ReadableStream.from(liveViews(views, name, isWanted)))
  })

  app.post("/sign-out", ({ req }) =>
    secured(303, "text/plain", "", { location: "./", "set-cookie": sessions.close(req.header("cookie")) }),
  )

  for (const shown of pages)
    app.get(`/${shown.href.replace("./", "")}`, async ({ req }) => {
      const view = await views.view(shown.name, new URL(req.url).searchParams)
      const navigation = pages.map(({ href, label, name }) => ({ href, label, isHere: name === shown.name }))
      const { cluster, node: seenBy } = views
      return html(
        200,
        viewDocument({
          title: shown.label,
          cluster,
          seenBy,
          navigation,
          assets: "assets/",
          view,
          signOut: "sign-out",
        }),
      )
    })

  app.on(["POST", "DELETE"], "*", async ({ req, get }) => {
    const body: unknown = await req.json().catch(() => undefined)
    const request = { method: req.method, path: req.path.slice(1), body }
    const refusal = await refusalOf(views, request, req.header(basisHeader))
    if (refusal !== undefined) return answered(200, { message: refusal, isDone: false })
    return answered(200, await operations.carryOut(get("user"), `${request.method} ${request.path}`, body))
  })

  app.notFound(() => page(404, "No such page"))

  app.onError((cause) => {
    // `createHttpServer` reports and answers these.
    if (!(cause instanceof CommandFailure)) throw cause
    return cause.status === exitStatus.usage
      ? page(400, "Bad request", cause.message)
      : page(503, "The agent is unreachable", cause.message)
  })

  return app
}

/** A button acts only if a page drawn now would have it too, with the same question on the same basis. */
async function refusalOf(
  views: Views,
  request: { readonly method: string; readonly path: string; readonly body: unknown },
  basis: string | undefined,
): Promise<string | undefined> {
  const name = pageWithButton(`${request.method} ${request.path}`, request.body)
  if (name === undefined) return undefined
  try {
    const view = await views.live(name, "fresh")
    return offers(draw(view.page, view.now), JSON.stringify(request), basis) ? undefined : situationChanged
  } catch (cause) {
    return expectedFailure(cause).message
  }
}

/**
 * Continues through a page of this server rather than a redirect. After a redirect, browsers would not send
 * a SameSite=Strict cookie if the link was opened from a message or another site.
 */
function signIn(cookie: string | undefined): Response {
  if (cookie === undefined) {
    const text = "Each link works once. To get another one, press Enter where this command runs."
    return page(403, "This link has already been used", text, "quorumbeat dashboard")
  }
  const document = plainDocument("Signed in", "assets/", h("p", null, h("a", { href: "./" }, "Continue")))
  return html(200, document, { "set-cookie": cookie, refresh: "0; url=./" })
}

/** Server-sent events. A slow browser skips views, because each is fetched on demand. */
async function* liveViews(views: Views, name: LivePage, isWanted: () => boolean) {
  let last: View | undefined
  while (isWanted()) {
    const view = await views.live(name).catch(() => undefined)
    if (view === undefined) yield Buffer.from("event: no-agent\ndata: -\n\n")
    else if (view.now - view.age !== (last && last.now - last.age))
      yield Buffer.from(`data: ${JSON.stringify(view)}\n\n`)
    // Only a write tells a client that has left from one that has closed its sending side.
    else yield Buffer.from(":\n")
    last = view
    await sleep(pollInterval)
  }
}

async function asset(directory: string, name: string): Promise<Response> {
  const type = Object.hasOwn(types, name) ? types[name] : undefined
  const content = type && (await readFile(join(directory, name), "utf8").catch(() => undefined))
  if (type === undefined || content === undefined) return page(404, "No such file")
  return secured(200, type, content, { "cache-control": "no-cache" })
}

function page(status: number, title: string, text = "Check the address.", command?: string): Response {
  const below =
    command === undefined
      ? h("a", { class: "button", href: "/" }, "Open the dashboard")
      : h("code", { class: "command" }, command)
  return html(status, plainDocument(title, "/assets/", h("p", { class: "soft" }, text), h("p", null, below)))
}
