/**
 * The web server of the live demo. It passes requests on to the product's dashboards and adds the control
 * bar to their pages. It outlives every node, and is protected like a node's dashboard: a single-use link, a
 * session cookie, and a check of the origin of each request that changes something.
 *
 *   /n1/...                    the dashboard of a node
 *   /dashboard/..., /assets/   the dashboard of the witness
 *   /demo/...                  the bar, its files and its orders
 */
import { readFileSync } from "node:fs"
import type { Server } from "node:http"
import { dirname, join } from "node:path"
import { build } from "esbuild"
import { type Context, Hono } from "hono"
import type { Sessions } from "../../../node-agent/cli/dashboard/sessions.ts"
import { type Connection, serveWith } from "../../../node-agent/host/http/fetch-handler.ts"
import { createHttpServer } from "../../../node-agent/host/http/http-server.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { plainDocument } from "../../../worker/portable/dashboard/document.ts"
import { h } from "../../../worker/portable/dashboard/element.ts"
import { toHtml } from "../../../worker/portable/dashboard/html.ts"
import { answered, html, isOwnPage, secured } from "../../../worker/portable/dashboard/responses.ts"
import { bar, homeOf, type Place, refugeFrom, viewers } from "./bar.ts"
import { type LiveCluster, nodes, parts } from "./cluster.ts"
import type { Dashboards, Viewer } from "./dashboards.ts"

/** The services start on n1, so the visitor can kill their node without leaving the page. */
export const firstViewer = "n2"

type Exchange = Context<{ Bindings: Connection }>

export async function createFront(
  live: LiveCluster,
  dashboards: Dashboards,
  sessions: Sessions,
): Promise<Server> {
  const files = await filesOf(live)
  const app = new Hono<{ Bindings: Connection }>()

  app.get("/demo/assets/:name", ({ req }) => files.get(req.param("name"))?.() ?? page(404, "No such file"))

  app.use(async ({ req }, next) => {
    const token = req.query("token")
    if (req.method === "GET" && token !== undefined) return signIn(sessions.open(token))
    if (sessions.userOf(req.header("cookie")) === undefined) return page(401, "Not signed in", anotherLink)
    if (req.method !== "GET" && !isOwnPage(req.raw)) return answered(403, "cross-site request refused")
    if (req.method === "POST" && req.path.endsWith("/sign-out"))
      return redirect("/", { "set-cookie": sessions.close(req.header("cookie")) })
    return next()
  })

  app.get("/", () => redirect(homeOf(firstViewer)))

  app.get("/demo/bar", ({ req }) => {
    const shown = URL.parse(req.query("on") ?? "", req.url)
    const place = shown === null ? undefined : placeOf(shown)
    if (shown === null || place === undefined) return answered(400, "no such page")
    const isBack = req.query("waits") !== undefined && live.isUp(place.viewer)
    const goTo = isBack ? shown.pathname : refugeFrom(live, place)
    return secured(200, "application/json", JSON.stringify({ bar: bar(live, place), goTo }))
  })

  app.post("/demo/:verb{break|repair}", ({ req }) => {
    const names = req.query("parts")?.split(",") ?? []
    const which = parts.filter((part) => names.includes(part))
    if (which.length === 0 || which.length !== names.length)
      return answered(400, `parts: expected some of ${parts.join()}`)
    // The bar shows the progress, and any failure.
    live[req.param("verb") === "break" ? "break" : "repair"](...which).catch(() => undefined)
    return secured(202, "text/plain", "")
  })

  app.all("*", (context) => forward(live, dashboards, context))

  const routes = serveWith(app.fetch, (_method, status, message) => answered(status, message))
  // A stream of updates breaks off whenever its dashboard ends, which is no news here.
  return createHttpServer({ bodyBytesMax: 65_536, ...routes, failed: () => undefined })
}

function placeOf({ pathname, searchParams }: URL): Place | undefined {
  const [, first = ""] = pathname.split("/")
  const viewer = ["dashboard", "assets"].includes(first) ? "witness" : nodes.find((node) => node === first)
  if (viewer === undefined) return undefined
  const home = homeOf(viewer)
  const page = pathname.startsWith(home) ? pathname.slice(home.length) : ""
  return { viewer, page, lost: viewers.find((each) => each === searchParams.get("lost")) }
}

async function forward(live: LiveCluster, dashboards: Dashboards, { req, env }: Exchange): Promise<Response> {
  const url = new URL(req.url)
  const place = placeOf(url)
  if (place === undefined) return page(404, "No such page")
  const { viewer } = place
  if (url.pathname === `/${viewer}`) return redirect(homeOf(viewer))
  const withBar = (document: string, waits: boolean): string => {
    const updates = new URLSearchParams({ on: url.pathname + url.search, ...(waits ? { waits: "" } : {}) })
    const added = h(
      "aside",
      { id: "demo", "aria-label": "Demo", "data-updates": `/demo/bar?${updates}` },
      bar(live, place),
    )
    return document
      .replace("</head>", () => `${barFiles}</head>`)
      .replace("<header", () => `${toHtml(added)}<header`)
  }
  const unavailable = (title: string, text: string): Response => {
    if (req.header("accept")?.includes("text/html") !== true) return answered(503, `${title}. ${text}`)
    const refuge = refugeFrom(live, place)
    if (refuge !== undefined) return redirect(refuge)
    const isDown = !live.isUp(viewer)
    return html(503, withBar(plain(title, text), isDown), isDown ? {} : { refresh: "2" })
  }
  if (!live.isUp(viewer)) return unavailable(`${titleOf(viewer)} is down`, "Start it in the bar above.")
  try {
    const query = new URLSearchParams([...url.searchParams].filter(([name]) => name !== "lost"))
    const path = viewer === "witness" ? url.pathname : url.pathname.slice(viewer.length + 1)
    const response = await dashboards.fetch(viewer, query.size === 0 ? path : `${path}?${query}`, {
      method: req.method,
      headers: { "content-type": req.header("content-type") ?? "text/plain" },
      body: req.raw.body === null ? null : await req.text(),
      signal: env.closed,
    })
    const headers = [...response.headers].filter(([name]) => !ownHeaders.includes(name))
    const isPage = response.headers.get("content-type")?.startsWith("text/html") === true
    const body = isPage ? withBar(await response.text(), false) : response.body
    return new Response(body, { status: response.status, headers })
  } catch (cause) {
    return unavailable(`${titleOf(viewer)} does not answer`, reasonOf(cause))
  }
}

const titleOf = (viewer: Viewer): string => (viewer === "witness" ? "The witness" : `Node ${viewer}`)

/** These belong to the connection to a dashboard, or to the demo's session there. */
const ownHeaders = [
  "set-cookie",
  "content-length",
  "content-encoding",
  "transfer-encoding",
  "connection",
  "keep-alive",
]

const barFiles = [
  h("link", { rel: "stylesheet", href: "/demo/assets/bar.css" }),
  h("script", { type: "module", src: "/demo/assets/bar.js" }),
]
  .map(toHtml)
  .join("")

async function filesOf({ plan }: LiveCluster): Promise<ReadonlyMap<string, () => Response>> {
  const entryPoints = [join(import.meta.dirname, "browser/main.ts")]
  const { outputFiles } = await build({ entryPoints, bundle: true, format: "esm", write: false })
  const style = (file: string) => () => secured(200, "text/css; charset=utf-8", readFileSync(file, "utf8"))
  return new Map([
    ["bar.js", () => secured(200, "text/javascript; charset=utf-8", outputFiles[0]?.text ?? "")],
    ["bar.css", style(join(import.meta.dirname, "bar.css"))],
    ["style.css", style(join(dirname(plan.workplace.program), "dashboard/assets/style.css"))],
  ])
}

const anotherLink = "Each link works once. Press Enter in the terminal of the demo to get another one."

/** Continues through a page, because browsers would not send the cookie after a redirect from elsewhere. */
function signIn(cookie: string | undefined): Response {
  if (cookie === undefined) return page(403, "This link has already been used", anotherLink)
  return html(200, plain("Signed in", "The demo opens in a moment."), {
    "set-cookie": cookie,
    refresh: "0; url=/",
  })
}

const plain = (title: string, text: string): string =>
  plainDocument(title, "/demo/assets/", h("p", null, text))

const page = (status: number, title: string, text = ""): Response => html(status, plain(title, text))

const redirect = (location: string, headers: Readonly<Record<string, string>> = {}): Response =>
  secured(303, "text/plain", "", { location, ...headers })
