/** Turns the text of a keepalived script into a program with its arguments. */

import { bounds } from "../../../../protocol/configuration/bounds.ts"
import { shellWord } from "../../../../protocol/printable.ts"
import { secretUrl } from "../draft.ts"
import type { Notes } from "./ledger.ts"
import { type Statement, wordsOf } from "./syntax.ts"

export interface Program {
  readonly words: readonly string[]
  /** Why the words may not do what their author meant. */
  readonly change: string | undefined
}

/** The usual ways to pass a password. A plain argument of the operator's own script is not seen. */
const passwords = [
  /(pass(word|wd|phrase)?|pwd|secret|token|api[_-]?key)["']?[=:]/i,
  /\s--?(\w+-)?(pass(word|wd)?|secret|token|api-?key|auth)\s/i,
  /:\/\/[^\s/@:]*:[^\s/@]*@/,
  /\s(-[a-zA-Z]{0,8}[uU]\s*|--(proxy-)?user[ =])["']?[^\s:/]*:/,
  /authorization:|bearer\s/i,
  secretUrl,
]
/** Options that mean something else to other programs. */
const passwordOptions = [
  [/mysql|mariadb|mongo|sshpass/, /\s-p\s*\S/],
  [/redis|valkey/, /\s-a\s/],
  [/ipmitool|mosquitto|sqlcmd/, /\s-P\s*\S/],
  [/ldap/, /\s-w\s*\S/],
  [/snmp/, /\s-[cAX]\s*\S/],
] as const

const argumentMax = 4_096
/** Leaves room for the words that choose a user, negate the result or name the state. */
const wordsMax = bounds.arguments - 12

/** Undefined if it is refused. `secrets` are values that must not be copied. */
export function programOf(
  statement: Statement,
  secrets: readonly string[],
  notes: Notes,
): Program | undefined {
  const [text = ""] = statement.values
  const words = text.length > argumentMax ? undefined : wordsOf(text)
  const [first] = words ?? []
  if (words === undefined || first === undefined || words.length > wordsMax)
    return notes.refuse(statement, "the command is empty, too long, or has a quote that is not closed")
  if (hasPassword(text) || secrets.some((secret) => text.includes(secret)))
    return notes.refuse(
      statement,
      "the command seems to have a password; move it into a script that only root can read",
    )
  // This is the one form that keepalived 2 gives to a shell.
  if (/^<\s*\/[\w./:-]+$/.test(text)) return { words: ["/bin/bash", "-c", text, "sh"], change: undefined }
  const change = doubtAbout(text)
  if (first.startsWith("/")) return { words, change }
  if (first.includes("/") && !/[=<(]/.test(first))
    return notes.refuse(statement, "the program has a relative path; give its absolute path")
  return { words: ["/usr/bin/env", ...words], change }
}

function doubtAbout(text: string): string | undefined {
  const bare = text.replaceAll(/'[^']*'|"[^"]*"/g, "''")
  if (/^((exit|if|!|\[\[)\s|[<(]|\w+=)/.test(bare))
    return "begins with shell syntax, but runs without a shell; put the command into a script"
  if (/[|;<>`$*]|&&|\s&/.test(bare))
    return "looks like shell syntax, but the program gets these words as arguments, as under keepalived 2; if you meant a shell, put the command into a script"
  return text.includes("\\") ? "its backslashes are kept, but keepalived reads them as escapes" : undefined
}

const listsProcesses = /\b(pgrep|pkill|ps|pidof|pstree)\b/

/** `words`, run by a `wrapper` that stays alive as their parent. */
export function wrapped(wrapper: readonly string[], words: readonly string[]): readonly string[] {
  if (!words.some((word) => listsProcesses.test(word))) return [...wrapper, ...words]
  // `pgrep -f` would find its pattern in its parent's arguments. `env` replaces itself, so none has it.
  const quoted = `RUN=exec ${words.map(shellWord).join(" ")}`
  return ["/usr/bin/env", quoted, ...wrapper, "/bin/sh", "-c", 'eval "$RUN"']
}

function hasPassword(text: string): boolean {
  return (
    passwords.some((shape) => shape.test(text)) ||
    passwordOptions.some(([program, option]) => program.test(text) && option.test(text))
  )
}
