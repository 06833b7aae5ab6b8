/** A node as it asks to join a cluster. */

import { isIPv6 } from "node:net"

export interface NewNode {
  readonly name: string
  readonly site: string
  /** IPv6 addresses need no brackets. Without a port, that of the other nodes' link counts. */
  readonly links: readonly string[]
  readonly wan: string | undefined
  readonly publicKey: string
}

/** People write an IPv6 address without a port also without brackets. The configuration needs them. */
export function bracketed(text: string): string {
  return isIPv6(text) ? `[${text}]` : text
}
