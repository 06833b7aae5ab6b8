/**
 * The first pass over `keepalived.conf`, after keepalived.conf(5): comments, `include`, `$NAME=` and `@host`.
 * Every limit is far above what a cluster of 32 services needs.
 */
import { dirname, join, relative, resolve } from "node:path"
import { reasonOf } from "../../../../protocol/result.ts"
import { CommandFailure } from "../../../host/output.ts"
import { inputFailure, type LedgerEntry, type Place } from "../draft.ts"
import { includedFiles, usualDirectory } from "./includes.ts"

const limits = { characters: 4_194_304, line: 16_384, includeDepth: 16, files: 1_000, variableDepth: 16 }

export interface Line extends Place {
  readonly text: string
}

export interface Expanded {
  readonly lines: readonly Line[]
  /** For includes and definitions. */
  readonly entries: readonly LedgerEntry[]
  /** The lines that are for other hosts. */
  readonly skipped: readonly Place[]
  /** The hosts that `@` names. */
  readonly hosts: ReadonlySet<string>
  /** The values of variables whose names suggest a password. */
  readonly secrets: readonly string[]
}

export type ReadFile = (path: string) => string

/** `node` is what keepalived calls the configuration id. */
export function expand(file: string, node: string, read: ReadFile): Expanded {
  const expansion = new Expansion(file, node, read)
  expansion.addFile(file, read(file))
  return expansion
}

class Expansion implements Expanded {
  readonly lines: Line[] = []
  readonly entries: LedgerEntry[] = []
  readonly skipped: Place[] = []
  readonly hosts = new Set<string>()
  readonly secrets: string[] = []
  readonly #mainFile: string
  readonly #host: string
  readonly #read: ReadFile
  readonly #variables: Map<string, string>
  /** The files that are being read, outermost first. */
  readonly #open: string[] = []
  #files = 0
  #characters = 0

  constructor(mainFile: string, node: string, read: ReadFile) {
    this.#mainFile = mainFile
    this.#host = node.split(".")[0] ?? node
    this.#read = read
    this.#variables = new Map(Object.entries({ _INSTANCE: this.#host, _HASH: "#", _BANG: "!" }))
  }

  addFile(file: string, text: string): void {
    this.#open.push(resolve(file))
    const lines = text.split(/\r\n|\r|\n/)
    for (let index = 0; index < lines.length; index += 1) {
      const place = { file, line: index + 1 }
      const next = (): string => withoutComment(this.#counted(lines[index] ?? "", place))
      const parts = [next()]
      // Only a definition continues on the next line.
      const isDefinition = /^(@\S+\s+)*\$\w+=/.test(parts[0] ?? "")
      while (isDefinition && parts.at(-1)?.endsWith("\\") && index + 1 < lines.length) {
        index += 1
        parts.push(next())
      }
      this.#addLine(parts.map((part) => (isDefinition ? part.replace(/\\$/, "") : part)).join("\n"), place, 0)
    }
    this.#open.pop()
  }

  #counted(text: string, place: Place): string {
    this.#characters += text.length + 1
    if (text.length > limits.line) throw inputFailure(place, `a line of more than ${limits.line} characters`)
    if (this.#characters > limits.characters)
      throw inputFailure(place, `more than ${limits.characters} characters with includes and variables`)
    return text
  }

  #addLine(whole: string, place: Place, depth: number): void {
    const text = whole.trim()
    if (text === "") return
    if (depth > limits.variableDepth)
      throw inputFailure(
        place,
        `variables or conditions more than ${limits.variableDepth} deep, or in a circle`,
      )
    const [condition, not, host = ""] = /^@(\^?)(\S*)/.exec(text) ?? []
    const [definition, name = ""] = /^\$([A-Za-z_]\w*)=/.exec(text) ?? []
    if (condition !== undefined) {
      const id = this.#substituted(host, place)
      this.hosts.add(id)
      if ((id === this.#host) === (not === "")) this.#addLine(text.slice(condition.length), place, depth + 1)
      else this.skipped.push(place)
    } else if (definition !== undefined) this.#define(name, text.slice(definition.length).trim(), place)
    else {
      const replaced = this.#substituted(text, place)
      if (replaced !== text) for (const line of replaced.split("\n")) this.#addLine(line, place, depth + 1)
      else if (/^include[rmwba]?\s/.test(text)) this.#include(text, place)
      else this.lines.push({ ...place, text })
    }
  }

  #define(name: string, value: string, place: Place): void {
    this.#variables.set(name, value)
    if (/pass|pw|secret|token|key/i.test(name) && /^"?[^"/]/.test(value))
      this.secrets.push(value.replaceAll('"', ""))
    this.entries.push({ ...place, verdict: "kept", setting: `$${name}`, reason: "replaced by its value" })
  }

  /** As in keepalived, a variable that is not defined stays as it is. */
  #substituted(text: string, place: Place): string {
    return text.replaceAll(/\$\{(\w+)\}|\$(\w+)(?=\s|$)/g, (found, braced?: string, bare?: string) => {
      const name = braced ?? bare ?? ""
      const value = name === "_PWD" ? this.#directoryOnNode(place) : this.#variables.get(name)
      return value === undefined ? found : this.#counted(value, place)
    })
  }

  #directoryOnNode(place: Place): string {
    const directory = join(usualDirectory, relative(dirname(this.#mainFile), dirname(place.file)))
    this.entries.push({ ...place, verdict: "changed", setting: "_PWD", reason: `assumed to be ${directory}` })
    return directory
  }

  #include(text: string, place: Place): void {
    const pattern = text.replace(/^\w+\s+/, "").replace(/^"(.*)"$/, "$1")
    const files = includedFiles(pattern, place, this.#mainFile)
    this.entries.push({
      ...place,
      setting: "include",
      ...(files.length === 0
        ? {
            verdict: /[*?[]/.test(pattern) ? "lost" : "refused",
            reason: "matches no file; check that all files were copied",
          }
        : { verdict: "kept", reason: `read ${files.join(", ")}` }),
    })
    for (const file of files) {
      this.#files += 1
      if (this.#open.includes(resolve(file))) throw inputFailure(place, `include: ${file} includes itself`)
      if (this.#open.length > limits.includeDepth)
        throw inputFailure(place, `include: more than ${limits.includeDepth} files deep`)
      if (this.#files > limits.files) throw inputFailure(place, `include: more than ${limits.files} files`)
      this.addFile(file, this.#included(file, place))
    }
  }

  #included(file: string, place: Place): string {
    try {
      return this.#read(file)
    } catch (cause) {
      throw cause instanceof CommandFailure ? inputFailure(place, `include: ${reasonOf(cause)}`) : cause
    }
  }
}

/** `#` and `!` begin a comment, except in double quotes and after a backslash. */
function withoutComment(line: string): string {
  let isQuoted = false
  for (let at = 0; at < line.length; at += 1) {
    const character = line[at]
    if (character === "\\") at += 1
    else if (character === '"') isQuoted = !isQuoted
    else if (!isQuoted && (character === "#" || character === "!")) return line.slice(0, at).trim()
  }
  return line.trim()
}
