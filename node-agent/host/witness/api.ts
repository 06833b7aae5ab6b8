/** The command line's client for the witness's operator API. Each error is one line that says what to do. */
import type { GenericSchema } from "valibot"
import { parseJson } from "../../../protocol/json.ts"
import { err, ok, type Result, reasonOf } from "../../../protocol/result.ts"
import { after, millis } from "../../../protocol/units.ts"
import type { PostFault } from "../../status/report/witness-faults.ts"
import { pathAdvice } from "../../status/verdict/advice/path-advice.ts"
import { addressFileName, storedLookup } from "../http/addresses.ts"
import { certificateAdvice } from "../http/certificate-fault.ts"
import type { Trust } from "../http/dialer.ts"
import { type HttpAnswer, HttpClient } from "../http/http-post.ts"
import { monotonicNow } from "../kernel/clock.ts"
import { waitingFor } from "../kernel/waiting/progress.ts"
import { checkAnswer } from "./answers.ts"
import { isPinned } from "./certificate-pin.ts"
import { edgeFault } from "./edge-fault.ts"

export interface WitnessApi {
  /** URL of the deployment. */
  readonly url: string
  /** For a witness on this machine: where requests go instead, because `url` may lead to a NAT. */
  readonly localUrl?: string | undefined
  readonly cluster: string
  readonly credential: string
  /** The witness's key, which also vouches for a self-signed certificate. */
  readonly publicKey?: string | undefined
}

/** For requests that are not about one cluster. */
export type WitnessAccess = Omit<WitnessApi, "cluster"> & { readonly cluster?: string | undefined }

export interface ApiCall {
  readonly method: "GET" | "POST" | "PUT" | "DELETE"
  /** Relative to the cluster's path, unless it begins with `/v1/`. */
  readonly path: string
  readonly body?:
    | { readonly type: "json"; readonly value: object }
    | { readonly type: "toml"; readonly text: string }
  /** In ms. */
  readonly timeout?: number
}

/** In ms. Testing a receiver may take two attempts of 20 seconds each. */
const defaultTimeout = 50_000
const bytesMax = 64 * 1024 * 1024
/** Those of the agent and of `qnetd`, in their default state directories. */
const defaultAddressFiles = ["/var/lib/quorumbeat", "/var/lib/quorumbeat/qnetd"].map(
  (folder) => `${folder}/${addressFileName}`,
)
/** How long a command tries the stored addresses before it asks the name server. */
const storedAddressTimeout = millis(3_000)

/** Returns the parsed JSON response. */
export async function callWitness(api: WitnessAccess, call: ApiCall): Promise<Result<unknown, string>> {
  const answer = await askWitness(api, call)
  if (answer.kind === "error") return answer
  const { url, status, isOk, text } = answer.value
  if (!isOk) return err(refusalOf(status, text))
  const value = parseJson(text)
  if (value !== undefined) return ok(value)
  return err(`${url}: expected JSON from the witness, found ${text.trim().slice(0, 100)}`)
}

/** Like `callWitness`, for a command that uses fields of the response. */
export async function readWitness<T>(
  api: WitnessAccess,
  call: ApiCall,
  schema: GenericSchema<unknown, T>,
): Promise<Result<T, string>> {
  const answer = await callWitness(api, call)
  return answer.kind === "ok" ? checkAnswer(schema, answer.value) : answer
}

export interface WitnessAnswer {
  readonly url: string
  readonly status: number
  readonly isOk: boolean
  readonly text: string
  /** The names are in lower case. */
  readonly headers: Readonly<Record<string, string>>
}

/** Returns the response regardless of its status. An error means that there was no response. */
export async function askWitness(
  { url: publicUrl, localUrl, cluster = "", credential, publicKey }: WitnessAccess,
  { method, path, body, timeout = defaultTimeout }: ApiCall,
  redirect: "error" | "follow" = "error",
): Promise<Result<WitnessAnswer, string>> {
  const parent = path.startsWith("/v1/") ? "" : `/v1/clusters/${encodeURIComponent(cluster)}`
  const url = `${(localUrl ?? publicUrl).replace(/\/+$/, "")}${parent}${path}`
  const type = body === undefined ? {} : { "content-type": `application/${body.type}` }
  const content = body === undefined ? null : body.type === "json" ? JSON.stringify(body.value) : body.text
  const headers = { authorization: bearer(credential), ...type }
  return fetchWitness(url, { method, headers, body: content, redirect, publicKey, timeout })
}

/** Each character of a header is sent as one byte, and the witness reads them as UTF-8. */
export function bearer(credential: string): string {
  return `Bearer ${Buffer.from(credential).toString("latin1")}`
}

export interface CommandRequest {
  readonly method: string
  /** The names are in lower case. */
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string | Uint8Array | null
  /** The witness's key, which also vouches for a self-signed certificate. */
  readonly publicKey?: string | undefined
  /** `follow`: only within the same server, so that no credential goes elsewhere. */
  readonly redirect?: "error" | "follow"
  /** In ms. */
  readonly timeout?: number
  readonly addressFiles?: readonly string[]
}

/** One request of a command. A refusal by a proxy or by Cloudflare's edge is an error, with advice. */
export async function fetchWitness(
  url: string,
  request: CommandRequest,
): Promise<Result<WitnessAnswer, string>> {
  const client = await clientFor(url, request)
  try {
    const answer = await waitingFor(`${URL.parse(url)?.host ?? "the witness"} to answer`, () =>
      askFollowing(client, url, request),
    )
    if (answer.kind === "error") return err(`${url}: cannot be reached: ${faultText(answer.error, client)}`)
    const { status, headers, body: text } = answer.value
    const edge = edgeFault(answer.value)
    if (edge !== undefined) return err(`${url}: ${adviceText(edge)}`)
    if (status >= 300 && status < 400 && headers.location !== undefined)
      return err(`${url}: redirects to ${headers.location.slice(0, 200)}; use the server's own URL`)
    return ok({ url, status, isOk: status >= 200 && status < 300, text, headers })
  } catch (cause) {
    return err(`${url}: cannot be requested: ${reasonOf(cause)}`)
  } finally {
    client.close()
  }
}

/**
 * Prefers the addresses that this node has stored, because its name server may have failed with another node.
 * No lookup runs beside them: it cannot be cancelled, and would keep the command from exiting.
 */
async function clientFor(
  url: string,
  { publicKey, addressFiles = defaultAddressFiles, timeout = defaultTimeout }: CommandRequest,
): Promise<HttpClient> {
  const trust: Trust = publicKey === undefined ? {} : { isPinned: (each) => isPinned(each, [publicKey]) }
  const target = URL.parse(url)
  // Only TLS notices that an old address now belongs to another server.
  const lookup = target?.protocol === "https:" ? storedLookup(addressFiles) : undefined
  if (target === null || lookup === undefined) return new HttpClient(trust)
  const client = new HttpClient({ ...trust, lookup, proxyLookup: lookup })
  if ((await client.connect(target, millis(Math.min(timeout, storedAddressTimeout)))) === undefined)
    return client
  client.close()
  return new HttpClient(trust)
}

async function askFollowing(
  client: HttpClient,
  url: string,
  { method, headers = {}, body, redirect, timeout = defaultTimeout }: CommandRequest,
): Promise<Result<HttpAnswer, PostFault>> {
  // With a string as the body, Node would encode the bytes of `bearer` as UTF-8 again.
  const question = { method, url, headers, body: Buffer.from(body ?? ""), bytesMax }
  const deadline = after(monotonicNow(), millis(timeout))
  const answer = await client.ask(question, deadline)
  if (answer.kind === "error" || redirect !== "follow") return answer
  const next = URL.parse(answer.value.headers.location ?? "", url)
  const isMoved = [301, 302, 307, 308].includes(answer.value.status) && edgeFault(answer.value) === undefined
  return isMoved && next?.origin === new URL(url).origin
    ? await client.ask({ ...question, url: next.href }, deadline)
    : answer
}

function faultText(fault: PostFault, { refusedNames = "none" }: HttpClient): string {
  if (fault === "certificate-wrong-name") return `altnames: ${refusedNames}; ${certificateAdvice[fault]}`
  if (isKeyOf(certificateAdvice, fault)) return certificateAdvice[fault]
  if (isKeyOf(pathAdvice, fault)) return adviceText(fault)
  if (fault === "unreachable" || fault === "connection-refused" || fault.startsWith("network-"))
    return `${fault.replace("-", " ")}; check that the witness is running, and the route and firewall`
  return fault === "tls" ? "the TLS handshake failed" : fault.replaceAll("-", " ")
}

function adviceText(fault: keyof typeof pathAdvice): string {
  return `${pathAdvice[fault].means} ${pathAdvice[fault].advice}`
}

function isKeyOf<Table extends object>(table: Table, key: PropertyKey): key is keyof Table {
  return key in table
}

/** Room for all errors of a rules file. */
const messageCharactersMax = 16_384

/** The witness's error message, as one line. */
export function refusalOf(status: number, text: string): string {
  const message = parseJson<{ error?: { message?: unknown } }>(text)?.error?.message
  if (typeof message === "string") return message.slice(0, messageCharactersMax)
  return `status ${status}: ${text.trim().slice(0, 300)}`
}
