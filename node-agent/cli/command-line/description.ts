/**
 * The description of a command or action. The parser, its errors, `--help`, `--json`, the manual and the
 * shell completions are all derived from it.
 */

export interface Option {
  readonly about: string
  /**
   * What follows the option: a placeholder such as `FILE` or `DIR`, or the list of allowed words. An option
   * without a value is a flag.
   */
  readonly value?: string | readonly string[]
  /** The value is an integer within these bounds. */
  readonly range?: readonly [min: number, max: number]
  readonly default?: string | readonly string[]
  readonly required?: true
  readonly multiple?: true
  /** One letter. */
  readonly short?: string
}

export type Options = Readonly<Record<string, Option>>

/** The parsed options of a command line. */
export type Values<Described extends Options> = {
  readonly [Name in keyof Described]: ValueOf<Described[Name]>
}

type ValueOf<Described> = Described extends { readonly value: infer Value }
  ? Described extends { readonly multiple: true }
    ? readonly string[]
    :
        | (Described extends { readonly range: unknown }
            ? number
            : Value extends readonly (infer Word)[]
              ? Word
              : string)
        | (Described extends { readonly default: unknown } | { readonly required: true } ? never : undefined)
  : boolean

/** The words of a command line. The parser has checked that the mandatory ones are there. */
export type Words<Names> = Names extends readonly [infer First, ...infer Rest]
  ? First extends `[${string}`
    ? readonly string[]
    : readonly [string, ...Words<Rest>]
  : readonly string[]

export interface Invocation<Described extends Options, Names> {
  readonly words: Words<Names>
  readonly values: Values<Described>
  readonly show: Show
  readonly isJson: boolean
}

/** Prints a result: `data` with `--json`, otherwise the lines of `text`. */
export type Show = (data: unknown, text: () => string | readonly string[]) => void

export interface Description<
  Described extends Options = Options,
  Names extends readonly string[] = readonly string[],
> {
  /** One line for the list of commands or actions. */
  readonly summary: string
  /** Paragraphs at the top of the help. Defaults to the summary. */
  readonly about?: string
  /** Names of the words after the action. `[NAME]` is optional, and a last `NAME...` can be repeated. */
  readonly words?: Names
  readonly options?: Described
  /** Adds `--json`, with which `show` prints an indented document, or one line per call. */
  readonly json?: "document" | "lines"
  /**
   * The command can change something. Adds `--json`, with which text goes to standard error, and standard
   * output gets one document: `changed`, and the fields of `show` and `noteFields` (see `outcome.ts`).
   */
  readonly changes?: true
  /** The command does a part of its work for a user who may not use the agent. */
  readonly worksWithoutAgent?: true
  readonly actions?: Readonly<Record<string, Description>>
  /** Accepts and ignores the options of sibling actions, as earlier releases did. Actions inherit it. */
  readonly ignoresOtherOptions?: true
  /** Command lines, without `quorumbeat`. */
  readonly examples?: readonly string[]
  /** Paragraphs below the options. Actions inherit them. */
  readonly notes?: string
  /** The meaning of the exit statuses. Actions inherit it. */
  readonly exitStatus?: string
  /**
   * Returns the exit status. Throws `CommandFailure` for problems that the user can solve. If there are also
   * `actions`, it runs when none is named.
   */
  run?(invocation: Invocation<Described, Names>): number | Promise<number>
  /** Reports a usage error and returns the exit status, for commands where 2 means something else. */
  onWrongUse?(message: string): number
}

/** Describes an action. Gives `run` the types of the words and options. */
export function action<const Described extends Options, const Names extends readonly string[] = []>(
  description: Description<Described, Names>,
): Description {
  // The parser builds the invocation from the same words and options.
  return description as Description
}

/** A description at its place in the tree of commands. */
export interface Entry {
  /** For example `quorumbeat config check`. */
  readonly path: string
  /** Includes the fields that it inherits. */
  readonly description: Description
}

export function actionsOf({ path, description }: Entry): ReadonlyMap<string, Entry> {
  const { notes, exitStatus, ignoresOtherOptions, actions = {} } = description
  const inherited = {
    ...(notes && { notes }),
    ...(exitStatus && { exitStatus }),
    ...(ignoresOtherOptions && { ignoresOtherOptions }),
  }
  return new Map(
    Object.entries(actions).map(([name, own]) => [
      name,
      { path: `${path} ${name}`, description: { ...inherited, ...own } },
    ]),
  )
}

/** The entry itself and all actions below it. */
export function entriesOf(entry: Entry): readonly Entry[] {
  return [entry, ...[...actionsOf(entry).values()].flatMap(entriesOf)]
}

const jsonOptions = {
  document: { about: "print JSON" },
  lines: { about: "print JSON, one object per line" },
  outcome: { about: "print JSON, whose field `changed` says whether anything has changed" },
} as const satisfies Options

export function optionsOf({ options, json, changes }: Description): Options {
  const form = changes ? "outcome" : json
  return { ...(form && { json: jsonOptions[form] }), ...options }
}

/** The options of an entry and of all actions below it. */
export function optionsBelow(entry: Entry): Options {
  return Object.assign({}, ...entriesOf(entry).map(({ description }) => optionsOf(description)))
}

/** For example `FILE` or `auto|none`. Undefined for a flag. */
export function placeholderOf({ value }: Option): string | undefined {
  return typeof value === "object" ? value.join("|") : value
}
