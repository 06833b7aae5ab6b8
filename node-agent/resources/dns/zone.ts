/** Where a name is stored: a name server or an API. Its methods reject with a reason for operators. */
import { oneLine } from "../../../protocol/printable.ts"
import type { Attempt } from "../pointer.ts"
import type { Marker } from "./marker.ts"

export interface Zone {
  read(signal?: AbortSignal): Promise<Reading>
  /** Checks programs and the secrets file. Spawns no process and sends nothing. */
  localProblem(): string | undefined
  close?(): void
}

export interface Reading {
  readonly markers: readonly Marker[]
  readonly addresses: readonly AddressRecord[]
  /**
   * Replaces markers and addresses in one transaction, provided that the markers are still those of this
   * reading. Sends nothing once the lease has expired.
   */
  replace(wanted: Wanted, attempt: Attempt): Promise<"replaced" | "outdated">
  /** Proves that this node may write the name, without changing anything. */
  probe(signal?: AbortSignal): Promise<void>
}

export interface AddressRecord {
  /** In canonical form. */
  readonly address: string
  /** In seconds. `undefined` if the provider chooses it. */
  readonly ttl: number | undefined
}

export interface Wanted {
  readonly marker: Marker
  readonly addresses: readonly string[]
  /** In seconds. */
  readonly ttl: number
}

export const addressTypes = ["A", "AAAA"] as const

export const typeOf = (address: string): string => (address.includes(":") ? "AAAA" : "A")

/** With all that is needed to enter them again. */
export function recordsText(records: readonly AddressRecord[]): string {
  const texts = records.map(
    ({ address, ttl }) =>
      `${typeOf(address)} ${oneLine(address)} (${ttl === undefined ? "proxied" : `TTL ${ttl}`})`,
  )
  return texts.sort().join(", ")
}

export function aliasProblem(name: string): string {
  return `${name} is a CNAME, so it cannot have other records; delete the CNAME, or use its target as record`
}

/** Text from a server or a program, made safe for a message. */
export function quoted(text: string, secret: string): string {
  return oneLine(text.replaceAll(secret, "***")).slice(0, 200)
}
