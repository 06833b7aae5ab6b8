/** What all commands have in common: help, options and failures. */
import { parseArgs } from "node:util"
import { printable, printableJson } from "../../protocol/printable.ts"
import { reasonOf } from "../../protocol/result.ts"

/**
 * An option, described once for the parser, `--help`, the manual and the completions of shells.
 */
export interface Option {
  readonly type: "string" | "boolean"
  /** One letter. */
  readonly short?: string
  readonly default?: string | boolean | string[]
  readonly multiple?: boolean
  /** What follows the option, as the help shows it: `FILE`, `DIR`, or words to choose from, `auto|none`. */
  readonly value?: string
  /** What the option does. The help adds the default. */
  readonly about: string
}

export type Options = Readonly<Record<string, Option>>

export interface Command {
  /** One line for the list of commands. */
  readonly summary: string
  /** The text of `--help`. The manual has the same text. */
  readonly help: string
  readonly options: Options
  /** The words that can follow the command, each with what it does. */
  readonly actions?: Readonly<Record<string, string>>
  /** Resolves with the exit status. Throws `CommandFailure` for problems that the user can solve. */
  run(parameters: readonly string[]): Promise<number>
}

/** Exit statuses of all commands except `status`, which has its own. */
export const exitStatus = {
  done: 0,
  /** The command failed. The message says what to do. */
  failed: 1,
  /** Wrong options or a wrong configuration. */
  usage: 2,
  /** No agent answers on this machine. */
  unreachable: 3,
} as const

/** Printed as one line that says what is wrong, where, and what to do. */
export class CommandFailure extends Error {
  override readonly name = "CommandFailure"
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

/** Prints what is wrong, and returns the exit status. */
export function complain(status: number, message: string): number {
  process.stderr.write(`quorumbeat: ${printable(message)}\n`)
  return status
}

/** Prints something that is accepted, but should be corrected. */
export function warn(message: string): void {
  process.stderr.write(`quorumbeat: warning: ${printable(message)}\n`)
}

export function usageFailure(message: string): CommandFailure {
  return new CommandFailure(exitStatus.usage, message)
}

/**
 * `parseArgs` with `CommandFailure` as its error. `words` names the words that the command needs besides the
 * options, as the help shows them. It takes `max` of them.
 */
export function parseOptions<Accepted extends Options>(
  parameters: readonly string[],
  options: Accepted,
  { words, max }: { readonly words: readonly string[]; readonly max: number } = { words: [], max: 0 },
) {
  const parsed = parseStrictly(parameters, options)
  const missing = words[parsed.positionals.length]
  if (missing !== undefined) throw usageFailure(`${missing} is missing; see --help`)
  if (parsed.positionals.length > max)
    throw usageFailure(`unexpected \`${parsed.positionals[max]}\`; see --help`)
  return parsed
}

function parseStrictly<Accepted extends Options>(parameters: readonly string[], options: Accepted) {
  try {
    return parseArgs({ args: [...parameters], options, allowPositionals: true, strict: true })
  } catch (cause) {
    const message = reasonOf(cause)
    throw usageFailure(`${message.split(". ")[0]}; see --help`)
  }
}

export function print(text: string): void {
  process.stdout.write(`${printable(text)}\n`)
}

export function printJson(value: unknown, indent?: number): void {
  process.stdout.write(`${printableJson(value, indent)}\n`)
}
