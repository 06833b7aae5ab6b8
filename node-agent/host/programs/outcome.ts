/** The outcome of running a program: it exits, times out or is cancelled. */
import type { ChildProcess } from "node:child_process"
import { endings } from "../../../protocol/public-phrases.ts"
import { type Millis, millis } from "../../../protocol/units.ts"

export type Outcome =
  | { readonly kind: "exited"; readonly status: number }
  | { readonly kind: "killed"; readonly signal: string }
  | { readonly kind: "timed-out" }
  | { readonly kind: "cancelled" }
  /** The program was never run. */
  | { readonly kind: "not-begun"; readonly reason: string }
  /** Some of its processes survived SIGKILL and may still act. */
  | { readonly kind: "not-ended" }

export interface Limits {
  readonly timeLimit: Millis
  readonly signal?: AbortSignal | undefined
}

/** The longest possible timer, 24 days, for commands whose duration depends on the amount of data. */
export const noTimeLimit = millis(2 ** 31 - 1)

/** A program may exit before it has read its input. Its outcome gives the reason. */
export function feed(child: ChildProcess, input: string | undefined): void {
  child.stdin?.on("error", () => undefined).end(input)
}

/** Rejects if the program cannot be spawned. The caller must kill a program that has not exited. */
export function outcomeOf(child: ChildProcess, { timeLimit, signal }: Limits): Promise<Outcome> {
  const { promise, resolve, reject } = Promise.withResolvers<Outcome>()
  const timer = setTimeout(() => resolve({ kind: "timed-out" }), timeLimit)
  const cancel = (): void => resolve({ kind: "cancelled" })
  signal?.addEventListener("abort", cancel)
  child.on("error", reject)
  child.on("close", (status, killer) =>
    resolve(status === null ? { kind: "killed", signal: killer ?? "a signal" } : { kind: "exited", status }),
  )
  return promise.finally(() => {
    clearTimeout(timer)
    signal?.removeEventListener("abort", cancel)
  })
}

/** An action was refused before it changed anything, so the service is not to blame. */
export class NotBegun extends Error {
  constructor(reason: string) {
    super(`not begun: ${reason}`)
  }
}

/** The exit status. Throws the reason, for logs and operators, if the program has none. */
export function statusOf(outcome: Outcome): number {
  switch (outcome.kind) {
    case "exited":
      return outcome.status
    case "killed":
      throw new Error(`killed by ${outcome.signal}`)
    case "timed-out":
      throw new Error(endings.overdue)
    case "cancelled":
      throw new Error("cancelled")
    case "not-begun":
      throw new NotBegun(outcome.reason)
    case "not-ended":
      throw new Error("its processes survived SIGKILL")
  }
}
