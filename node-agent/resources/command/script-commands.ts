/**
 * Reads which commands a command line may run through shell scripts (SPEC GB8.3). Nothing is executed, so all
 * branches count, and a variable has the last value that the text before it assigns.
 */
import { basename, resolve } from "node:path"
import { readScript } from "./keepalived-scripts.ts"

export interface ScriptCommand {
  readonly words: readonly string[]
  readonly directory: string
}

/** Scripts may call each other, or themselves. */
const scriptsMax = 16
/** A value can double with each assignment. */
const valueMax = 1_024

/** A comment, an operator, or a word with its quoted parts. */
const token = /#.*|[;&|()`\n]|(?:"(?:[^"\\]|\\.)*"|'[^']*'|\\.|[^\s;&|()`"'\\])+/g
const operator = /^[#;&|()`\n]/
/** Words that may stand before the program: keywords, wrappers and their options, and assignments. */
const prefix =
  /^(if|then|elif|else|while|until|do|[!{]|exec|export|local|readonly|(\S*\/)?(sudo|runuser|env|nohup|setsid|nice|timeout)|-.*|\d+[sm]?|\w+=.*)$/s
/** An option of such a wrapper that takes the next word as its value. */
const optionWithValue = /^(-[ug]|--user|--group|--signal)$/
const shell = /^((ba|da|k|z)?sh|source|\.)$/

export function scriptCommands(line: readonly string[], workingDirectory = "/"): readonly ScriptCommand[] {
  const commands: ScriptCommand[] = []
  const variables = new Map<string, string>()
  let directory = workingDirectory
  let scripts = 0

  function addCommand(all: readonly string[]): void {
    const first = all.findIndex(
      (word, index) => !prefix.test(word) && !optionWithValue.test(all[index - 1] ?? ""),
    )
    for (const word of first < 0 ? all : []) {
      const [, name, value = ""] = /^(\w+)=(.*)$/s.exec(word) ?? []
      if (name !== undefined) variables.set(name, value.slice(0, valueMax))
    }
    if (first < 0) return
    const words = all.slice(first)
    const [program = "", ...rest] = words
    const operand = rest.find((word) => !word.startsWith("-")) ?? ""
    commands.push({ words, directory })
    if (program === "cd") directory = resolve(directory, operand)
    else if (!shell.test(basename(program))) addFile(program, rest)
    else if (/^-\w*c$/.test(rest[0] ?? "")) addScript(operand)
    else addFile(operand, rest.slice(rest.indexOf(operand) + 1))
  }

  function addFile(path: string, parameters: readonly string[]): void {
    const text = path.includes("/") ? readScript(resolve(directory, path)) : undefined
    if (!text || /^#!(?!.*sh\b)/.test(text)) return
    for (const [index, value] of parameters.entries()) variables.set(String(index + 1), value)
    addScript(text)
  }

  function addScript(text: string): void {
    scripts += 1
    if (scripts > scriptsMax) return
    const words: string[] = []
    for (const word of `${text.replaceAll("\\\n", " ")}\n`.match(token) ?? [])
      if (operator.test(word)) addCommand(words.splice(0))
      else words.push(...expanded(word, variables))
  }

  addCommand(line)
  return commands
}

function expanded(word: string, variables: ReadonlyMap<string, string>): readonly string[] {
  const text = word
    .replace(/"([^"]*)"|'([^']*)'/g, "$1$2")
    .replace(/\$(\w+)|\$\{(\w+)\}/g, (whole, bare, braced) => variables.get(bare ?? braced) ?? whole)
  return word.startsWith("$") ? (text.match(/\S+/g) ?? []) : [text]
}
