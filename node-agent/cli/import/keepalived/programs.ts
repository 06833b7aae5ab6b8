/** Turns the text of a keepalived script into a program with its arguments. */

import { join } from "node:path"
import { bounds } from "../../../../protocol/configuration/bounds.ts"
import { shellWord } from "../../../../protocol/printable.ts"
import { readOptional } from "../../../host/kernel/optional-files.ts"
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

const argumentMax = 1_024
/** Leaves room for the words that choose a user, negate the result or name the state. */
const wordsMax = bounds.arguments - 16

/** Undefined if it is refused, or keepalived does not run it. `secrets` must not be copied. */
export function programOf(
  statement: Statement,
  secrets: readonly string[],
  notes: Notes,
): Program | undefined {
  const [text = ""] = statement.values
  const words = wordsOf(text) ?? []
  const [first] = words
  if (!first) return notes.ignore(statement, "the command is empty, or has a quote that is not closed")
  if (text.length > argumentMax || words.length > wordsMax)
    return notes.refuse(statement, "the command is too long; move it into a script")
  if (hasPassword(text) || secrets.some((secret) => text.includes(secret)))
    return notes.refuse(
      statement,
      "the command seems to have a password; move it into a script that only root can read",
    )
  // This is the one form that keepalived 2 gives to a shell.
  if (/^<\s*\/[\w./:-]+$/.test(text))
    return {
      words: ["/bin/bash", "-c", text, "sh"],
      change: "runs in bash; keepalived used /bin/sh, which may lack /dev/tcp",
    }
  if (/^((exit|if|!|\[\[|cd|exec|source)$|[<(]|\w+=)/.test(first))
    return notes.ignore(
      statement,
      "it begins with shell syntax, which since version 2 works only in a script",
    )
  const change = doubtAbout(text)
  if (first.startsWith("/")) return { words, change }
  if (!first.includes("/")) return { words: ["/usr/bin/env", ...words], change }
  return {
    words: [join("/", first), ...words.slice(1)],
    change: "its relative path is taken from /, where the daemon runs",
  }
}

function doubtAbout(text: string): string | undefined {
  return /[|;<>`$*]|&&|\s&/.test(text.replaceAll(/'[^']*'|"[^"]*"/g, "''"))
    ? "looks like shell syntax, but the program gets these words as arguments, as under keepalived 2; if you meant a shell, put the command into a script"
    : undefined
}

const defaultUser = "keepalived_script"

/** `own` has the user and group that the script names. Undefined if keepalived does not run it. */
export function accountOf(
  script: Statement,
  own: readonly string[],
  globals: ReadonlyMap<string, Statement>,
  notes: Notes,
): { readonly user: string; readonly group: string | undefined } | undefined {
  const usual = globals.get("script_user")
  const [user, group] = own.length > 0 ? own : (usual?.values ?? [])
  if (user === undefined) {
    const exists = `\n${readOptional("/etc/passwd")}`.includes(`\n${defaultUser}:`)
    notes.questions.push(
      `scripts without a user will run as ${exists ? defaultUser : "root"}, because this machine has ${exists ? "that user" : `no user ${defaultUser}`}. If the nodes differ in that, import on one of them.`,
    )
    if (!exists && globals.has("enable_script_security"))
      notes.add(
        script,
        "changed",
        `runs as root; with enable_script_security, keepalived runs it only if ${defaultUser} exists`,
      )
    return { user: exists ? defaultUser : "root", group }
  }
  if (![user, group ?? user].every((name) => /^[A-Za-z_][\w.-]{0,31}$/.test(name)))
    return notes.ignore(script, "its user or group is not a valid name (arguments belong inside the quotes)")
  if (own.length === 0) notes.add(usual, "kept", "user of the scripts")
  return { user, group }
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
