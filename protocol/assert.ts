/**
 * Broken invariants. `assert` throws on a bug in this program. Bad input and failures of the outside world
 * are values (`result.ts`), never exceptions. Assertions stay on in production, because a stopped node is
 * safe.
 */

/**
 * Thrown by `assert` and `never`. No code catches this error: the process exits, and its leases expire.
 */
export class BrokenInvariant extends Error {
  override readonly name = "BrokenInvariant"
}

/** Throws `BrokenInvariant` unless `condition` holds. `invariant` states what should have been true. */
export function assert(condition: boolean, invariant: string): asserts condition {
  if (!condition) broken(invariant)
}

/**
 * Throws `BrokenInvariant`. For conditions that are checked for each field of a frame, because a call of
 * `assert` costs more than the check.
 */
export function broken(invariant: string): never {
  throw new BrokenInvariant(invariant)
}

/** Makes a `switch` over a union exhaustive: an unhandled case fails to compile. */
export function never(value: never): never {
  throw new BrokenInvariant(`unexpected case: ${JSON.stringify(value)}`)
}
