/**
 * Request bodies. `limitBody` runs before every route and replaces the client's stream with what it has read,
 * so no route can read too much or wait too long. Otherwise a client that trickles bytes could hold its
 * connection and memory indefinitely.
 */

import type { MiddlewareHandler } from "hono"
import * as v from "valibot"
import { err, ok, type Result } from "../../protocol/result.ts"
import { postBytesMax } from "../../protocol/witness/summaries.ts"
import type { RequestReason } from "../common/errors.ts"
import { rulesBytesMax } from "../portable/alerts/rules/rules.ts"
import { configurationBytesMax } from "../portable/arbiter/configuration.ts"
import { refusal } from "./answers.ts"
import type { ApiRoute } from "./api.ts"

const bodyBytesMax = Math.max(postBytesMax, configurationBytesMax, rulesBytesMax)

export const limitBody: MiddlewareHandler = async (context, next) => {
  const { url, method, headers, cf, body: stream } = context.req.raw
  if (stream === null) return next()
  const isTooLarge = Number(headers.get("content-length") ?? 0) > bodyBytesMax
  const read = isTooLarge ? err("body-too-large" as const) : await readAtMost(stream, bodyBytesMax)
  if (read.kind === "error") {
    const limit = read.error === "body-too-large" ? `expected at most ${bodyBytesMax} bytes` : undefined
    return refusal(read.error, limit)
  }
  const body = method === "GET" || method === "HEAD" ? null : read.value
  context.req.raw = new Request(url, { method, headers, body, ...(cf && { cf }) })
  return next()
}

export function readJsonBody(request: Request): Promise<Result<string, RequestReason>> {
  return readTextBody(request, "application/json")
}

async function readTextBody(
  request: Request,
  expected: "application/json" | "application/toml",
): Promise<Result<string, RequestReason>> {
  const type = request.headers.get("content-type")?.split(";")[0]?.trim().toLowerCase()
  if (type !== expected)
    return err(expected === "application/json" ? "content-type-not-json" : "content-type-not-toml")
  const bytes = await request.arrayBuffer()
  try {
    return ok(new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes))
  } catch {
    // A body that is not UTF-8 is neither JSON nor TOML.
    return err(expected === "application/json" ? "body-not-json" : "rules-malformed")
  }
}

/** Timeout for a whole body of at most 64 KB. */
const timeoutMs = 15_000

/** The whole stream, unless it is longer than `bytesMax`, even if its Content-Length claims less. */
async function readAtMost(
  stream: ReadableStream<Uint8Array>,
  bytesMax: number,
): Promise<Result<Uint8Array, RequestReason>> {
  const reader = stream.getReader()
  const chunks: Uint8Array[] = []
  let length = 0
  let isLate = false
  // Aborts the pending read, with or without an error.
  const timer = setTimeout(() => {
    isLate = true
    void reader.cancel().catch(() => undefined)
  }, timeoutMs)
  try {
    for (;;) {
      const read = await reader.read()
      if (isLate) return err("body-too-slow")
      if (read.done) return ok(joined(chunks, length))
      length += read.value.length
      if (length > bytesMax) return err("body-too-large")
      chunks.push(read.value)
    }
  } catch {
    // The client has disconnected, or its chunks are malformed.
    return err(isLate ? "body-too-slow" : "body-malformed")
  } finally {
    clearTimeout(timer)
    // Do not wait for the rest of the body.
    void reader.cancel().catch(() => undefined)
  }
}

function joined(chunks: readonly Uint8Array[], length: number): Uint8Array {
  const whole = new Uint8Array(length)
  let offset = 0
  for (const chunk of chunks) {
    whole.set(chunk, offset)
    offset += chunk.length
  }
  return whole
}

interface BodyFault {
  readonly reason: RequestReason
  readonly detail?: string
}

export async function readApiBody(
  request: Request,
  expected: ApiRoute["body"],
): Promise<Result<unknown, BodyFault>> {
  if (expected === undefined) return ok(undefined)
  const type = expected.kind === "json" ? "application/json" : "application/toml"
  const text = await readTextBody(request, type)
  if (text.kind === "error") return err({ reason: text.error })
  if (expected.kind === "toml") return ok(text.value)
  try {
    const value: unknown = JSON.parse(text.value)
    const parsed = v.safeParse(expected.schema, value)
    if (parsed.success) return ok(value)
    const [issue] = parsed.issues
    return err({ reason: "body-malformed", detail: `${v.getDotPath(issue) ?? "body"}: ${issue.message}` })
  } catch {
    return err({ reason: "body-not-json" })
  }
}
