/** Refusals by Cloudflare's edge or a proxy on the way to the witness, with advice for the operator. */

import { unitEnvironmentFile } from "../../../../protocol/default-paths.ts"
import type { EdgeFault, ProxyFault } from "../../report/witness-faults.ts"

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
