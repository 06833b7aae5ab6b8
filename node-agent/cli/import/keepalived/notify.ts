/** Turns the notify scripts of an instance or a sync group into commands with `notify = true`. */
import type { Table } from "../draft.ts"
import type { Notes } from "./ledger.ts"
import type { NodeFile } from "./node-file.ts"
import { accountOf, programOf, wrapped } from "./programs.ts"
import { type Statement, setting } from "./syntax.ts"
import { scriptAt } from "./tracks.ts"

const stateOfKey = { start: "MASTER", stop: "BACKUP", fault: "FAULT", shutdown: "STOP" }
const nothing = ["/bin/true"]

/** `priority` is the last argument of a `notify` script. */
export function commandsOf(
  block: Statement,
  priority: number,
  file: NodeFile,
  notes: Notes,
): readonly Table[] {
  const [name = ""] = block.values
  const subject = [block.keyword === "vrrp_instance" ? "INSTANCE" : "GROUP", name]
  const forEachState = (line: (state: string) => readonly string[] | undefined): Table =>
    Object.fromEntries(Object.entries(stateOfKey).map(([key, state]) => [key, line(state)]))
  const single = forEachState((state) =>
    lineOf(setting(block, `notify_${state.toLowerCase()}`), [], file, notes),
  )
  const general = forEachState((state) =>
    lineOf(setting(block, "notify"), [...subject, state, String(priority)], file, notes),
  )
  if (single.start && !single.stop && !general.stop)
    notes.questions.push(
      `${name} has no script that undoes notify_master, so its stop does nothing. Write a notify_backup, if the script starts anything.`,
    )
  if (single.stop && !(single.fault && single.shutdown))
    notes.questions.push(
      `${name} lacks notify_fault or notify_stop, so a master calls notify_backup in their place. If the gate fences it, you can call nothing: set fault and shutdown to ["/bin/true"].`,
    )
  return [single, general]
    .filter((lines) => Object.values(lines).some(Boolean))
    .map(({ start = nothing, stop = nothing, ...others }) => {
      return { kind: "command", name: "notify", notify: true, start, stop, ...others }
    })
}

function lineOf(
  statement: Statement | undefined,
  more: readonly string[],
  file: NodeFile,
  notes: Notes,
): readonly string[] | undefined {
  const program = statement && programOf(statement, file.secrets, notes)
  if (statement === undefined || program === undefined) return undefined
  const account = accountOf(statement, statement.values.slice(1), file.globals, notes)
  if (account === undefined) return undefined
  notes.add(statement, "changed", awaited)
  if (program.change !== undefined) notes.add(statement, "changed", program.change)
  const [path = ""] = program.words
  if (/^(?!#!)./s.test(scriptAt(path, file) ?? ""))
    notes.add(
      statement,
      "changed",
      `${path} has no #! line, and will run in /bin/sh. Debian's keepalived never ran it, so read it before the cut-over`,
    )
  const words = [...program.words, ...more]
  const { user, group } = account
  if (user === "root" && (group ?? user) === user) return words
  const asUser = wrapped(
    ["/sbin/runuser", "-u", user, ...(group === undefined ? [] : ["-g", group]), "--"],
    words,
  )
  if (statement.values.length === 1) return asUser
  notes.add(statement, "changed", notArguments)
  const exists = `id ${user}${group === undefined ? "" : ` && getent group ${group}`}`
  return ["/bin/sh", "-c", `{ ${exists}; } >/dev/null || exit 0; exec "$@"`, "sh", ...asUser]
}

const notArguments =
  "as in keepalived, the words after the script are its user and group, and it is skipped if they do not exist; arguments belong inside the quotes"

const awaited =
  "the agent waits for the script, and kills it after 20 s; for a slower one, raise start_timeout_ms and stop_timeout_ms"
