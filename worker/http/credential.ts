/**
 * Checks the deployment's own credential by its hash, in constant time. The credential itself is not stored.
 */

import { err, ok, type Result } from "../../protocol/result.ts"
import type { RequestReason } from "../common/errors.ts"

/** The credential after `Bearer`; `undefined` if there is none. */
export function bearerOf(authorization: string | undefined): string | undefined {
  return /^Bearer +([^\s]+)$/i.exec(authorization ?? "")?.[1]
}

/** Whether a string has the format of a cluster credential (`cluster/credentials.ts`). */
export function isClusterCredential(text: string): boolean {
  return /^qb_[0-9a-f]{8}_[0-9a-f]{64}$/.test(text)
}

/** `expected` is the SHA-256 of the deployment's credential, in hexadecimal. */
export async function isOperator(
  credential: string,
  expected: string | undefined,
): Promise<Result<boolean, RequestReason>> {
  if (expected === undefined || !/^[0-9a-fA-F]{64}$/.test(expected.trim()))
    return err("operator-credential-not-set")
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(credential))
  const wanted = Uint8Array.from(expected.trim().match(/../g) ?? [], (byte) => Number.parseInt(byte, 16))
  return ok(crypto.subtle.timingSafeEqual(digest, wanted))
}
