/** The mark beside a data directory that is unusable during a rewind or a copy (SPEC PG4.2). */
import { dirname } from "node:path"
import type { Instance } from "../instance.ts"
import { readOwned } from "../owner.ts"
import type { Work } from "../work.ts"
import { provideFile, withdrawFile } from "./beside.ts"
import { linkedWalOf } from "./layout.ts"

const walLabel = "WAL directory: "
/** Release 0.3.0 rewrites the mark without this line before it deletes anything. */
const recoverable = "A complete copy exists, and the agent puts it in place. Do not remove this file."

/** An empty mark was interrupted while it was written, so nothing has been changed under it. */
export function isMarkedRecoverable({ unfinished }: Instance): boolean {
  const text = readOwned(unfinished)
  return text === "" || text?.includes(recoverable) === true
}

/** The mark names the target of `pg_wal`, because a copy removes that symlink. */
export async function markAsUnfinished(
  instance: Instance,
  work: Work,
  state: "recoverable" | "lost",
): Promise<void> {
  const { data, owner, unfinished } = instance
  const wal = ownWalOf(instance)
  const text = [
    `${data} is being copied from the primary and is unusable until the copy is complete.`,
    ...(wal === undefined ? [] : [walLabel + wal]),
    ...(state === "recoverable" ? [recoverable] : []),
  ].join("\n")
  if (readOwned(unfinished) === `${text}\n`) return
  provideFile(owner, unfinished)
  const script = `mkdir -p -- "$3" && printf "%s\\n" "$2" >"$1" &&
    sync -- "$1" && { [ ! -w "$3" ] || sync -- "$3"; }`
  await work.script("marking the data as unfinished", owner, script, [unfinished, text, dirname(unfinished)])
}

export async function markAsComplete({ owner, unfinished }: Instance, work: Work): Promise<void> {
  withdrawFile(unfinished)
  const script = 'rm --force -- "$1" && { [ ! -w "$2" ] || sync -- "$2"; }'
  await work.script("marking the data as complete", owner, script, [unfinished, dirname(unfinished)])
}

/** The directory outside the data directory that is known to hold this instance's WAL. */
export function ownWalOf({ data, unfinished }: Instance): string | undefined {
  const marked = (readOwned(unfinished) ?? "").split("\n").find((line) => line.startsWith(walLabel))
  return linkedWalOf(data) ?? marked?.slice(walLabel.length)
}
