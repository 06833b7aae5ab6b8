/** Handling of Ctrl-C and of a closed terminal. */

import { once } from "node:events"
import { constants } from "node:os"
import { createInterface } from "node:readline/promises"
import { codeOf } from "../../protocol/result.ts"
import { CommandFailure, print, textOutput } from "../host/output.ts"

const signals = ["SIGINT", "SIGTERM", "SIGHUP"] as const

/** The failure of a command killed by a signal, with the shell's conventional exit status. */
function interrupted(signal: NodeJS.Signals): CommandFailure {
  return new CommandFailure(128 + constants.signals[signal], "interrupted")
}

/**
 * Runs `work` to completion, even if its output is closed. A signal only aborts the `AbortSignal`, so that
 * the work can stop at a safe point. A second Ctrl-C exits immediately.
 */
export async function uninterrupted<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const controller = new AbortController()
  const abort = (signal: NodeJS.Signals): void => {
    if (signal === "SIGINT") process.off(signal, abort)
    controller.abort(interrupted(signal))
  }
  for (const signal of signals) process.on(signal, abort)
  for (const stream of [process.stdout, process.stderr])
    stream.removeAllListeners("error").on("error", () => undefined)
  try {
    return await work(controller.signal)
  } finally {
    for (const signal of signals) process.off(signal, abort)
  }
}

/** Like `uninterrupted`, but only from when `work` calls `commit`. The first signal then prints `notice`. */
export async function uninterruptedOnceCommitted<T>(
  notice: string,
  work: (commit: () => void) => Promise<T>,
): Promise<T> {
  const ended = Promise.withResolvers<void>()
  const commit = (): void =>
    void uninterrupted((signal) => {
      signal.addEventListener("abort", () => print(notice))
      return ended.promise
    })
  return work(commit).finally(ended.resolve)
}

/** Runs a dialogue on the terminal. Ctrl-C or Ctrl-D at a prompt aborts the command with a message. */
export async function onTerminal<T>(
  dialogue: (ask: (question: string) => Promise<string>) => Promise<T>,
): Promise<T> {
  const terminal = createInterface({ input: process.stdin, output: textOutput() })
  // Readline turns Ctrl-C into this event, also while the dialogue works between two questions.
  const cancelled = once(terminal, "SIGINT").then(() =>
    Promise.reject(new DOMException("Ctrl-C", "AbortError")),
  )
  try {
    return await Promise.race([
      dialogue(async (question) => (await terminal.question(question)).trim()),
      cancelled,
    ])
  } catch (cause) {
    const isAborted = cause instanceof Error && cause.name === "AbortError"
    if (!isAborted && codeOf(cause) !== "ERR_USE_AFTER_CLOSE") throw cause
    print("")
    throw new CommandFailure(interrupted("SIGINT").status, "interrupted; nothing has changed")
  } finally {
    terminal.close()
  }
}

/** Runs `cleanUp` if a signal comes, which then has its usual effect. The result cancels this. */
export function onInterruption(cleanUp: () => void): () => void {
  const cancel = (): void => {
    for (const signal of signals) process.off(signal, handle)
  }
  const handle = (signal: NodeJS.Signals): void => {
    cancel()
    cleanUp()
    if (process.listenerCount(signal) === 0) process.kill(process.pid, signal)
  }
  for (const signal of signals) process.on(signal, handle)
  return cancel
}
