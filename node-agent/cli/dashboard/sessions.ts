/**
 * Dashboard sessions: a browser signs in by opening a single-use link. Nothing is stored, so all sessions
 * end when the command exits.
 */
import { randomBytes, timingSafeEqual } from "node:crypto"

const cookieName = "quorumbeat-session"
/** Long enough for a night shift. */
const idleMax = 12 * 3_600_000

interface Session {
  readonly user: string
  readonly usedAt: number
}

export class Sessions {
  readonly #now: () => number
  readonly #isSecure: boolean
  /** The user of each unused link, by token. */
  readonly #links = new Map<string, string>()
  readonly #sessions = new Map<string, Session>()

  constructor(now: () => number, isSecure: boolean) {
    this.#now = now
    this.#isSecure = isSecure
  }

  /** Creates the token of a new link for a user. */
  invite(user: string): string {
    const token = secret()
    this.#links.set(token, user)
    return token
  }

  /** Returns the cookie of a new session. `undefined` if the link was used, or never existed. */
  open(token: string): string | undefined {
    const [known, user] = [...this.#links].find(([each]) => isSame(each, token)) ?? []
    if (known === undefined || user === undefined) return undefined
    this.#links.delete(known)
    const id = secret()
    this.#sessions.set(id, { user, usedAt: this.#now() })
    const secure = this.#isSecure ? "; Secure" : ""
    return `${cookieName}=${id}; Path=/; HttpOnly; SameSite=Strict${secure}`
  }

  /** The user of the session in these cookies, if it is valid. */
  userOf(cookies: string | undefined): string | undefined {
    const id = idIn(cookies)
    const session = id === undefined ? undefined : this.#sessions.get(id)
    if (id === undefined || session === undefined) return undefined
    if (this.#now() - session.usedAt > idleMax) {
      this.#sessions.delete(id)
      return undefined
    }
    this.#sessions.set(id, { ...session, usedAt: this.#now() })
    return session.user
  }

  /** Ends the session in these cookies. Returns the cookie that removes it from the browser. */
  close(cookies: string | undefined): string {
    this.#sessions.delete(idIn(cookies) ?? "")
    return `${cookieName}=; Path=/; Max-Age=0; HttpOnly; SameSite=Strict`
  }

  /** Like `userOf`, but does not count as use. */
  isOpen(cookies: string | undefined): boolean {
    return this.#sessions.has(idIn(cookies) ?? "")
  }
}

function idIn(cookies: string | undefined): string | undefined {
  return cookies?.split(/; */).flatMap((each) => {
    const [name, value = ""] = each.split("=")
    return name === cookieName ? [value] : []
  })[0]
}

function secret(): string {
  return randomBytes(24).toString("base64url")
}

function isSame(a: string, b: string): boolean {
  const first = Buffer.from(a)
  const second = Buffer.from(b)
  return first.length === second.length && timingSafeEqual(first, second)
}
