/** Recognises the refusals of Cloudflare's edge, which answers in place of the witness. */
import type { EdgeFault } from "../../status/report/witness-faults.ts"
import type { HttpAnswer } from "../http/http-post.ts"

/** `undefined` if the response is not one of the edge's refusals. */
export function edgeFault({ status, headers, body }: HttpAnswer): EdgeFault | undefined {
  if (status < 300) return undefined
  if (headers["cf-mitigated"] === "challenge") return "cloudflare-challenge"
  const isAccess = /\/cdn-cgi\/access\/|^https:\/\/[^/]+\.cloudflareaccess\.com\//.test(
    headers.location ?? "",
  )
  if (isAccess || headers["cf-access-domain"] !== undefined) return "cloudflare-access"
  // The edge answers in plain text, HTML or JSON, depending on the client.
  const code =
    /^error code: (\d{4})\b|(?:cf-error-code">|<span>Error |errorCode: |"error_code": ?)(\d{4})\b/.exec(body)
  const number = Number(code?.[1] ?? code?.[2])
  if (number === 1027) return "cloudflare-quota"
  if (number === 1010) return "cloudflare-challenge"
  return [1005, 1006, 1007, 1008, 1009, 1015, 1020].includes(number) ? "cloudflare-blocked" : undefined
}
