// Tab completion of partial commands in bash, zsh and fish.

import { execFileSync } from "node:child_process"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { completions } from "../../../node-agent/packaging/completions.ts"

const directory = mkdtempSync(join(tmpdir(), "quorumbeat-completions-"))
const file = (name: string): string => join(directory, name)

beforeAll(async () => {
  const { bash, zsh, fish } = await completions()
  writeFileSync(file("bash"), bash)
  writeFileSync(file("_quorumbeat"), zsh)
  writeFileSync(file("fish"), fish)
})

afterAll(() => rmSync(directory, { recursive: true }))

/** The input, and its only completion. */
const unique = [
  ["quorumbeat serv", "service"],
  ["quorumbeat service mo", "move"],
  ["quorumbeat config ch", "check"],
  ["quorumbeat qnetd device --config-dir /etc up", "update"],
  ["quorumbeat config check --r", "--resources"],
  ["quorumbeat agent --log-level de", "debug"],
  ["quorumbeat witness register --credential", "--credential-file"],
] as const

function run(...[shell = "", ...parameters]: readonly string[]): string {
  return execFileSync(shell, parameters, { encoding: "utf8", timeout: 60_000 })
}

describe("completions", () => {
  it.each(unique)("of bash make of `%s` %s", (typed, word) => {
    const complete = `source "$0"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _quorumbeat; echo "\${COMPREPLY[*]}"`
    expect(run("bash", "-c", complete, file("bash"), ...typed.split(" ")).trim()).toBe(word)
  })

  it.each(unique)("of fish make of `%s` %s", (typed, word) => {
    const complete = `source ${file("fish")}; complete -C "${typed}"`
    expect(run("fish", "--no-config", "-c", complete)).toMatch(new RegExp(`^${word}\\t.*\\n$`))
  })

  // zsh completes only at a terminal: the line is completed there and run, and a function shows its words.
  it.each(unique)("of zsh make of `%s` %s", (typed, word) => {
    const script = `
zmodload zsh/zpty
zpty terminal "zsh -f -i"
zpty -w terminal 'fpath=(${directory} $fpath); autoload -U compinit; compinit -u -D
quorumbeat() { print -r -- "GOT $*" }; print READY'
zpty -r -m terminal line '*READY*READY*'
zpty -w -n terminal "$1"$'\\t\\n'
zpty -r -m terminal line $'*GOT *\\n'
print -r -- "$line"`
    expect(run("zsh", "-f", "-c", script, "zsh", typed)).toMatch(new RegExp(`GOT .*(?<= )${word}=?\\s*$`))
  })
})
