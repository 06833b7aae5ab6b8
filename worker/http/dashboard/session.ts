/**
 * Dashboard authentication. Users either sign in with a credential, which the browser stores in an encrypted
 * cookie that scripts cannot read, or come through Cloudflare Access, whose token identifies them.
 */
import * as jose from "jose"
import * as v from "valibot"
import { openText, readKeyRing, sealText } from "../../alerts/sealing.ts"
import { readClock } from "../../common/clock.ts"
import type { Environment } from "../../common/environment.ts"
import { type Scope, scopes } from "../../common/scopes.ts"

const cookieName = "quorumbeat-session"
/** Long enough for a night shift. */
const sessionMs = 12 * 3_600_000
const context = "session of the dashboard"

/** The contents of the cookie. */
export interface Session {
  readonly user: string
  readonly credential: string
  /** The cluster that the user signed in to. With the deployment's own credential: the first one. */
  readonly cluster: string
}

const sessionSchema = v.object({
  user: v.string(),
  credential: v.string(),
  cluster: v.string(),
  ends_ms: v.number(),
})

/** `undefined` if the witness has no key to encrypt it with. */
export async function cookieOf(
  { RECEIVER_KEY, WITNESS_KEY }: Environment,
  session: Session,
  isSecure: boolean,
): Promise<string | undefined> {
  const ring = await readKeyRing(RECEIVER_KEY, WITNESS_KEY)
  if (ring.kind === "error") return undefined
  const text = JSON.stringify({ ...session, ends_ms: readClock() + sessionMs })
  return cookie(await sealText(ring.value, text, context), sessionMs / 1_000, isSecure)
}

export function endedCookie(isSecure: boolean): string {
  return cookie("", 0, isSecure)
}

function cookie(value: string, seconds: number, isSecure: boolean): string {
  const secure = isSecure ? "; Secure" : ""
  return `${cookieName}=${value}; Path=/dashboard; Max-Age=${seconds}; HttpOnly; SameSite=Strict${secure}`
}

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
  return session.success && session.output.ends_ms > readClock() ? session.output : undefined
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
      ...{ issuer, audience: ACCESS_AUDIENCE, algorithms: ["RS256"], requiredClaims: ["exp"] },
    })
    const user = payload.email ?? payload.common_name
    if (typeof user !== "string" || user === "") return undefined
    return { user, scope: scopes.find((scope) => scope === ACCESS_SCOPE) ?? "read" }
  } catch {
    // Not signed by Access, for another application, or expired.
    return undefined
  }
}
