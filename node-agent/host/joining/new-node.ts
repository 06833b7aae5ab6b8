/** A node's request to join a cluster. */

import { isIPv6 } from "node:net"
import * as v from "valibot"

export const newNode = v.object({
  name: v.string(),
  site: v.string(),
  /** IPv6 addresses need no brackets. The port defaults to the one that the other nodes use on the link. */
  links: v.pipe(v.array(v.string()), v.readonly()),
  wan: v.optional(v.string()),
  /** Only behind a NAT. */
  wanBind: v.optional(v.string()),
  publicKey: v.string(),
  /** The operator has agreed to a watchdog, if a service needs one. Machines before 0.3.0 do not ask. */
  acceptsWatchdog: v.optional(v.boolean()),
})

export type NewNode = Readonly<v.InferOutput<typeof newNode>>

/** Users write an IPv6 address without brackets if it has no port. The configuration requires them. */
export function bracketed(text: string): string {
  return isIPv6(text) ? `[${text}]` : text
}
