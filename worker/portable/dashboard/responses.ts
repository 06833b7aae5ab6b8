/** The checks and responses that the dashboards of the witness and of a node have in common. */
import { securityHeaders } from "./document.ts"
import type { ActionResult } from "./view.ts"

/** Guards against cross-site requests: browsers send the origin with each request other than GET. */
export function isOwnPage({ headers }: Request): boolean {
  const origin = headers.get("origin") ?? ""
  return URL.canParse(origin) && new URL(origin).host === headers.get("host")
}

/** A response with the security headers. */
export function secured(
  status: number,
  type: string,
  body: string | ReadableStream,
  headers: Readonly<Record<string, string>> = {},
): Response {
  return new Response(body, { status, headers: { ...securityHeaders, "content-type": type, ...headers } })
}

export function html(status: number, document: string, headers?: Readonly<Record<string, string>>): Response {
  return secured(status, "text/html; charset=utf-8", document, headers)
}

/** The outcome of an operation, for the script of a page. A string is a refusal. */
export function answered(status: number, outcome: ActionResult | string): Response {
  const answer: ActionResult = typeof outcome === "string" ? { message: outcome, isDone: false } : outcome
  return secured(status, "application/json", JSON.stringify(answer))
}
