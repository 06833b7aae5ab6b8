/** What commands do when the operator presses Ctrl-C, or the terminal goes away. */
import { constants } from "node:os"
import { createInterface } from "node:readline/promises"
import { CommandFailure, print } from "./command.ts"

const signals = ["SIGINT", "SIGTERM", "SIGHUP"] as const

/** The failure of a command that a signal ended, with the exit status that shells give it. */
function interrupted(signal: NodeJS.Signals): CommandFailure {
  return new CommandFailure(128 + constants.signals[signal], "interrupted")
}

/**
 * Runs `work` to its end, also without a reader of its output. A signal only aborts the `AbortSignal`, so
 * that the work can end at a safe point. A second Ctrl-C ends the command at once.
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

/** Has a dialogue on the terminal. Ctrl-C and Ctrl-D at a question end the command with a line of text. */
export async function onTerminal<T>(
  dialogue: (ask: (question: string) => Promise<string>) => Promise<T>,
): Promise<T> {
  const terminal = createInterface({ input: process.stdin, output: process.stdout })
  try {
    return await dialogue(async (question) => (await terminal.question(question)).trim())
  } catch (cause) {
    if (!(cause instanceof Error && cause.name === "AbortError")) throw cause
    print("")
    throw new CommandFailure(interrupted("SIGINT").status, "interrupted; nothing has changed")
  } finally {
    terminal.close()
  }
}
