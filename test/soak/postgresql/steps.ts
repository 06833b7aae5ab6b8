/**
 * Makes one step of a rewind or copy fail. The agent runs each step as the owner of the data, so a `setpriv` that comes
 * first in its PATH sees all of them, also those that are added later.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import type { Machine } from "../../support/machines/machine.ts"

/** A base backup gets `pg_control` last, so a disk without one has no complete copy. */
const script = `#!/bin/sh
PATH=\${PATH#*:}
read -r machine < /proc/sys/kernel/hostname
own=\${0%/*}/../machines/$machine/steps
[ -n "$QUORUMBEAT_OPERATION" ] && read -r step time 2> /dev/null < "$own/plan" || exec setpriv "$@"
what=$(shift 4; printf %s "$*" | tr -s ' \\n' ' ' | sed 's,/[^ ]*/bin/,,g; s,/var/lib/postgresql/[0-9]*/,,g' | cut -c 1-70)
printf '%s\\n' "$what" >> "$own/taken"
find /var/lib/postgresql -name pg_control 2> /dev/null | grep -q . || printf %s "$what" > "$own/bare"
[ "$(wc -l < "$own/taken")" = "$step" ] || exec setpriv "$@"
timeout --foreground --signal=KILL "$time" setpriv "$@"
printf %s "$what" > "$own/held"
while [ -e "$own/held" ]; do sleep 0.1; done
exit 1
`

/** For all agents that this process starts from now on. */
export function interceptSteps(directory: string): void {
  const folder = join(directory, "intercepted")
  mkdirSync(folder)
  writeFileSync(join(folder, "setpriv"), script, { mode: 0o755 })
  process.env.PATH = `${folder}:${process.env.PATH}`
}

export class FailingStep {
  readonly #folder: string

  /** The step with this number, from 1, is killed after `time` ms. The agent does not learn of it before `release`. */
  constructor(machine: Machine, step: number, time: number) {
    this.#folder = machine.folder("steps")
    rmSync(this.#folder, { recursive: true, force: true })
    mkdirSync(this.#folder)
    writeFileSync(join(this.#folder, "plan"), `${step} ${time / 1_000}\n`)
  }

  /** The command of that step, once it was reached. */
  get held(): string | undefined {
    return this.#read("held")
  }

  /** The command of a step that began while the machine had no complete copy of the database. */
  get bare(): string | undefined {
    return this.#read("bare")
  }

  release(): void {
    rmSync(join(this.#folder, "held"), { force: true })
  }

  end(): void {
    rmSync(join(this.#folder, "plan"))
    this.release()
  }

  #read(name: string): string | undefined {
    const file = join(this.#folder, name)
    return (existsSync(file) && readFileSync(file, "utf8")) || undefined
  }
}
