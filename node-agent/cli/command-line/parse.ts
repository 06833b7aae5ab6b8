/** Runs a command line: finds the action, and checks the words and options against its description. */
import { parseArgs } from "node:util"
import { nearest } from "../../../protocol/configuration/errors.ts"
import { inWords } from "../../../protocol/wording.ts"
import { CommandFailure, exitStatus, print, printJson, usageFailure } from "../../host/output.ts"
import { requireAgentAccess } from "../agent-client.ts"
import {
  action,
  actionsOf,
  type Description,
  type Entry,
  type Option,
  type Options,
  optionsBelow,
  optionsOf,
  placeholderOf,
  type Show,
} from "./description.ts"
import { helpOf } from "./help.ts"
import { withOutcome } from "./outcome.ts"

export interface Command extends Entry {
  /** Takes the parameters after the command's name, and resolves with the exit status. */
  run(parameters: readonly string[]): Promise<number>
}

/** Describes `quorumbeat NAME`. */
export function command<const Described extends Options, const Names extends readonly string[] = []>(
  name: string,
  description: Description<Described, Names>,
): Command {
  const entry = { path: `quorumbeat ${name}`, description: action(description) }
  return {
    ...entry,
    async run(parameters) {
      try {
        return await dispatch(entry, parameters, {})
      } catch (cause) {
        if (!(cause instanceof CommandFailure) || description.onWrongUse === undefined) throw cause
        return description.onWrongUse(cause.message)
      }
    },
  }
}

/** Options may come before the action, so the action is the first word that is not the value of one. */
function dispatch(
  entry: Entry,
  parameters: readonly string[],
  siblingOptions: Options,
): number | Promise<number> {
  const { path, description } = entry
  const actions = actionsOf(entry)
  const options = optionsBelow(entry)
  const tokens = tokensOf(parameters, options)
  const first = tokens.find((token) => token.kind === "positional")
  const chosen = first && actions.get(first.value)
  if (first !== undefined && chosen !== undefined)
    return dispatch(chosen, parameters.toSpliced(first.index, 1), options)
  if (asksForHelp(parameters)) {
    print(helpOf(entry))
    return exitStatus.done
  }
  if (actions.size > 0) {
    // The value of a misspelled option must not be reported as an unknown action.
    for (const token of tokens) if (token.kind === "option") optionOf(path, token, options)
    if (first !== undefined) throw unknownWord(path, "action", first.value, [...actions.keys()])
  }
  if (description.run === undefined)
    throw wrongUse(path, `ACTION is missing (expected ${inWords([...actions.keys()], "or")})`)
  // A script that asks for JSON must not get text.
  const { json: _, ...ignored } = description.ignoresOtherOptions ? siblingOptions : {}
  const { words, values } = parse(entry, parameters, ignored)
  // A user without access hears that before any question.
  const runtimeDirectory = values["runtime-dir"]
  if (description.changes && !description.worksWithoutAgent && typeof runtimeDirectory === "string")
    requireAgentAccess(runtimeDirectory)
  const isJson = values.json === true
  const show: Show = (data, text) => {
    if (isJson) printJson(data, description.json === "document" ? 2 : undefined)
    else for (const line of [text()].flat()) print(line)
  }
  const { run } = description
  const invocation = { words, values: values as never, show, isJson }
  if (!isJson || !description.changes) return run(invocation)
  return withOutcome((toDocument) => run({ ...invocation, show: toDocument }))
}

/** Options after `--` belong to another program. */
function asksForHelp(parameters: readonly string[]): boolean {
  const end = parameters.indexOf("--")
  const own = end === -1 ? parameters : parameters.slice(0, end)
  return own.includes("--help") || own.includes("-h")
}

function parse({ path, description }: Entry, parameters: readonly string[], ignored: Options) {
  const own = optionsOf(description)
  const accepted = { ...ignored, ...own }
  const words: string[] = []
  const given = new Map<string, readonly string[]>()
  for (const token of tokensOf(parameters, accepted)) {
    if (token.kind === "positional") words.push(token.value)
    if (token.kind !== "option") continue
    const text = textOf(path, token, optionOf(path, token, accepted, own))
    given.set(token.name, [...(given.get(token.name) ?? []), text])
  }
  checkWords(path, description.words ?? [], words)
  const values = Object.entries(own).map(([name, option]) => {
    if (option.required && !given.has(name)) throw wrongUse(path, `--${name} is missing`)
    return [name, parsedValue(option, given.get(name))] as const
  })
  return { words, values: Object.fromEntries(values) }
}

/** Leaves all checks to the caller, because the errors of `parseArgs` suggest no correction. */
function tokensOf(parameters: readonly string[], described: Options) {
  const options = Object.entries(described).map(([name, { value, short }]) => {
    return [name, { type: value === undefined ? "boolean" : "string", ...(short && { short }) }] as const
  })
  return parseArgs({
    args: [...parameters],
    options: Object.fromEntries(options),
    strict: false,
    tokens: true,
  }).tokens
}

type OptionToken = Extract<ReturnType<typeof tokensOf>[number], { kind: "option" }>

function optionOf(path: string, token: OptionToken, accepted: Options, suggested = accepted): Option {
  const option = Object.hasOwn(accepted, token.name) ? accepted[token.name] : undefined
  if (option !== undefined) return option
  const meant = closest(token.name, [...Object.keys(suggested), "help"])
  throw wrongUse(path, `unknown option \`${token.rawName}\`${meant ? ` (did you mean \`--${meant}\`?)` : ""}`)
}

/** Checks and returns the value of an option. A flag has an empty one. */
function textOf(path: string, { rawName, value: text, inlineValue }: OptionToken, option: Option): string {
  const { value, range } = option
  if (value === undefined) {
    if (text !== undefined) throw wrongUse(path, `${rawName} takes no value`)
    return ""
  }
  // A value that begins with a dash has to be attached: `--reason=-x`.
  if (text === undefined || (!inlineValue && /^-./.test(text)))
    throw wrongUse(path, `${placeholderOf(option)} is missing after ${rawName}`)
  if (typeof value === "object" && !value.includes(text))
    throw usageFailure(`${rawName} ${text}: expected ${inWords(value, "or")}`)
  const number = Number(text)
  if (range !== undefined && !(Number.isInteger(number) && number >= range[0] && number <= range[1]))
    throw usageFailure(`${rawName} ${text}: expected a whole number from ${range[0]} to ${range[1]}`)
  return text
}

function parsedValue(option: Option, given: readonly string[] | undefined) {
  if (option.value === undefined) return given !== undefined
  const texts = given ?? [option.default ?? []].flat()
  if (option.multiple) return texts
  const last = texts.at(-1)
  return option.range === undefined || last === undefined ? last : Number(last)
}

function checkWords(path: string, names: readonly string[], words: readonly string[]): void {
  const missing = names[words.length]
  if (missing !== undefined && !missing.startsWith("["))
    throw wrongUse(path, `${missing.replace(/^-- |\.\.\.$/, "")} is missing`)
  if (words.length > names.length && !names.at(-1)?.endsWith("..."))
    throw wrongUse(path, `unexpected \`${words[names.length]}\``)
}

/** Suggests the closest of the known words, or lists them all. */
export function unknownWord(
  path: string,
  noun: string,
  word: string,
  known: readonly string[],
): CommandFailure {
  const meant = closest(word, known)
  const hint = meant === undefined ? `expected ${inWords(known, "or")}` : `did you mean \`${meant}\`?`
  return wrongUse(path, `unknown ${noun} \`${word}\` (${hint})`)
}

function closest(word: string, known: readonly string[]): string | undefined {
  const completions = known.filter((each) => each.startsWith(word))
  if (completions.length === 1) return completions[0]
  // Any two letters are close to every short word.
  return word.length > 2 ? nearest(word, known) : undefined
}

function wrongUse(path: string, problem: string): CommandFailure {
  return usageFailure(`${problem}; see \`${path} --help\``)
}
