/**
 * Default handling of an HTTP response, for services without special rules. Only 410 is final, because a 404
 * may come from a proxy by accident. Redirects are not followed, because nothing has checked where they lead.
 */

import { oneLine } from "../../../../protocol/printable.ts"
import type { WallTime } from "../../../../protocol/units.ts"
import type { HttpAnswer, Outcome } from "../notification.ts"
import { retryAfterMs } from "../retry-after.ts"
import { truncated } from "../text.ts"
import type { Answered } from "./kind.ts"

const messageRejectedStatuses = [400, 413, 415, 422]
const transientStatuses = [408, 425]
const excerptMax = 160

export function defaultOutcome(answer: HttpAnswer, now: WallTime): Outcome {
  if (answer.kind === "failed") {
    return { kind: "transient", reason: truncated(oneLine(answer.reason), excerptMax) }
  }
  const { status, headers } = answer
  const reason = reasonOf(answer)
  if (status >= 200 && status < 300) return delivered(answer)
  if (status >= 300 && status < 400)
    return { kind: "endpoint-rejected", reason: movedReason(answer), gone: false }
  const asked = retryAfterMs(headers["retry-after"], now)
  if (status === 429 || (status === 503 && asked !== undefined))
    return { kind: "throttled", reason, retryAfterMs: asked }
  if (status >= 500 || status < 200 || transientStatuses.includes(status))
    return { kind: "transient", reason }
  if (messageRejectedStatuses.includes(status)) return { kind: "message-rejected", reason }
  return { kind: "endpoint-rejected", reason, gone: status === 410 }
}

export function delivered(answer: Answered, reference?: string): Outcome {
  return { kind: "delivered", reason: reasonOf(answer), reference }
}

/** The status, and for a failure the start of the body, in one line. */
export function reasonOf({ status, body }: Answered): string {
  const excerpt = status >= 200 && status < 300 ? "" : truncated(oneLine(body), excerptMax)
  return excerpt === "" ? `status ${status}` : `status ${status}: ${excerpt}`
}

function movedReason({ status, headers }: Answered): string {
  const { location } = headers
  const host = location !== undefined && URL.canParse(location) ? new URL(location).host : "another location"
  return `status ${status}: redirects are not followed (to ${truncated(oneLine(host), excerptMax)}); correct the URL`
}
