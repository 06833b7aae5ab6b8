/**
 * The Worker: routes and authentication, without any policy. Each route reads the request, calls one method
 * of the cluster's Durable Object and returns the result.
 *
 *   GET    /v1/health                        public; calls no object
 *   GET    /v1/witness                       public: the witness's public keys
 *   GET    /v1/witness/clusters              clusters that still need the old witness key
 *   GET    /v1/witness/usage                 the account's use of the daily quota
 *   ...    /v1/invitations, /v1/clusters     invitations, and what a credential opens: `http/invitations.ts`
 *   POST   /v1/clusters/:cluster/summaries   for nodes: takes signed documents, returns signed replies
 *   PUT    /v1/clusters/:cluster             creates the cluster or replaces its configuration
 *   GET    /v1/clusters/:cluster             leases, sites, nodes, quota, events, incidents, deliveries
 *   DELETE /v1/clusters/:cluster             deletes the cluster, but keeps the epochs of its leases
 *   GET    /v1/clusters/:cluster/events      newest events, `?limit=1..1000`
 *   GET    /v1/clusters/:cluster/metrics     the cluster's state for Prometheus
 *   POST   /v1/clusters/:cluster/move        moves the cluster to a new object
 *   ...    /v1/clusters/:cluster/...         alerts, credentials and node keys: `http/api.ts`
 *   ...    /dashboard/...                    the dashboard: `http/dashboard/routes.ts`
 *
 * An error has an HTTP status and the body `{"error": {"reason", "message"}}` (`common/errors.ts`). A request
 * that fails stores nothing.
 */

import { type Context, Hono } from "hono"
import type { RouterRoute } from "hono/types"
import { exposition, expositionType } from "../protocol/exposition.ts"
import { err, ok, type Result } from "../protocol/result.ts"
import { ownHostHeader, passHeader } from "../protocol/witness/place.ts"
import { documentsPerPostMax, encodePostReplies, parsePost } from "../protocol/witness/summaries.ts"
import { ClusterWitness } from "./cluster/cluster.ts"
import { type Authorization, hashOf } from "./cluster/credentials.ts"
import type { Listed } from "./cluster/registry.ts"
import { readClock } from "./common/clock.ts"
import type { Environment } from "./common/environment.ts"
import type { RequestReason } from "./common/errors.ts"
import { describePlace } from "./common/place.ts"
import { planOf } from "./common/plan.ts"
import { exceededLimit } from "./common/quota-error.ts"
import { reaches, type Scope } from "./common/scopes.ts"
import { json, refusal } from "./http/answers.ts"
import { apiRoutes, pageOf } from "./http/api.ts"
import { limitBody, readApiBody, readJsonBody } from "./http/body.ts"
import {
  askCluster,
  type ClusterStub,
  checkAccess,
  clusterNamePattern,
  lookUp,
  registryOf,
} from "./http/clusters.ts"
import { runCommand } from "./http/commands.ts"
import { bearerOf, isClusterCredential, isOperator } from "./http/credential.ts"
import { visitClusters } from "./http/cron.ts"
import { assetOf } from "./http/dashboard/assets.ts"
import { createDashboard } from "./http/dashboard/routes.ts"
import { claimInvitation, doubtInvitation, invitationRoutes, register } from "./http/invitations.ts"
import { describeKeyUse } from "./http/key-use.ts"
import { witnessMetrics } from "./http/metrics.ts"
import { allowOrigins } from "./http/origins.ts"
import { moveCluster, placeForRegistration } from "./http/placement.ts"
import { answerPost } from "./http/posts.ts"
import { queryOf } from "./http/query.ts"
import { RateLimiter, requestLimit } from "./http/rate-limit.ts"
import { scrapeObject } from "./http/scrape.ts"
import { readWitnessKeys, signKeys } from "./http/signing.ts"
import { parseConfiguration } from "./portable/arbiter/configuration.ts"

export { ClusterWitness }

interface Variables {
  readonly Bindings: Environment<ClusterWitness>
  /** The credential's scope and name, or else an invitation that may register the cluster. */
  readonly Variables: { scope: Scope; name: string; invitation?: string }
}

const app = new Hono<Variables>()
const requests = new RateLimiter()

app.use(async (context, next) => (URL.canParse(context.req.url) ? next() : refusal("url-malformed")))
app.use("/v1/*", async (context, next) => {
  await next()
  if (planOf(context.env) === "none") context.header(ownHostHeader, "own")
})
app.use(allowOrigins, limitBody)

app.get("/v1/health", (context) => context.json({ status: "ok" }))

/** The public key that a new cluster puts in its configuration. */
app.get("/v1/witness", async (context) => {
  const keys = await readWitnessKeys(context.env)
  if (keys.kind === "error") return refusal(keys.error)
  return context.json({ public_key: keys.value[0].publicKey, keys: await signKeys(keys.value) })
})

/** Lists the clusters that still need the current witness key during a key rotation. */
app.get("/v1/witness/clusters", async (context) => {
  const operator = await authorize(context.env, "", bearerOf(context.req.header("authorization")))
  if (operator.kind === "error") return refusal(operator.error)
  const keys = await readWitnessKeys(context.env)
  if (keys.kind === "error") return refusal(keys.error)
  const page = pageOf(queryOf(context.req), clustersPerPageMax, clustersPerPageMax)
  return context.json(await describeKeyUse(context.env, keys.value, page))
})

app.get("/v1/witness/usage", async (context) => {
  const operator = await authorize(context.env, "", bearerOf(context.req.header("authorization")))
  return operator.kind === "error"
    ? refusal(operator.error)
    : json(await registryOf(context.env).describeUsage())
})

app.route(
  "/",
  invitationRoutes((environment, credential) => authorize(environment, "", credential)),
)

app.use("/v1/clusters/:cluster/*", async (context, next) => {
  return clusterNamePattern.test(context.req.param("cluster")) ? next() : refusal("cluster-name-malformed")
})

app.post("/v1/clusters/:cluster/summaries", async (context) => {
  const cluster = context.req.param("cluster")
  const body = await readJsonBody(context.req.raw)
  if (body.kind === "error") return refusal(body.error)
  const post = parsePost(body.value)
  if (post.kind === "error") {
    const reason = post.error.kind === "not-json" ? "body-not-json" : "body-malformed"
    return refusal(reason, `${post.error.detail} (a post has 1 to ${documentsPerPostMax} documents)`)
  }
  const keys = await readWitnessKeys(context.env)
  if (keys.kind === "error") return refusal(keys.error)
  const pass = context.req.header(passHeader) ?? ""
  const answered = await answerPost(context.env, cluster, { ...post.value, pass }, keys.value)
  if (answered.kind === "error") return refusal(answered.error)
  const answer = json(encodePostReplies(answered.value.replies))
  answer.headers.set(passHeader, answered.value.pass)
  const location = describePlace(answered.value.place)
  if (location !== undefined) answer.headers.set("witness-location", location)
  return answer
})

/** By cluster and valid credential: until when this isolate refuses scrapes without a call (SPEC A20). */
const shedScrapers = new Map<string, number>()
const scrapesPauseSeconds = 600

function metricsShed(): Response {
  const detail = "the witness sheds its metrics to save quota, or cannot store its alerts; scrape the agents"
  return refusal("rate-limited", detail, { "retry-after": String(scrapesPauseSeconds) })
}

// The object checks the credential in the call that reads the metrics, which halves the cost of a scrape.
app.get("/v1/clusters/:cluster/metrics", async (context) => {
  const cluster = context.req.param("cluster")
  const bearer = bearerOf(context.req.header("authorization"))
  const scraper = `${cluster} ${await hashOf(bearer ?? "")}`
  if ((shedScrapers.get(scraper) ?? 0) > readClock()) return metricsShed()
  let scraped: { readonly described?: string } | undefined
  const authorized = await authorize(context.env, cluster, bearer, async (object, credential) => {
    const answer = await scrapeObject(object, credential)
    scraped = answer
    return answer?.granted
  })
  if (authorized.kind === "error") return refusal(authorized.error)
  scraped ??= await askCluster(context.env, cluster, (object) => scrapeObject(object))
  if (scraped === undefined) return refusal("unknown-cluster")
  const { described } = scraped
  if (described === undefined) {
    shedScrapers.set(scraper, readClock() + 1_000 * scrapesPauseSeconds)
    return metricsShed()
  }
  return new Response(exposition(witnessMetrics(described)), { headers: { "content-type": expositionType } })
})

// All routes below need a credential.
app.use("/v1/clusters/:cluster/*", async (context, next) => {
  const cluster = context.req.param("cluster")
  const credential = bearerOf(context.req.header("authorization")) ?? ""
  let authorized = await authorize(context.env, cluster, credential)
  const isRegistration = context.req.method === "PUT" && context.req.path.split("/").length === 4
  if (authorized.kind === "error" && isRegistration) {
    const doubt = await doubtInvitation(context.env, authorized.error, credential)
    if (doubt !== undefined) return refusal(doubt)
    // Another isolate may just have made the invitation the cluster's credential.
    if (await lookUp(context.env, cluster)) authorized = await authorize(context.env, cluster, credential)
    if (authorized.kind === "error" && authorized.error === "credential-invalid") {
      context.set("invitation", credential)
      return next()
    }
  }
  if (authorized.kind === "error") return refusal(authorized.error)
  context.set("scope", authorized.value.scope)
  context.set("name", authorized.value.name)
  return next()
})

for (const { method, path, scope, body: expected, command } of apiRoutes) {
  app.on(
    method.toUpperCase(),
    `/v1/clusters/:cluster${path.replaceAll(/\{(\w+)\}/g, ":$1")}`,
    async (context) => {
      if (!reaches(context.get("scope"), scope)) return refusal("scope-too-small", `it needs scope ${scope}`)
      const body = await readApiBody(context.req.raw, expected)
      if (body.kind === "error") return refusal(body.error.reason, body.error.detail)
      const request = { path: context.req.param(), query: queryOf(context.req), body: body.value }
      const { cluster = "" } = request.path
      const answer = await runCommand(context.env, cluster, command(request), context.get("name"))
      if (answer === undefined) return refusal("unknown-cluster")
      return answer.kind === "refused" ? refusal(answer.reason, answer.detail) : json(answer.body)
    },
  )
}

app.put("/v1/clusters/:cluster", async (context) => {
  const cluster = context.req.param("cluster")
  const invitation = context.get("invitation")
  if (invitation === undefined && !reaches(context.get("scope"), "admin"))
    return refusal("scope-too-small", "it needs scope admin")
  const keys = await readWitnessKeys(context.env)
  if (keys.kind === "error") return refusal(keys.error)
  const body = await readJsonBody(context.req.raw)
  if (body.kind === "error") return refusal(body.error)
  const parsed = parseConfiguration(body.value)
  if (parsed.kind === "error") return refusal("configuration-malformed", parsed.error.detail)
  const claim = invitation === undefined ? undefined : await claimInvitation(context.env, cluster, invitation)
  if (claim?.kind === "error") return refusal(claim.error.reason, claim.error.detail)
  const place = await placeForRegistration(context.env, cluster, queryOf(context.req), nearOf(context))
  if (place.kind === "error") return refusal(place.error.reason, place.error.detail)
  const by = claim?.value ?? context.get("name")
  const answer = await register(context.env, { cluster, place: place.value, text: body.value }, by)
  if (answer.kind === "refused") return refusal(answer.reason, answer.detail)
  await lookUp(context.env, cluster)
  const { witness, created } = answer
  const { location, jurisdiction, near } = place.value
  const described = {
    cluster,
    witness,
    public_key: keys.value[0].publicKey,
    created,
    location,
    jurisdiction,
    near,
  }
  return json(JSON.stringify(described), created ? 201 : 200)
})

app.delete("/v1/clusters/:cluster", async (context) => {
  const cluster = context.req.param("cluster")
  if (!reaches(context.get("scope"), "admin")) return refusal("scope-too-small", "it needs scope admin")
  const removed = await askCluster(
    context.env,
    cluster,
    async (object) => (await object.remove()) || undefined,
  )
  if (removed === undefined) return refusal("unknown-cluster")
  await registryOf(context.env).unregisterCluster(cluster)
  return json(JSON.stringify({ cluster, deleted: true }))
})

app.get("/v1/clusters/:cluster", async (context) => {
  const cluster = context.req.param("cluster")
  const described = await askCluster(context.env, cluster, async (object) => await object.describe())
  return described === undefined ? refusal("unknown-cluster") : json(described)
})

app.get("/v1/clusters/:cluster/events", async (context) => {
  const page = pageOf(queryOf(context.req), eventsPerPageMax)
  const described = await askCluster(
    context.env,
    context.req.param("cluster"),
    async (object) => await object.describeEvents(page),
  )
  return described === undefined ? refusal("unknown-cluster") : json(described)
})

app.post("/v1/clusters/:cluster/move", async (context) => {
  const cluster = context.req.param("cluster")
  if (!reaches(context.get("scope"), "admin")) return refusal("scope-too-small", "it needs scope admin")
  const moving = moveCluster(context.env, cluster, queryOf(context.req), nearOf(context))
  // Cloudflare cancels a request when its client disconnects, and a half-finished move leaves no witness.
  context.executionCtx.waitUntil(Promise.allSettled([moving]))
  const moved = await moving
  if (moved.kind === "error") return refusal(moved.error.reason, moved.error.detail)
  const { location, jurisdiction, near } = moved.value
  return json(JSON.stringify({ cluster, moved: true, location, jurisdiction, near }))
})

refuseOtherMethods(app.routes)

app.get("/", (context) => context.redirect("/dashboard/"))
// Cloudflare serves these files without invoking the Worker.
app.get("/assets/*", async (context) => assetOf(context.env.ASSETS, context.req.url))
const dashboard = createDashboard(async (environment, cluster, credential) => {
  const granted = await authorize(environment, cluster, credential)
  return granted.kind === "ok" ? granted.value : undefined
})
app.all("/dashboard/*", ({ req, env }) => dashboard.fetch(req.raw, env))

app.notFound(() => refusal("not-found"))

app.onError((error, context) => {
  console.error({ message: "a request failed", path: context.req.path, error: String(error) })
  const limit = exceededLimit(error)
  // Not the time until 00:00 UTC, because a change of the plan ends the refusals at once.
  return limit === undefined
    ? refusal("unavailable")
    : refusal("quota-exceeded", limit, { "retry-after": "60" })
})

interface Granted {
  readonly scope: Scope
  readonly name: string
}

/** The permissions of a credential. The deployment's own credential has scope admin in every cluster. */
async function authorize(
  environment: Environment<ClusterWitness>,
  cluster: string,
  credential: string | undefined,
  check = async (object: ClusterStub, own: string): Promise<Authorization | undefined> =>
    await object.authorize(own),
): Promise<Result<Granted, RequestReason>> {
  if (credential === undefined || credential === "") return err("credential-missing")
  const operator = await isOperator(credential, environment.OPERATOR_CREDENTIAL_SHA256)
  if (operator.kind === "error") return operator
  if (!operator.value && !(await isListed(environment, cluster, credential))) return err("credential-invalid")
  if (!requests.allows(cluster, requestLimit, readClock())) return err("rate-limited")
  if (operator.value) return ok({ scope: "admin", name: "operator" })
  const granted = await askCluster(environment, cluster, (object) => check(object, credential))
  if (granted?.kind === "granted") return ok(granted)
  // The credential has expired or was revoked since this isolate read it.
  await lookUp(environment, cluster)
  return err("credential-invalid")
}

/** Whether the registry lists this credential for the cluster, or has no list yet. */
async function isListed(
  environment: Environment<ClusterWitness>,
  cluster: string,
  credential: string,
): Promise<boolean> {
  if (!isClusterCredential(credential) || !clusterNamePattern.test(cluster)) return false
  const hash = await hashOf(credential)
  const lists = async ({ access }: Listed): Promise<boolean> => access?.credentials.includes(hash) ?? true
  return (await checkAccess(environment, cluster, lists, (fits) => fits)) ?? false
}

/** Higher than for other lists, because events are cheap to list. */
const eventsPerPageMax = 1_000
/** Each cluster takes two requests, and the free plan allows fifty. */
const clustersPerPageMax = 20

/** The airport code of the data centre that received the request. */
function nearOf(context: Context<Variables>): string | undefined {
  const near: unknown = context.req.raw.cf?.colo
  return typeof near === "string" && /^[A-Z]{3}$/.test(near) ? near : undefined
}

/** Responds with 405 to unsupported methods on known paths. */
function refuseOtherMethods(routes: readonly RouterRoute[]): void {
  const specific = routes.filter(({ method }) => method !== "ALL")
  for (const [path, known] of Map.groupBy(specific, (route) => route.path)) {
    const allow = known.map(({ method }) => method).join(", ")
    app.all(path, () => refusal("method-not-allowed", `it supports ${allow}`, { allow }))
  }
}

export default {
  fetch: app.fetch,
  scheduled: ({ cron }, environment) => visitClusters(environment, cron === "embedded"),
} satisfies ExportedHandler<Environment<ClusterWitness>>
