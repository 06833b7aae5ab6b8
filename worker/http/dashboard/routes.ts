/**
 * The dashboard of the witness. Users see the clusters that their credential is valid for. Requests that
 * change something must come from a page of this Worker, which browsers prove by their `Origin` header.
 */
import { type Context, Hono } from "hono"
import * as v from "valibot"
import type { ClusterWitness } from "../../cluster/cluster.ts"
import type { Environment } from "../../common/environment.ts"
import { reaches, type Scope } from "../../common/scopes.ts"
import { plainDocument, securityHeaders, viewDocument } from "../../dashboard/document.ts"
import { type Element, h } from "../../dashboard/element.ts"
import { answered, html, isOwnPage } from "../../dashboard/responses.ts"
import { clusterNamePattern, registryOf } from "../clusters.ts"
import { runCommand } from "../commands.ts"
import { commandFor } from "./operations.ts"
import { accessUserOf, cookieOf, endedCookie, sessionOf } from "./session.ts"
import { type PageName, pages, viewOf } from "./views.ts"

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
}

const assets = "/assets/"

const signInField = v.optional(v.pipe(v.string(), v.trim()), "")
const signInSchema = v.object({
  name: signInField,
  cluster: v.pipe(
    signInField,
    v.check((name) => name === "" || clusterNamePattern.test(name)),
  ),
  credential: signInField,
})

/** A body that is not a form has no fields, and the operation reports which one is missing. */
const fieldsSchema = v.fallback(v.record(v.string(), v.union([v.string(), v.number()])), {})

/** Page URLs end with a slash, because the links on them are relative. */
export function createDashboard(authorize: Authorize) {
  const app = new Hono<Variables>({ strict: false }).basePath("/dashboard")

  app.get("/", async (context) => {
    const access = await accessUserOf(context.env, context.req.header("cf-access-jwt-assertion"))
    const session = await sessionOf(context.env, context.req.header("cookie"))
    if (access === undefined && session === undefined) return page(200, "Sign in", signInForm())
    const seesAll =
      access !== undefined ||
      (session !== undefined && (await authorize(context.env, "", session.credential)) !== undefined)
    const clusters = seesAll
      ? await registryOf(context.env).registeredClusters()
      : [session?.cluster ?? ""].filter((name) => name !== "")
    const links = clusters.map((name) => h("li", null, h("a", { href: `/dashboard/${name}/` }, name)))
    const list = links.length === 0 ? h("p", null, "There are no clusters yet.") : h("ul", null, ...links)
    return page(200, "Clusters", list, session === undefined ? undefined : signOutForm())
  })

  app.post("/sign-in", async (context) => {
    if (!isOwnPage(context.req.raw)) return page(403, "Cross-site request refused")
    const form = v.safeParse(signInSchema, await context.req.parseBody().catch(() => undefined))
    const wanted = form.success ? form.output : undefined
    const granted = wanted && (await authorize(context.env, wanted.cluster, wanted.credential))
    if (wanted === undefined || granted === undefined)
      return page(403, "Sign in", h("p", null, "This credential is not valid for the cluster."), signInForm())
    const session = {
      user: wanted.name === "" ? granted.name : wanted.name,
      cluster: wanted.cluster,
      credential: wanted.credential,
    }
    const cookie = await cookieOf(context.env, session, isSecure(context))
    if (cookie === undefined) return page(500, "The witness has no secret WITNESS_KEY")
    context.header("set-cookie", cookie)
    return context.redirect(wanted.cluster === "" ? "/dashboard/" : `/dashboard/${wanted.cluster}/`, 303)
  })

  app.post("/sign-out", (context) => {
    if (!isOwnPage(context.req.raw)) return page(403, "Cross-site request refused")
    context.header("set-cookie", endedCookie(isSecure(context)))
    return context.redirect("/dashboard/", 303)
  })

  app.get("/:cluster/data", async (context) => {
    const user = await userOf(context, authorize)
    if (user === undefined) return answered(401, "not signed in")
    const { page: wanted, ...query } = context.req.query()
    const known = pages.find(({ name }) => name === wanted)
    const view = known && (await viewOf(viewerOf(context, user), known.name, query))
    return view === undefined
      ? answered(404, "no such page")
      : Response.json(view, { headers: securityHeaders })
  })

  app.get("/:cluster/:page?", async (context) => {
    if (context.req.param("page") === undefined && !new URL(context.req.url).pathname.endsWith("/"))
      return context.redirect(`${context.req.path}/`)
    const user = await userOf(context, authorize)
    if (user === undefined) return page(401, "Sign in", signInForm(context.req.param("cluster")))
    const wanted = context.req.param("page") ?? ""
    const known = pages.find(({ href }) => href === (wanted === "" ? "./" : wanted))
    const view = known && (await viewOf(viewerOf(context, user), known.name, context.req.query()))
    if (known === undefined || view === undefined) return page(404, "No such page")
    const navigation = pages.map(({ name, ...link }) => ({ ...link, isHere: isSame(name, known.name) }))
    const cluster = context.req.param("cluster")
    const document = viewDocument({
      title: known.label,
      cluster,
      navigation,
      assets,
      view,
      seenBy: "the witness",
      home: "/dashboard/",
      signOut: "/dashboard/sign-out",
    })
    return html(200, document)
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
    const answer = await runCommand(context.env, context.req.param("cluster"), command, user.name)
    if (answer === undefined) return answered(404, "there is no such cluster")
    return answer.kind === "ok" ? answered(200, "", true) : answered(409, answer.detail || answer.reason)
  })

  // The Worker's own handler logs and answers.
  app.onError((error) => {
    throw error
  })

  return app
}

const isSame = (a: PageName, b: PageName): boolean => a === b

function viewerOf(context: Request, user: User) {
  const cluster = context.req.param("cluster") ?? ""
  return { environment: context.env, cluster, canOperate: reaches(user.scope, "operate") }
}

/** The user who sent the request, and their scope in its cluster. */
async function userOf(context: Request, authorize: Authorize): Promise<User | undefined> {
  const access = await accessUserOf(context.env, context.req.header("cf-access-jwt-assertion"))
  if (access !== undefined) return { name: access.user, scope: access.scope }
  const session = await sessionOf(context.env, context.req.header("cookie"))
  if (session === undefined) return undefined
  const granted = await authorize(context.env, context.req.param("cluster") ?? "", session.credential)
  return granted && { name: session.user, scope: granted.scope }
}

function isSecure(context: Request): boolean {
  return context.req.url.startsWith("https:") || context.req.header("x-forwarded-proto") === "https"
}

function page(status: number, title: string, ...content: readonly (Element | undefined)[]): Response {
  return html(status, plainDocument(title, assets, ...content))
}

function signInForm(cluster = ""): Element {
  const field = (name: string, label: string, more: Readonly<Record<string, string | boolean>>): Element =>
    h("label", null, `${label} `, h("input", { name, ...more }))
  return h(
    "form",
    { method: "post", action: "/dashboard/sign-in" },
    field("name", "Your name, for the change log", { autocomplete: "name" }),
    field("cluster", "Cluster", { value: cluster, autocomplete: "off" }),
    field("credential", "Credential", { type: "password", required: true, autocomplete: "current-password" }),
    h("button", { type: "submit" }, "Sign in"),
  )
}

function signOutForm(): Element {
  return h(
    "form",
    { method: "post", action: "/dashboard/sign-out" },
    h("button", { type: "submit" }, "Sign out"),
  )
}
