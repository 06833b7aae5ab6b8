/** Refusals by Cloudflare's edge or a proxy on the way to the witness, with advice for the operator. */

import { unitEnvironmentFile } from "../../../../protocol/default-paths.ts"
import type { ProxyFault } from "../../../host/http/faults.ts"
import type { HttpAnswer } from "../../../host/http/http-post.ts"

export type EdgeFault =
  | "cloudflare-quota"
  | "cloudflare-access"
  | "cloudflare-challenge"
  | "cloudflare-blocked"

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

const variable = `\`https_proxy\` (in the environment or in ${unitEnvironmentFile})`

export const pathAdvice: Readonly<Record<EdgeFault | ProxyFault, { means: string; advice: string }>> = {
  "cloudflare-quota": {
    means: "The Cloudflare account has used up its quota, so the witness gives no vote.",
    advice:
      "The daily quota of the free plan resets at 00:00 UTC; switch the account to Workers Paid to end this sooner, or raise its spending cap.",
  },
  "cloudflare-access": {
    means: "Cloudflare Access asks for a login in front of the witness's API.",
    advice:
      "Add an Access application with a Bypass policy for the path /v1/*, which has its own authentication.",
  },
  "cloudflare-challenge": {
    means: "Cloudflare answers with a bot challenge, which only a browser can pass.",
    advice:
      "Turn off Bot Fight Mode, Under Attack mode and the Browser Integrity Check for the witness's domain, " +
      "or use its workers.dev address.",
  },
  "cloudflare-blocked": {
    means: "A firewall or rate limiting rule at Cloudflare blocks this machine.",
    advice: "Find the rule among the domain's security events, and exempt the witness's host name from it.",
  },
  "proxy-invalid": {
    means: "The proxy setting is not the URL of an HTTP proxy, and a direct connection failed.",
    advice: `Set ${variable} to http://HOST:PORT, and percent-encode characters such as # and / in a password; SOCKS is not supported.`,
  },
  "proxy-unreachable": {
    means: "The proxy cannot be reached.",
    advice: `Check the proxy, and its host and port in ${variable}.`,
  },
  "proxy-password": {
    means: "The proxy asks for a user and password, or does not accept them (status 407).",
    advice: `Set ${variable} to http://USER:PASSWORD@HOST:PORT, with special characters percent-encoded.`,
  },
  "proxy-refused": {
    means: "The proxy did not open a tunnel to the witness.",
    advice: "Allow CONNECT to the witness's host and port at the proxy, or list the host in `no_proxy`.",
  },
}
