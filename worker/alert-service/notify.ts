/** Sends one HTTP request, to a receiver or a monitoring service. Failures are returned, not thrown. */

import type { HttpAnswer, HttpRequest } from "../portable/alerts/notification.ts"
import { type TargetPolicy, webhookTarget } from "../portable/alerts/target.ts"

/** Enough for services that echo the whole message. The response is needed for the message's id. */
const answerBytesMax = 65_536

/** One attempt. Redirects are not followed, because `webhookTarget` did not check where they lead. */
export async function attempt(
  request: HttpRequest,
  { policy, timeoutMs }: { readonly policy: TargetPolicy; readonly timeoutMs: number },
): Promise<HttpAnswer> {
  const target = webhookTarget(request.url, policy)
  if (target.kind === "error") return { kind: "failed", reason: target.error }
  // `AbortSignal.timeout` would keep its timer after the response and prevent the object from hibernating.
  const timeout = new AbortController()
  const timer = setTimeout(() => timeout.abort(new Error(`no answer within ${timeoutMs} ms`)), timeoutMs)
  try {
    const { url, method, headers, body } = request
    const init = method === "GET" ? { method, headers } : { method, headers, body }
    const response = await fetch(url, { ...init, redirect: "manual", signal: timeout.signal })
    return {
      kind: "answered",
      status: response.status,
      headers: Object.fromEntries(response.headers),
      body: await readBodyStart(response),
    }
  } catch (error) {
    // DNS, routing and TLS errors and timeouts are all handled alike: the request is retried later.
    return { kind: "failed", reason: error instanceof Error ? explained(error.message) : "failed" }
  } finally {
    clearTimeout(timer)
  }
}

/** The runtime has one message for a connection that is refused and one that is closed early. */
function explained(message: string): string {
  return message === "Network connection lost."
    ? "the connection was refused or closed: check the address and port, and that the server is running"
    : message
}

/** The start of the body, up to `answerBytesMax`. */
async function readBodyStart(response: Response): Promise<string> {
  if (response.body === null) return ""
  const reader = response.body.getReader()
  const decoder = new TextDecoder()
  let text = ""
  for (let bytes = 0; bytes < answerBytesMax;) {
    const { done, value } = await reader.read()
    if (done) return text + decoder.decode()
    bytes += value.length
    text += decoder.decode(value, { stream: true })
  }
  await reader.cancel()
  return text
}
