/** The routes that issue, list and revoke invitations, and the registration of a cluster with one. */
import { Hono } from "hono"
import * as v from "valibot"
import type { Result } from "../../protocol/result.ts"
import { wallTime } from "../../protocol/units.ts"
import type { ClusterWitness, ConfigureAnswer } from "../cluster/cluster.ts"
import { hashOf, idOf } from "../cluster/credentials.ts"
import type { Invitation, InvitationAnswer, InvitationCommand } from "../cluster/invitations.ts"
import { invitationSchema, redemptionSchema } from "../common/admin-commands.ts"
import { readClock } from "../common/clock.ts"
import type { Environment } from "../common/environment.ts"
import type { RequestReason } from "../common/errors.ts"
import type { Place } from "../common/place.ts"
import { json, refusal } from "./answers.ts"
import { readApiBody } from "./body.ts"
import { askCluster, lookUp, objectAt, registryOf } from "./clusters.ts"
import { runCommand } from "./commands.ts"
import { bearerOf, isGenuine, mintCredential } from "./credential.ts"
import { RateLimiter, requestLimit } from "./rate-limit.ts"
import { readWitnessKeys } from "./signing.ts"

type Deployment = Environment<ClusterWitness>

/** Succeeds only for the operator's credential. */
type AuthorizeOperator = (
  deployment: Deployment,
  credential: string | undefined,
) => Promise<Result<unknown, RequestReason>>

export function invitationRoutes(authorize: AuthorizeOperator): Hono<{ Bindings: Deployment }> {
  const app = new Hono<{ Bindings: Deployment }>()

  app.get("/v1/clusters", async ({ req, env }) => {
    const credential = bearerOf(req.header("authorization")) ?? ""
    const operator = await authorize(env, credential)
    if (operator.kind === "ok") return answer({ clusters: await registryOf(env).registeredClusters() })
    const doubt = await doubtInvitation(env, operator.error, credential)
    if (doubt !== undefined) return refusal(doubt)
    return describeReach(env, credential)
  })

  app.post("/v1/invitation/accept", async ({ req, env }) => {
    const credential = bearerOf(req.header("authorization")) ?? ""
    const operator = await authorize(env, credential)
    if (operator.kind === "ok") return refusal("credential-invalid", "it is not an invitation")
    const doubt = await doubtInvitation(env, operator.error, credential)
    if (doubt !== undefined) return refusal(doubt)
    const refused = await accept(env, credential)
    return refused === undefined ? describeReach(env, credential) : refusal(refused)
  })

  app.post("/v1/invitation/redeem", async ({ req, env }) => {
    const secret = bearerOf(req.header("authorization")) ?? ""
    const doubt = await doubtInvitation(
      env,
      secret === "" ? "credential-missing" : "credential-invalid",
      secret,
    )
    if (doubt !== undefined) return refusal(doubt)
    const body = await readApiBody(req.raw, { kind: "json", schema: redemptionSchema })
    if (body.kind === "error") return refusal(body.error.reason, body.error.detail)
    const keys = await readWitnessKeys(env)
    if (keys.kind === "error") return refusal(keys.error)
    const holder = await holderOf(secret)
    // The same request gives the same credential, so a client can repeat it if the answer was lost.
    const seed = await hashOf(secret + v.parse(redemptionSchema, body.value).nonce)
    const credential = await mintCredential(keys.value, holder.id + seed)
    const redeemed = await run(env, { kind: "redeem", ...holder, nextHash: await hashOf(credential) })
    if (redeemed.kind === "error") return refusal(redeemed.error.reason)
    return answer({ credential: redeemed.value.hash === holder.hash ? secret : credential })
  })

  app.use("/v1/invitations/*", async ({ req, env }, next) => {
    const operator = await authorize(env, bearerOf(req.header("authorization")))
    if (operator.kind === "ok") return next()
    const isOther = operator.error === "credential-invalid"
    return refusal(operator.error, isOther ? "it needs the operator's credential" : undefined)
  })

  app.post("/v1/invitations", async ({ req, env }) => {
    const body = await readApiBody(req.raw, { kind: "json", schema: invitationSchema })
    if (body.kind === "error") return refusal(body.error.reason, body.error.detail)
    const { cluster, expires_in_days: days } = v.parse(invitationSchema, body.value)
    const keys = await readWitnessKeys(env)
    if (keys.kind === "error") return refusal(keys.error)
    const credential = await mintCredential(keys.value)
    const createdAt = readClock()
    const invitation: Invitation = {
      ...(await holderOf(credential)),
      state: "unused",
      cluster,
      isNamed: cluster !== undefined,
      ...(req.query("once") === "true" && { redemption: "required" }),
      createdAt,
      expiresAt: wallTime(createdAt + days * 86_400_000),
    }
    const issued = await run(env, { kind: "issue", invitation })
    if (issued.kind === "error") return refusal(issued.error.reason)
    return answer({ ...describe(invitation), credential }, 201)
  })

  app.get("/v1/invitations", async ({ env }) => {
    const open: readonly Invitation[] = await registryOf(env).openInvitations()
    return answer({ invitations: open.map(describe) })
  })

  app.delete("/v1/invitations/:id", async ({ req, env }) => {
    const id = req.param("id")
    const revoked = await run(env, { kind: "revoke", id })
    if (revoked.kind === "error") return refusal(revoked.error.reason)
    const { cluster, state } = revoked.value
    const command = { to: "administration", command: { kind: "revoke-credential", id } } as const
    // The cluster does not have the credential if it was never used, or is already revoked.
    const there = cluster === undefined ? undefined : await runCommand(env, cluster, command, "operator")
    return answer({ revoked: id, cluster, changed: state !== "used" || there?.kind !== "refused" })
  })

  return app
}

const attempts = new RateLimiter()

/** For a credential that was refused for `reason`. Undefined if it is worth a call to the registry. */
export async function doubtInvitation(
  deployment: Deployment,
  reason: RequestReason,
  credential: string,
): Promise<RequestReason | undefined> {
  if (reason !== "credential-invalid" || !(await isGenuine(deployment, credential))) return reason
  return attempts.allows(idOf(credential) ?? "", requestLimit, readClock()) ? undefined : "rate-limited"
}

/** Binds the invitation to this name. Must precede anything else that a registration stores. */
export async function claimInvitation(
  deployment: Deployment,
  cluster: string,
  credential: string,
): Promise<InvitationAnswer> {
  return run(deployment, { kind: "claim", cluster, ...(await holderOf(credential)) })
}

/** Configures and lists the cluster. `by` names a credential, or is a claimed invitation that becomes one. */
export async function register(
  deployment: Deployment,
  { cluster, place, text }: { readonly cluster: string; readonly place: Place; readonly text: string },
  by: Invitation | string,
): Promise<ConfigureAnswer> {
  const configured: ConfigureAnswer = await objectAt(deployment, place).configure(cluster, text, by)
  if (configured.kind === "configured") await registryOf(deployment).registerCluster(cluster)
  if (typeof by === "string") return configured
  const holder = { id: by.id, hash: by.hash, cluster }
  if (configured.kind === "configured") await run(deployment, { kind: "use", ...holder })
  else if (configured.reason === "cluster-exists") await run(deployment, { kind: "release", ...holder })
  return configured
}

/** Makes an invitation for an existing cluster its credential. Other invitations stay as they are. */
async function accept(deployment: Deployment, credential: string): Promise<RequestReason | undefined> {
  const holder = await holderOf(credential)
  const shown = await run(deployment, { kind: "show", ...holder })
  if (shown.kind === "error") return shown.error.reason
  const { cluster, isNamed, state, redemption } = shown.value
  if (redemption === "required") return "invitation-not-redeemed"
  if (cluster === undefined || !isNamed || state === "used") return undefined
  const outcome = await askCluster(deployment, cluster, async (object) => await object.admit(shown.value))
  if (outcome !== "accepted") return outcome
  await run(deployment, { kind: "use", cluster, ...holder })
  return undefined
}

async function describeReach(deployment: Deployment, credential: string): Promise<Response> {
  const shown = await run(deployment, { kind: "show", ...(await holderOf(credential)) })
  if (shown.kind === "error") return refusal(shown.error.reason)
  const { cluster, state, hash } = shown.value
  const listed = cluster === undefined ? undefined : await lookUp(deployment, cluster)
  if (listed?.access?.credentials.includes(hash)) return answer({ clusters: [cluster] })
  if (state === "used") return refusal("invitation-invalid")
  return answer({ clusters: [], invitation: describe(shown.value) })
}

function describe({ id, cluster, createdAt, expiresAt }: Invitation): object {
  return { id, cluster, created_at_ms: createdAt, expires_at_ms: expiresAt }
}

async function holderOf(credential: string): Promise<Pick<Invitation, "id" | "hash">> {
  return { id: idOf(credential) ?? "", hash: await hashOf(credential) }
}

async function run(deployment: Deployment, command: InvitationCommand): Promise<InvitationAnswer> {
  return await registryOf(deployment).invitation(command)
}

function answer(body: object, status: 200 | 201 = 200): Response {
  return json(JSON.stringify(body), status)
}
