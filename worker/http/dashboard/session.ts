/**
 * Dashboard authentication. Users either sign in with a credential, which the browser stores in an encrypted
 * cookie that scripts cannot read, or come through Cloudflare Access, whose token identifies them.
 *
 * The cookie is `SameSite=Lax`, so that a link in a notification opens its page. No GET changes anything, and
 * all other requests must carry this Worker's origin.
 */
import * as jose from "jose"
import * as v from "valibot"
import type { ClusterWitness } from "../../cluster/cluster.ts"
import type { SessionId } from "../../cluster/dashboard/sessions.ts"
import { readClock } from "../../common/clock.ts"
import type { Environment } from "../../common/environment.ts"
import { type Scope, scopes } from "../../common/scopes.ts"
import { openText, readKeyRing, sealText } from "../../portable/alerts/sealing.ts"
import { askCluster, registryOf } from "../clusters.ts"

const cookieName = "quorumbeat-session"
/** Long enough for a night shift. */
const sessionMs = 12 * 3_600_000
const context = "session of the dashboard"

/** The contents of the cookie. */
export interface Session {
  readonly id: SessionId
  readonly user: string
  readonly credential: string
  /** The cluster that the user signed in to. With the deployment's own credential: the first one. */
  readonly cluster: string
}

const sessionSchema = v.object({
  id: v.custom<SessionId>((id) => typeof id === "string"),
  user: v.string(),
  credential: v.string(),
  cluster: v.string(),
  ends_ms: v.number(),
})

/** `undefined` if the witness has no key to encrypt it with. */
export async function cookieOf(
  { RECEIVER_KEY, WITNESS_KEY }: Environment,
  session: Omit<Session, "id">,
  isSecure: boolean,
): Promise<string | undefined> {
  const ring = await readKeyRing(RECEIVER_KEY, WITNESS_KEY)
  if (ring.kind === "error") return undefined
  const ends_ms = readClock() + sessionMs
  const text = JSON.stringify({ ...session, id: `${ends_ms}-${crypto.randomUUID()}`, ends_ms })
  return cookie(await sealText(ring.value, text, context), sessionMs / 1_000, isSecure)
}

export function endedCookie(isSecure: boolean): string {
  return cookie("", 0, isSecure)
}

function cookie(value: string, seconds: number, isSecure: boolean): string {
  const secure = isSecure ? "; Secure" : ""
  return `${cookieName}=${value}; Path=/dashboard; Max-Age=${seconds}; HttpOnly; SameSite=Lax${secure}`
}

/** The objects must still confirm that the user has not signed out. */
export async function sessionOf(
  { RECEIVER_KEY, WITNESS_KEY }: Environment,
  cookies: string | undefined,
): Promise<Session | undefined> {
  const sealed = cookies
    ?.split(/; */)
    .find((each) => each.startsWith(`${cookieName}=`))
    ?.slice(cookieName.length + 1)
  const ring = sealed === undefined ? undefined : await readKeyRing(RECEIVER_KEY, WITNESS_KEY)
  if (sealed === undefined || ring?.kind !== "ok") return undefined
  const opened = await openText(ring.value, sealed, context)
  if (opened.kind === "error") return undefined
  const session = v.safeParse(sessionSchema, JSON.parse(opened.value))
  if (!session.success || ended.has(session.output.id)) return undefined
  return session.output.ends_ms > readClock() ? session.output : undefined
}

/** Sessions that this isolate knows to have ended, so that their cookies wake no object. */
const ended = new Set<SessionId>()
const endedMax = 10_000

function noteEnded(id: SessionId): void {
  if (ended.size >= endedMax) ended.clear()
  ended.add(id)
}

/** Asks the registry. */
export async function isSignedOut(environment: Environment<ClusterWitness>, id: SessionId): Promise<boolean> {
  const isEnded = await registryOf(environment).isSignedOut(id)
  if (isEnded) noteEnded(id)
  return isEnded
}

/** If this throws, some clusters may still serve the session. It can be repeated. */
export async function signOut(environment: Environment<ClusterWitness>, id: SessionId): Promise<void> {
  const clusters: readonly string[] = await registryOf(environment).signOut(id)
  await Promise.all(
    clusters.map((cluster) =>
      askCluster(environment, cluster, async (object) => await object.endSession(id)),
    ),
  )
  noteEnded(id)
}

export interface AccessUser {
  readonly user: string
  readonly scope: Scope
}

/** Cached between requests, because Cloudflare rotates its keys only every six weeks. */
const keySets = new Map<string, ReturnType<typeof jose.createRemoteJWKSet>>()

/** `undefined` if Access is not set up, or did not authorize this request. */
export async function accessUserOf(
  { ACCESS_TEAM, ACCESS_AUDIENCE, ACCESS_SCOPE }: Environment,
  token: string | undefined,
): Promise<AccessUser | undefined> {
  if (!ACCESS_TEAM || !ACCESS_AUDIENCE || token === undefined) return undefined
  const issuer = `https://${ACCESS_TEAM}.cloudflareaccess.com`
  const keys = keySets.get(issuer) ?? jose.createRemoteJWKSet(new URL(`${issuer}/cdn-cgi/access/certs`))
  keySets.set(issuer, keys)
  try {
    const { payload } = await jose.jwtVerify(token, keys, {
      issuer,
      audience: ACCESS_AUDIENCE,
      algorithms: ["RS256"],
      requiredClaims: ["exp"],
    })
    const user = payload.email ?? payload.common_name
    if (typeof user !== "string" || user === "") return undefined
    return { user, scope: scopes.find((scope) => scope === ACCESS_SCOPE) ?? "read" }
  } catch {
    // Not signed by Access, for another application, or expired.
    return undefined
  }
}
