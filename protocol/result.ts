/**
 * The outcome of reading input from a peer, an operator or a disk. Bad input is a value and is never thrown.
 */
export type Result<T, E> =
  { readonly kind: "ok"; readonly value: T } | { readonly kind: "error"; readonly error: E }

export function ok<T>(value: T): Result<T, never> {
  return { kind: "ok", value }
}

export function err<E>(error: E): Result<never, E> {
  return { kind: "error", error }
}

/** The message of a thrown value, as a human-readable reason. */
export function reasonOf(cause: unknown): string {
  return cause instanceof Error ? cause.message : String(cause)
}

/** The code of a system error, for example `ENOENT`. `undefined` if the thrown value has none. */
export function codeOf(cause: unknown): string | undefined {
  return cause instanceof Error && "code" in cause ? String(cause.code) : undefined
}

/** Runs calls that the kernel may refuse. Returns the reason if one fails, otherwise `undefined`. */
export function attempt(work: () => void): string | undefined {
  try {
    work()
    return undefined
  } catch (cause) {
    return reasonOf(cause)
  }
}

/** For synchronous work that may fail, where the reason makes no difference. */
export function tryOr<T, const Fallback>(work: () => T, fallback: Fallback): T | Fallback {
  try {
    return work()
  } catch {
    return fallback
  }
}

/** `undefined` if the file does not exist. Other errors are thrown. */
export function unlessMissing<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch (cause) {
    if (codeOf(cause) === "ENOENT") return undefined
    throw cause
  }
}

/** What synchronous work throws becomes the error, after `subject`. */
export function caught<T>(subject: string, work: () => T): Result<T, string> {
  try {
    return ok(work())
  } catch (cause) {
    return err(`${subject}: ${reasonOf(cause)}`)
  }
}
