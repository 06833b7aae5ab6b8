/**
 * Reads redis.conf as Redis does: with quotes, escapes and `include`. Values are bytes, one for each
 * character, because a password need not be UTF-8.
 */
import { globSync, readFileSync, statSync } from "node:fs"
import { resolve } from "node:path"
import { tryOr } from "../../../protocol/result.ts"

/** Ends files that include each other. */
const filesMax = 256

/** The last value of each directive. `dir` is absolute, and begins as `directory`, where Redis is started. */
export function readRedisSettings(path: string, directory: string): ReadonlyMap<string, string> {
  const settings = new Map([["dir", Buffer.from(directory).toString("latin1")]])
  let files = 0
  const read = (file: string): void => {
    files += 1
    if (files > filesMax) return
    for (const [, directive = "", word = ""] of textOf(file).matchAll(line)) {
      const name = directive.toLowerCase()
      const isPath = name === "dir" || name === "include"
      const value = isPath ? resolve(settings.get("dir") ?? "", unquoted(word)) : unquoted(word)
      if (name === "include") globSync(Buffer.from(value, "latin1").toString()).sort().forEach(read)
      else settings.set(name, value)
    }
  }
  read(path)
  return settings
}

/** A directive and its first argument. A quoted part may begin within the argument, and ends it. */
const line = /^[ \t]*([\w-]+)[ \t]+([^ \t\r\n"']*(?:"(?:\\.|[^"\\\n])*"|'(?:\\'|[^'\n])*')?)/gm

function textOf(file: string): string {
  // If the file is unreadable, the start of Redis reports that.
  return tryOr(() => (statSync(file).isFile() ? readFileSync(file, "latin1") : ""), "")
}

const escapes: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", b: "\b", a: "\x07" }

function unquoted(word: string): string {
  return word.replace(/(["'])(.*)\1$/, (_, quote: string, text: string) => {
    if (quote === "'") return text.replaceAll("\\'", "'")
    return text.replace(/\\(x[\da-fA-F]{2}|.)/g, (_, code: string) =>
      code.length === 1 ? (escapes[code] ?? code) : String.fromCharCode(Number(`0${code}`)),
    )
  })
}
