/** What a question rested on. The browser sends it with the answer, and a node checks that it still holds. */
import type { Child } from "./element.ts"

export const basisHeader = "quorumbeat-basis"

export const situationChanged = "The situation has changed; nothing was done"

/** A digest (64-bit FNV-1a) of a button's `data-confirm` and `data-basis`. It detects change, not forgery. */
export function basisOf(confirm: unknown, basis: unknown): string | undefined {
  if (confirm === undefined) return undefined
  let digest = 0xcbf29ce484222325n
  for (const byte of new TextEncoder().encode(JSON.stringify([confirm, basis])))
    digest = BigInt.asUintN(64, (digest ^ BigInt(byte)) * 0x100000001b3n)
  return digest.toString(16)
}

/** Whether the page has a button for the request with this basis, or without a question if there is none. */
export function offers(page: Child, request: string, basis: string | undefined): boolean {
  if (typeof page !== "object") return false
  const { attributes, children } = page
  return attributes["data-request"] === request
    ? basisOf(attributes["data-confirm"], attributes["data-basis"]) === basis
    : children.some((child) => offers(child, request, basis))
}
