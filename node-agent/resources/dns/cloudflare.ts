/**
 * A zone at Cloudflare. One batch deletes the markers by their ids, changes the addresses and creates a new
 * marker. Batches are documented as all or nothing, so a stale id should make a late one fail. If not, the
 * owner's next check repairs the name.
 */
import * as v from "valibot"
import { parseAddress } from "../../../protocol/configuration/address.ts"
import { err, type Result } from "../../../protocol/result.ts"
import { after, millis } from "../../../protocol/units.ts"
import { readSecretLine } from "../../host/files/key.ts"
import { type HttpAnswer, HttpClient } from "../../host/http/http-post.ts"
import { monotonicNow, wallNow } from "../../host/kernel/clock.ts"
import { type Quota, RetryLater } from "../pointer.ts"
import { cloudflareApi, type DnsResource, markerName } from "./description.ts"
import { markerText, parseMarker, strayProblem } from "./marker.ts"
import { addressTypes, aliasProblem, quoted, type Reading, typeOf, type Wanted, type Zone } from "./zone.ts"

const envelope = v.object({
  success: v.boolean(),
  errors: v.nullish(v.array(v.object({ code: v.number(), message: v.string() })), []),
  result: v.optional(v.unknown()),
})

const records = v.array(
  v.object({
    id: v.string(),
    name: v.string(),
    type: v.string(),
    content: v.string(),
    ttl: v.number(),
    proxied: v.optional(v.boolean(), false),
  }),
)
type DnsRecord = v.InferOutput<typeof records>[number]

const noSuchRecord = 81044
/** The record to change is gone, or the one to create exists. */
const conflicts = [noSuchRecord, 81057, 81058]

/** In seconds. Cloudflare blocks all calls for five minutes once the limit is exceeded. */
const pauses = { rateLimit: 300, max: 3_600 }
const markerTtl = 60

/** The limit is for each user, whatever the zone or the token. */
export function cloudflareQuota({ cloudflareUrl: provider = cloudflareApi }: DnsResource): Quota {
  return { provider, requests: 1_200, period: millis(300_000), costs: { set: 3, check: 2, probe: 3 } }
}

interface Request {
  readonly method: string
  /** Follows `dns_records`. */
  readonly path: string
  readonly body?: object
  /** Error codes that are an answer rather than a failure. */
  readonly expected?: readonly number[]
  readonly signal: AbortSignal | undefined
}

export class Cloudflare implements Zone {
  readonly #config: DnsResource
  readonly #http = new HttpClient()

  constructor(config: DnsResource) {
    this.#config = config
  }

  async read(signal?: AbortSignal): Promise<Reading> {
    const { record } = this.#config
    const texts = (await this.#list(markerName(record), signal)).filter(({ type }) => type === "TXT")
    const named = await this.#list(record, signal)
    const present = named.filter(({ type }) => addressTypes.some((each) => each === type))
    // The API returns a text with or without quotes, as it was entered.
    const markers = texts.flatMap(({ content }) => parseMarker(content) ?? parseMarker(`"${content}"`) ?? [])
    if (markers.length < texts.length) throw new Error(strayProblem(record))
    return {
      markers,
      addresses: present.map((each) => ({
        address: addressOf(each),
        ttl: each.proxied ? undefined : each.ttl,
      })),
      replace: async (wanted, { signal, requireLease }) => {
        const body = batch(record, texts, present, wanted)
        requireLease()
        const { success } = await this.#send({
          method: "POST",
          path: "/batch",
          body,
          expected: conflicts,
          signal,
        })
        return success ? "replaced" : "outdated"
      },
      probe: (signal) => this.#probe(signal),
    }
  }

  /** Deletes a record that does not exist. Verifying the token would not prove its permission. */
  async #probe(signal?: AbortSignal): Promise<void> {
    await this.#send({ method: "DELETE", path: `/${"0".repeat(32)}`, expected: [noSuchRecord], signal })
  }

  localProblem(): string | undefined {
    const token = readToken(this.#config.secretsFile)
    return token.kind === "error" ? token.error : undefined
  }

  close(): void {
    this.#http.close()
  }

  async #list(name: string, signal: AbortSignal | undefined): Promise<readonly DnsRecord[]> {
    const { result } = await this.#send({ method: "GET", path: `?name.exact=${name}`, signal })
    const parsed = v.safeParse(records, result)
    // Records of other names must never end up in a batch.
    if (!parsed.success || parsed.output.some((each) => each.name.toLowerCase() !== name))
      throw new Error(`Cloudflare's API sent a malformed answer: expected the records of ${name}`)
    if (parsed.output.some(({ type }) => type === "CNAME")) throw new Error(aliasProblem(name))
    return parsed.output
  }

  async #send({
    method,
    path,
    body,
    expected = [],
    signal,
  }: Request): Promise<v.InferOutput<typeof envelope>> {
    const { cloudflareUrl = cloudflareApi, cloudflareZone, secretsFile, monitorTimeout } = this.#config
    const token = readToken(secretsFile)
    if (token.kind === "error") throw new Error(token.error)
    const answer = await this.#http.ask(
      {
        method,
        url: `${cloudflareUrl}/zones/${cloudflareZone}/dns_records${path}`,
        headers: { authorization: `Bearer ${token.value}`, "content-type": "application/json" },
        body: body === undefined ? "" : JSON.stringify(body),
        signal,
      },
      after(monotonicNow(), monitorTimeout),
    )
    if (signal?.aborted === true) throw new Error("cancelled")
    if (answer.kind === "error") throw new Error(`no valid answer from Cloudflare's API: ${answer.error}`)
    const { status } = answer.value
    const pause = pauseOf(answer.value)
    if (pause > 0) {
      const reason = `Cloudflare's API answers HTTP ${status} and asks for a pause of ${pause} s`
      throw new RetryLater(reason, millis(1_000 * pause))
    }
    const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), envelope), answer.value.body)
    if (!parsed.success) throw new Error(`Cloudflare's API sent a malformed answer (HTTP ${status})`)
    const { success, errors } = parsed.output
    if (success ? status < 300 : errors.some(({ code }) => expected.includes(code))) return parsed.output
    const detail = errors
      .slice(0, 1)
      .map(({ code, message }) => `: ${quoted(message, token.value)} (${code})`)
    const advice = [401, 403].includes(status)
      ? `; the token in ${secretsFile} needs the permission DNS Write for this zone`
      : ""
    throw new Error(`Cloudflare's API answers HTTP ${status}${detail.join("")}${advice}`)
  }
}

const addressOf = ({ content }: DnsRecord): string => parseAddress(content) ?? content

/** Changes spread one by one, so addresses are patched: a resolver could cache a deleted one as absent. */
function batch(name: string, markers: readonly DnsRecord[], present: readonly DnsRecord[], wanted: Wanted) {
  const { marker, addresses, ttl } = wanted
  const spare = present.filter((each) => !addresses.includes(addressOf(each)))
  const isProxied = present.some(({ proxied }) => proxied)
  const patches: object[] = []
  const posts: object[] = []
  for (const content of addresses) {
    const type = typeOf(content)
    const reused =
      present.find((each) => addressOf(each) === content) ?? spare.find((each) => each.type === type)
    if (reused === undefined)
      posts.push({ type, name, content, ...(isProxied ? { proxied: true } : { ttl }) })
    else patches.push({ id: reused.id, content, ...(reused.proxied ? {} : { ttl }) })
    if (reused !== undefined && spare.includes(reused)) spare.splice(spare.indexOf(reused), 1)
  }
  posts.push({ type: "TXT", name: markerName(name), content: markerText(marker), ttl: markerTtl })
  return { deletes: [...markers, ...spare].map(({ id }) => ({ id })), patches, posts }
}

/** In seconds. `Retry-After` is a number of seconds or a date (RFC 9110, 10.2.3). */
function pauseOf({ status, headers }: HttpAnswer): number {
  if (status !== 429 && status < 500) return 0
  const text = headers["retry-after"] ?? ""
  const seconds = /^\d+$/.test(text) ? Number(text) : Math.ceil((Date.parse(text) - wallNow()) / 1_000)
  if (Number.isNaN(seconds)) return status === 429 ? pauses.rateLimit : 0
  return Math.min(seconds, pauses.max)
}

function readToken(path: string): Result<string, string> {
  const line = readSecretLine(path)
  if (line.kind === "error" || /^[\w.~+/-]+=*$/.test(line.value)) return line
  return err(`${path}: expected a Cloudflare API token and nothing else`)
}
