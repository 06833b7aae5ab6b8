/**
 * Tests whether a name server replies over UDP. A server that listens on all addresses may reply from the
 * node's own address instead of the virtual IP. Clients discard such a reply, and so does this resolver.
 */
import { Resolver } from "node:dns/promises"
import { codeOf } from "../../../protocol/result.ts"

export const dnsPort = 53

/** The errors that stand for a reply of the server. */
const replies = ["ENODATA", "ENOTFOUND", "EREFUSED", "ESERVFAIL", "EFORMERR", "ENOTIMP"]

/** `timeout` is in ms. Resolvers answer this query without asking another server (RFC 6303). */
export function repliesToQuery(server: string, timeout: number): Promise<boolean> {
  const resolver = new Resolver({ timeout, tries: 1 })
  resolver.setServers([server])
  return resolver.resolvePtr("1.0.0.127.in-addr.arpa").then(
    () => true,
    (cause) => replies.includes(codeOf(cause) ?? ""),
  )
}
