/**
 * Generates bash, zsh and fish completions from the command descriptions. Each script first finds the command
 * or action typed so far, then offers its actions and options.
 */
import {
  type Entry,
  entriesOf,
  type Option,
  optionsBelow,
  optionsOf,
  placeholderOf,
} from "../cli/command-line/description.ts"
import { loadCommands } from "../cli/commands.ts"

/** The actions and options that can follow `path`. */
interface Choices {
  readonly path: string
  readonly actions: readonly (readonly [name: string, summary: string])[]
  readonly options: readonly (readonly [name: string, option: Option])[]
}

/** Returns the scripts by shell name. */
export async function completions(): Promise<Readonly<Record<"bash" | "zsh" | "fish", string>>> {
  const commands = await loadCommands()
  const all: readonly Choices[] = [
    {
      path: "quorumbeat",
      actions: commands.map(([name, { description }]) => [name, description.summary]),
      options: [help],
    },
    ...commands.flatMap(([, command]) => entriesOf(command)).map(choicesOf),
  ]
  return { bash: bash(all), zsh: zsh(all), fish: fish(all) }
}

const help = ["help", { about: "show what the command does" }] as const

function choicesOf(entry: Entry): Choices {
  const { path, description } = entry
  const options = description.run === undefined ? optionsBelow(entry) : optionsOf(description)
  const actions = Object.entries(description.actions ?? {})
  return {
    path,
    actions: actions.map(([name, { summary }]) => [name, summary]),
    options: [...Object.entries(options), help],
  }
}

/** The kind of value that follows an option. */
type Value = "none" | "file" | "directory" | "other" | readonly string[]

function valueAfter(option: Option): Value {
  const value = placeholderOf(option)
  if (value === undefined) return "none"
  if (value.includes("|")) return value.split("|")
  if (value === "DIR") return "directory"
  return value === "FILE" || value === "PROGRAM" ? "file" : "other"
}

function bash(all: readonly Choices[]): string {
  const cases = all.map(({ path, actions, options }) => {
    const values = options.flatMap(([name, option]) => {
      const value = valueAfter(option)
      return value === "none" ? [] : `        --${name}) ${bashValue(value)} ;;\n`
    })
    return `    ${quoted(path)})
      actions="${actions.map(([name]) => name).join(" ")}"
      options="${options.map(([name]) => `--${name}`).join(" ")}"
      case $before in
${values.join("")}      esac
      ;;`
  })
  return `# Completions of quorumbeat for bash.
_quorumbeat() {
  local word=\${COMP_WORDS[COMP_CWORD]} before=\${COMP_WORDS[COMP_CWORD - 1]} at=quorumbeat typed actions options
  COMPREPLY=()
  for typed in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case "$at $typed" in ${pathsOf(all).join("|")}) at+=" $typed" ;; esac
  done
  case $at in
${cases.join("\n")}
  esac
  if [[ $word == -* ]]; then
    COMPREPLY=($(compgen -W "$options" -- "$word"))
  else
    COMPREPLY=($(compgen -W "$actions" -- "$word"))
  fi
}
complete -o default -F _quorumbeat quorumbeat
`
}

/** Without a reply, bash falls back to completing file names. */
function bashValue(value: Exclude<Value, "none">): string {
  if (value === "file") return "return"
  if (value === "directory") return 'compopt -o filenames; COMPREPLY=($(compgen -d -- "$word")); return'
  if (value === "other") return "compopt +o default; return"
  return `COMPREPLY=($(compgen -W "${value.join(" ")}" -- "$word")); return`
}

function zsh(all: readonly Choices[]): string {
  const cases = all.map(({ path, actions, options }) => {
    const words =
      actions.length === 0 ? "'*:file:_files'" : "'1:action:{_describe action quorumbeat_actions}'"
    return `    ${quoted(path)})
      quorumbeat_actions=(${actions.map(([name, summary]) => quoted(`${name}:${summary}`)).join(" ")})
      _arguments ${[...options.map(([name, option]) => zshOption(name, option)), words].join(" \\\n        ")}
      ;;`
  })
  return `#compdef quorumbeat
# Completions of quorumbeat for zsh.
_quorumbeat() {
  local at=quorumbeat index=2
  # _arguments has a variable of its own that is called actions.
  local -a quorumbeat_actions
  while (( index < CURRENT )); do
    case "$at $words[index]" in
      ${pathsOf(all).join("|")}) at+=" $words[index]"; words[index]=(); (( CURRENT-- )) ;;
      *) (( index++ )) ;;
    esac
  done
  case $at in
${cases.join("\n")}
  esac
}
_quorumbeat "$@"
`
}

function zshOption(name: string, option: Option): string {
  const about = option.about.replaceAll(/[\\[\]:]/g, "\\$&")
  const repeated = option.multiple === true ? "*" : ""
  const value = valueAfter(option)
  if (value === "none") return quoted(`${repeated}--${name}[${about}]`)
  const action =
    value === "file"
      ? "_files"
      : value === "directory"
        ? "_files -/"
        : value === "other"
          ? " "
          : `(${value.join(" ")})`
  return quoted(`${repeated}--${name}=[${about}]:value:${action}`)
}

function fish(all: readonly Choices[]): string {
  const lines = all.flatMap(({ path, actions, options }) => {
    const complete = `complete -c quorumbeat -n ${quoted(`__quorumbeat_at "${path}"`)}`
    return [
      ...actions.map(([name, summary]) => `${complete} -f -a ${name} -d ${quoted(summary)}`),
      ...options.map(
        ([name, option]) =>
          `${complete} -l ${name}${fishValue(valueAfter(option))} -d ${quoted(option.about)}`,
      ),
    ]
  })
  return `# Completions of quorumbeat for fish.
function __quorumbeat_at
  set -l at quorumbeat
  for typed in (commandline -opc)[2..]
    contains -- "$at $typed" ${pathsOf(all).join(" ")}; and set at "$at $typed"
  end
  test $at = $argv[1]
end
${lines.join("\n")}
`
}

function fishValue(value: Value): string {
  if (value === "none") return ""
  if (value === "file") return " -r -F"
  if (value === "directory") return " -x -a '(__fish_complete_directories)'"
  return value === "other" ? " -x" : ` -x -a ${quoted(value.join(" "))}`
}

function pathsOf(all: readonly Choices[]): readonly string[] {
  return all.map(({ path }) => quoted(path))
}

/** Quotes text as a single word for all three shells. */
function quoted(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`
}
