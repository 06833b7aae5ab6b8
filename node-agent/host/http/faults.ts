/** Why a request got no response, as one word for the status. */

import { codeOf } from "../../../protocol/result.ts"
import type { PostFault } from "../../status/report/witness-faults.ts"
import { certificateFault } from "./certificate-fault.ts"

export function faultOf(cause: unknown): PostFault {
  const fault = certificateFault(cause)
  if (fault !== undefined) return fault
  const code = codeOf(cause) ?? "unknown"
  switch (code) {
    case "ECONNREFUSED":
      return "connection-refused"
    case "ECONNRESET":
    case "EPIPE":
    case "HPE_INVALID_CONSTANT":
      return "connection-lost"
    case "ENETUNREACH":
    case "EHOSTUNREACH":
    case "ENETDOWN":
    case "EADDRNOTAVAIL":
    case "EAFNOSUPPORT":
      return "unreachable"
    case "ETIMEDOUT":
      return "timeout"
    case "ENOTFOUND":
    case "EAI_AGAIN":
      return "name-not-resolved"
    default:
      return isTls(code) ? "tls" : `network-${code.toLowerCase()}`
  }
}

function isTls(code: string): boolean {
  return /^ERR_(TLS|SSL)|CERT|SELF_SIGNED|UNABLE_TO_|^EPROTO$/.test(code)
}
