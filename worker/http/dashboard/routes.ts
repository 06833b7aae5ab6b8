/**
 * The dashboard of the witness. Users see the clusters that their credential is valid for. Requests that
 * change something must come from a page of this Worker, which browsers prove by their `Origin` header.
 */
import { type Context, Hono } from "hono"
import * as v from "valibot"
import type { ClusterWitness } from "../../cluster/cluster.ts"
import type { SessionId } from "../../cluster/dashboard/sessions.ts"
import type { Environment } from "../../common/environment.ts"
import { reaches, type Scope } from "../../common/scopes.ts"
import { plainDocument } from "../../portable/dashboard/document.ts"
import { type Child, h } from "../../portable/dashboard/element.ts"
import { answered, html, isOwnPage, secured } from "../../portable/dashboard/responses.ts"
import { clusterNamePattern } from "../clusters.ts"
import { runCommand } from "../commands.ts"
import { queryOf } from "../query.ts"
import { clustersBody } from "./clusters.ts"
import { commandFor, outcomeOf } from "./operations.ts"
import { accessUserOf, cookieOf, endedCookie, isSignedOut, sessionOf, signOut } from "./session.ts"
import { destinationOf, readSignIn, signInPage } from "./sign-in.ts"
import { pageBody, pages } from "./views.ts"

/** Returns a credential's scope in a cluster, and its name. */
export type Authorize = (
  environment: Environment<ClusterWitness>,
  cluster: string,
  credential: string,
) => Promise<{ readonly scope: Scope; readonly name: string } | undefined>

interface Variables {
  readonly Bindings: Environment<ClusterWitness>
}
type Request = Context<Variables>

interface User {
  readonly name: string
  readonly scope: Scope
  /** Undefined for users of Cloudflare Access. */
  readonly session?: SessionId
}

const assets = "/assets/"

/** A body that is not a form has no fields, and the operation reports which one is missing. */
const fieldsSchema = v.fallback(v.record(v.string(), v.union([v.string(), v.number()])), {})

/** Page URLs end with a slash, because the links on them are relative. */
export function createDashboard(authorize: Authorize) {
  const app = new Hono<Variables>({ strict: false }).basePath("/dashboard")

  app.get("/", async (context) => {
    const { env, req } = context
    if (!new URL(req.url).pathname.endsWith("/")) return context.redirect("/dashboard/")
    const access = await accessUserOf(env, req.header("cf-access-jwt-assertion"))
    const session = access === undefined ? await sessionOf(env, req.header("cookie")) : undefined
    const opens = async (cluster: string): Promise<boolean> =>
      session !== undefined && (await authorize(env, cluster, session.credential)) !== undefined
    const only = access !== undefined || (await opens("")) ? undefined : (session?.cluster ?? "")
    const isAllowed = only === undefined || (await opens(only))
    const title = only === undefined ? "All clusters" : "Your cluster"
    const names = { title, cluster: title, seenBy: "the witness", signOut: session && "/dashboard/sign-out" }
    const frame = req.query("data") === undefined ? { ...names, navigation: [], assets } : undefined
    const asked = { query: queryOf(req), frame }
    const body = isAllowed ? await clustersBody(env, session?.id, only, asked) : undefined
    if (frame === undefined) return body === undefined ? answered(401, "not signed in") : json(body)
    return body === undefined ? page(200, "Sign in", ...signInPage({})) : html(200, body)
  })

  app.post("/sign-in", async (context) => {
    if (!isOwnPage(context.req.raw)) return crossSite()
    const form = readSignIn(await context.req.parseBody().catch(() => undefined))
    const { name, cluster, credential } = form
    const isName = cluster === "" || clusterNamePattern.test(cluster)
    const granted = isName ? await authorize(context.env, cluster, credential) : undefined
    if (granted === undefined) {
      const refusal =
        cluster === ""
          ? "This is not the operator credential. A cluster's credential needs the name of its cluster."
          : "This credential is not valid for the cluster. It may have expired or been revoked."
      return page(403, "Sign in", ...signInPage(form, refusal))
    }
    const session = { user: name === "" ? granted.name : name, cluster, credential }
    const cookie = await cookieOf(context.env, session, isSecure(context))
    if (cookie === undefined)
      return failure(500, "The witness has no secret WITNESS_KEY", "It needs the key to encrypt a session.")
    context.header("set-cookie", cookie)
    return context.redirect(destinationOf(form), 303)
  })

  app.post("/sign-out", async (context) => {
    if (!isOwnPage(context.req.raw)) return crossSite()
    const session = await sessionOf(context.env, context.req.header("cookie"))
    if (session !== undefined) await signOut(context.env, session.id)
    context.header("set-cookie", endedCookie(isSecure(context)))
    return context.redirect("/dashboard/", 303)
  })

  app.get("/:cluster/data", async (context) => {
    const user = await userOf(context, authorize)
    if (user === undefined) return answered(401, "not signed in")
    const { page: wanted, ...query } = queryOf(context.req)
    const known = pages.find(({ name }) => name === wanted)
    const body = known && (await pageBody(viewerOf(context, user), known.name, { query, frame: undefined }))
    if (body !== undefined) return json(body)
    return (await hasLeft(context, user)) ? answered(401, "not signed in") : answered(404, "no such page")
  })

  app.get("/:cluster/:page?", async (context) => {
    if (context.req.param("page") === undefined && !new URL(context.req.url).pathname.endsWith("/"))
      return context.redirect(`${context.req.path}/`)
    const user = await userOf(context, authorize)
    if (user === undefined) return signInFirst(context)
    const wanted = context.req.param("page") ?? ""
    const known = pages.find(({ href }) => href === (wanted === "" ? "./" : wanted))
    const missing = async (): Promise<Response> =>
      (await hasLeft(context, user)) ? signInFirst(context) : notFound(context)
    if (known === undefined) return missing()
    const navigation = pages.map(({ name, ...link }) => ({ ...link, isHere: name === known.name }))
    const cluster = context.req.param("cluster")
    const frame = {
      title: known.label,
      cluster,
      navigation,
      assets,
      seenBy: "the witness",
      home: "/dashboard/",
      signOut: user.session && "/dashboard/sign-out",
    }
    const body = await pageBody(viewerOf(context, user), known.name, { query: queryOf(context.req), frame })
    return body === undefined ? missing() : html(200, body)
  })

  app.on(["POST", "DELETE"], "/:cluster/*", async (context) => {
    const user = await userOf(context, authorize)
    if (user === undefined) return answered(401, "not signed in")
    if (!isOwnPage(context.req.raw)) return answered(403, "cross-site request refused")
    if (!reaches(user.scope, "operate")) return answered(403, "your credential is read-only")
    const path = context.req.path.split("/").slice(3).join("/")
    const fields = v.parse(fieldsSchema, await context.req.json().catch(() => undefined))
    const command = commandFor(`${context.req.method} ${path}`, fields, user.name)
    if (typeof command === "string") return answered(400, command)
    const answer = await runCommand(
      context.env,
      context.req.param("cluster"),
      command,
      user.name,
      user.session,
    )
    if (answer === undefined)
      return (await hasLeft(context, user))
        ? answered(401, "not signed in")
        : answered(404, "there is no such cluster")
    return answered(answer.kind === "ok" ? 200 : 409, outcomeOf(command, answer))
  })

  app.notFound(() => failure(404, "No such page", "Check the address."))

  app.onError((error, { req }) => {
    // The Worker's own handler logs, and answers scripts.
    if (!req.header("accept")?.includes("text/html")) throw error
    console.error({ message: "a request failed", path: req.path, error: String(error) })
    return req.path.endsWith("/sign-out")
      ? failure(503, "You are not signed out yet", "The witness could not end the session. Reload this page.")
      : failure(503, "The witness cannot answer", "Reload this page, or run quorumbeat status on a node.")
  })

  return app
}

function viewerOf(context: Request, user: User) {
  const cluster = context.req.param("cluster") ?? ""
  return {
    environment: context.env,
    cluster,
    canOperate: reaches(user.scope, "operate"),
    session: user.session,
  }
}

/** The user who sent the request, and their scope. The cluster's object checks that the session is open. */
async function userOf(context: Request, authorize: Authorize): Promise<User | undefined> {
  const access = await accessUserOf(context.env, context.req.header("cf-access-jwt-assertion"))
  if (access !== undefined) return { name: access.user, scope: access.scope }
  const session = await sessionOf(context.env, context.req.header("cookie"))
  if (session === undefined) return undefined
  const granted = await authorize(context.env, context.req.param("cluster") ?? "", session.credential)
  return granted && { name: session.user, scope: granted.scope, session: session.id }
}

/** Whether an object has refused a request because the user has signed out. */
async function hasLeft({ env }: Request, { session }: User): Promise<boolean> {
  return session !== undefined && (await isSignedOut(env, session))
}

function isSecure(context: Request): boolean {
  return context.req.url.startsWith("https:") || context.req.header("x-forwarded-proto") === "https"
}

function json(body: string): Response {
  return secured(200, "application/json", body)
}

function page(status: number, title: string, ...content: readonly Child[]): Response {
  return html(status, plainDocument(title, assets, ...content))
}

function failure(status: number, title: string, text: string, home = "/dashboard/"): Response {
  const link = h("a", { class: "button", href: home }, "Open the dashboard")
  return page(status, title, h("p", { class: "soft" }, text), h("p", null, link))
}

function crossSite(): Response {
  return failure(403, "Cross-site request refused", "This form was not sent from a page of this witness.")
}

function notFound({ req }: Request): Response {
  if (req.query("id") === undefined)
    return failure(404, "No such page", "Check the address. The cluster may have been deleted.")
  const text = "The witness keeps only the newest incidents. The cluster may also have been deleted."
  return failure(404, "No such incident", text, "./")
}

/** The sign-in page, which then leads to the requested page. */
function signInFirst({ req }: Request): Response {
  const { pathname, search } = new URL(req.url)
  return page(401, "Sign in", ...signInPage({ cluster: req.param("cluster") ?? "", next: pathname + search }))
}
