/** A client for Cloudflare's REST API. A refusal ends the command with Cloudflare's message and advice. */
import { randomBytes } from "node:crypto"
import { setTimeout as sleep } from "node:timers/promises"
import * as v from "valibot"
import { waitingFor } from "../../../host/kernel/waiting/progress.ts"
import { CommandFailure, exitStatus, usageFailure } from "../../../host/output.ts"
import { fetchWitness } from "../../../host/witness/api.ts"

export interface Call {
  /** Completes the sentence "cannot ...". */
  readonly purpose: string
  readonly method?: "POST" | "PUT" | "DELETE"
  readonly path: string
  readonly body?: Body
  readonly headers?: Readonly<Record<string, string>>
  /** Set for a call that may have taken effect although its response was lost. */
  readonly isUnsafeToRepeat?: true
  /** For an error code without advice of its own. */
  readonly advice?: string
}

interface Body {
  readonly type: string
  readonly text: string
}

export interface Part extends Body {
  readonly name: string
  readonly isFile: boolean
}

export function json(value: unknown): Body {
  return { type: "application/json", text: JSON.stringify(value) }
}

export function multipart(parts: readonly Part[]): Body {
  const boundary = randomBytes(24).toString("hex")
  const encoded = parts.map(({ name, isFile, type, text }) => {
    const file = isFile ? `; filename="${name}"\r\nContent-Type: ${type}` : ""
    return `--${boundary}\r\nContent-Disposition: form-data; name="${name}"${file}\r\n\r\n${text}\r\n`
  })
  return { type: `multipart/form-data; boundary=${boundary}`, text: `${encoded.join("")}--${boundary}--\r\n` }
}

export class Refusal extends CommandFailure {
  /** Cloudflare's error codes. */
  readonly codes: readonly number[]

  constructor(message: string, codes: readonly number[] = []) {
    super(exitStatus.failed, message)
    this.codes = codes
  }
}

const again = "run this command again, which continues where it stopped"
const tokenAdvice =
  "check that the token is complete, has not expired, and has the permissions Workers Scripts Edit and " +
  "Account Settings Read for this account. With roles, creating a Worker needs the role Workers Admin"

const adviceByCode: Readonly<Record<number, string>> = {
  6003: tokenAdvice,
  9106: tokenAdvice,
  9109: tokenAdvice,
  10000: tokenAdvice,
  10021:
    "Cloudflare did not accept the Worker's code, and an existing Worker is unchanged. Reinstall " +
    "Quorumbeat, and report the message if it persists",
  10031: `the workers.dev subdomain is taken; ${again}`,
  10034: `verify the account's e-mail address with the link that Cloudflare sent to it, then ${again}`,
  10063: `open Workers & Pages in Cloudflare's dashboard, which creates a workers.dev subdomain, then ${again}`,
}

const envelope = v.object({
  success: v.boolean(),
  result: v.optional(v.unknown()),
  errors: v.nullish(v.array(v.object({ code: v.optional(v.number(), 0), message: v.string() })), []),
})

/** In ms, before the second and the third attempt. */
const retryDelays = [500, 2_000]

/** The address of the API, which wrangler reads from the same variable. */
export function apiBase(): string {
  const base = process.env.CLOUDFLARE_API_BASE_URL || "https://api.cloudflare.com/client/v4"
  const url = URL.parse(base)
  const isLocal = url?.protocol === "http:" && ["127.0.0.1", "[::1]", "localhost"].includes(url.hostname)
  if (url?.protocol !== "https:" && !isLocal)
    throw usageFailure("CLOUDFLARE_API_BASE_URL: expected an https:// URL, because it is sent the API token")
  return base.replace(/\/+$/, "")
}

export class Cloudflare {
  readonly #base: string
  readonly #token: string

  constructor(base: string, token: string) {
    this.#base = base
    this.#token = token
  }

  /** Returns the call's `result`. Throws a `Refusal`. */
  async call<T>(call: Call, schema: v.GenericSchema<unknown, T> = v.any()): Promise<T> {
    const { status, text } = await this.#send(call)
    const answer = v.safeParse(v.pipe(v.string(), v.parseJson(), envelope), text)
    const failure = `cannot ${call.purpose}`
    if (!answer.success) throw new Refusal(`${failure}: status ${status}; ${adviceFor(call, status, [])}`)
    const { success, result, errors } = answer.output
    if (!success) {
      const codes = errors.map(({ code }) => code)
      const said = errors.map(({ code, message }) => `${message.replaceAll(/\s+/g, " ")} (error ${code})`)
      const reason = said.join(", ") || `status ${status}`
      throw new Refusal(`${failure}: ${reason}; ${adviceFor(call, status, codes)}`, codes)
    }
    const read = v.safeParse(schema, result)
    if (read.success) return read.output
    const field = v.getDotPath(read.issues[0]) ?? "result"
    throw new Refusal(`${failure}: unexpected \`${field}\` in Cloudflare's response; try a newer Quorumbeat`)
  }

  /** Returns `undefined` if Cloudflare reports that there is no such thing. */
  async find<T>(call: Call, schema: v.GenericSchema<unknown, T>): Promise<T | undefined> {
    try {
      return await this.call(call, schema)
    } catch (cause) {
      if (cause instanceof Refusal && cause.codes.includes(10007)) return undefined
      throw cause
    }
  }

  async #send(call: Call): Promise<{ readonly status: number; readonly text: string }> {
    const { method = "GET", path, body } = call
    const type = body === undefined ? {} : { "content-type": body.type }
    const headers = { authorization: `Bearer ${this.#token}`, ...type, ...call.headers }
    const delays = call.isUnsafeToRepeat ? [] : [...retryDelays]
    for (;;) {
      const answer = await fetchWitness(this.#base + path, {
        method,
        headers,
        ...(body && { body: body.text }),
      })
      const delay = delays.shift()
      if (answer.kind === "ok" && (answer.value.status < 500 || delay === undefined)) return answer.value
      if (answer.kind === "error" && delay === undefined)
        throw new Refusal(`cannot ${call.purpose}: ${answer.error}; ${again}`)
      await waitingFor("Cloudflare to accept requests again", () => sleep(delay))
    }
  }
}

function adviceFor({ advice }: Call, status: number, codes: readonly number[]): string {
  const known = codes.map((code) => adviceByCode[code]).find((each) => each !== undefined)
  if (status === 429) return `the API allows 1,200 requests in five minutes; wait that long, then ${again}`
  if (known === tokenAdvice && advice !== undefined) return `${known}; ${advice}`
  return known ?? (status >= 500 ? again : (advice ?? ([401, 403].includes(status) ? tokenAdvice : again)))
}
