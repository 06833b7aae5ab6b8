/** A node's request to join a cluster. */

import { isIPv6 } from "node:net"

export interface NewNode {
  readonly name: string
  readonly site: string
  /** IPv6 addresses need no brackets. The port defaults to the one that the other nodes use on the link. */
  readonly links: readonly string[]
  readonly wan: string | undefined
  /** Only behind a NAT. */
  readonly wanBind?: string | undefined
  readonly publicKey: string
  /** The operator has agreed to a watchdog, if a service needs one. Machines before 0.3.0 do not ask. */
  readonly acceptsWatchdog?: boolean | undefined
}

/** Users write an IPv6 address without brackets if it has no port. The configuration requires them. */
export function bracketed(text: string): string {
  return isIPv6(text) ? `[${text}]` : text
}
