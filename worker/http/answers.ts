/** The Worker's responses: uncached JSON, and errors with a machine-readable reason. */
import { errorAnswer, type RequestReason } from "../common/errors.ts"

export function json(text: string, status = 200): Response {
  const body = text.length > partUnits ? inParts(text) : text
  return new Response(body, { status, headers: { "content-type": "application/json", ...noStore } })
}

/** Longer responses are sent in chunks of this length, in UTF-16 units. */
const partUnits = 32_768
/** A client that takes longer for one chunk is disconnected, because the rest waits in memory. */
const timeoutMs = 15_000

function inParts(text: string): ReadableStream<Uint8Array> {
  const encoder = new TextEncoder()
  let at = 0
  let late: ReturnType<typeof setTimeout> | null = null
  return new ReadableStream<Uint8Array>({
    pull(controller) {
      clearTimeout(late)
      // A chunk must not end inside a surrogate pair.
      const end = at + partUnits - (isHighSurrogate(text.charCodeAt(at + partUnits - 1)) ? 1 : 0)
      controller.enqueue(encoder.encode(text.slice(at, end)))
      at = end
      if (at >= text.length) controller.close()
      else late = setTimeout(() => controller.error(new Error("the client is too slow")), timeoutMs)
    },
    cancel: () => clearTimeout(late),
  })
}

function isHighSurrogate(unit: number): boolean {
  return unit >= 0xd800 && unit <= 0xdbff
}

export function refusal(
  reason: RequestReason,
  detail?: string,
  headers: Readonly<Record<string, string>> = {},
): Response {
  const { status, message } = errorAnswer(reason, detail)
  return Response.json(
    { error: { reason, message } },
    { status, headers: { ...noStore, ...headersOf[status], ...headers } },
  )
}

const noStore = { "cache-control": "no-store" }

/** The headers that HTTP specifies for each status (RFC 9110 and 6585). */
const headersOf: Readonly<Record<number, Readonly<Record<string, string>>>> = {
  401: { "www-authenticate": 'Bearer realm="quorumbeat"' },
  408: { connection: "close" },
  // The buckets of `rate-limit.ts` have room for another request after a second at the latest.
  429: { "retry-after": "1" },
  503: { "retry-after": "1" },
}
