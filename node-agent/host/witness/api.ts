/** The command line's client for the witness's operator API. Each error is one line that says what to do. */
import { err, ok, type Result, reasonOf } from "../../../protocol/result.ts"
import { certificateAdvice, certificateFault } from "./certificate-fault.ts"

export interface WitnessApi {
  /** URL of the deployment. */
  readonly url: string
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
}

/** In ms. Testing a receiver may take two attempts of 20 seconds each. */
const timeout = 50_000

/** Returns the parsed JSON response. */
export async function callWitness(api: WitnessAccess, call: ApiCall): Promise<Result<unknown, string>> {
  const answer = await askWitness(api, call)
  if (answer.kind === "error") return answer
  const { url, status, isOk, text } = answer.value
  if (!isOk) return err(refusalOf(status, text))
  try {
    return ok(JSON.parse(text))
  } catch {
    return err(`${url}: expected JSON from the witness, found ${text.trim().slice(0, 100)}`)
  }
}

export interface WitnessAnswer {
  readonly url: string
  readonly status: number
  readonly isOk: boolean
  readonly text: string
}

/** Returns the response regardless of its status. An error means that there was no response. */
export async function askWitness(
  { url: base, cluster = "", credential }: WitnessAccess,
  { method, path, body }: ApiCall,
  redirect: "error" | "follow" = "error",
): Promise<Result<WitnessAnswer, string>> {
  const parent = path.startsWith("/v1/") ? "" : `/v1/clusters/${encodeURIComponent(cluster)}`
  const url = `${base.replace(/\/+$/, "")}${parent}${path}`
  const type = body === undefined ? {} : { "content-type": `application/${body.type}` }
  const content = body === undefined ? null : body.type === "json" ? JSON.stringify(body.value) : body.text
  const headers = { authorization: bearer(credential), ...type }
  return fetchWitness(url, { method, headers, body: content, redirect })
}

/** `fetch` sends each character of a header as one byte, and the witness reads them as UTF-8. */
export function bearer(credential: string): string {
  return `Bearer ${Buffer.from(credential).toString("latin1")}`
}

export async function fetchWitness(
  url: string,
  request: RequestInit,
): Promise<Result<WitnessAnswer, string>> {
  try {
    const response = await fetch(url, { ...request, signal: AbortSignal.timeout(timeout) })
    return ok({ url, status: response.status, isOk: response.ok, text: await response.text() })
  } catch (cause) {
    const detail = cause instanceof Error && cause.cause instanceof Error ? cause.cause : cause
    const fault = certificateFault(detail)
    const advice = fault === undefined ? "" : `; ${certificateAdvice[fault]}`
    return err(`${url}: cannot be reached: ${reasonOf(detail)}${advice}`)
  }
}

/** The witness's error message, as one line. */
export function refusalOf(status: number, text: string): string {
  try {
    const { error } = JSON.parse(text) as { error?: { message?: string } }
    if (typeof error?.message === "string") return error.message
  } catch {
    // Not JSON from the witness, for example an error page of a proxy.
  }
  return `status ${status}: ${text.trim().slice(0, 300)}`
}
