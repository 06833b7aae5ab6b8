/** What the status says about a copy that is not in sync. */
import type { Note } from "../notes.ts"
import type { DiskState } from "./state.ts"

/** Each change of a note goes to all members, so the progress is rounded. */
export function resyncNote({ volumes }: DiskState): Note | undefined {
  const shares = volumes.flatMap(({ connection, synced }) =>
    connection === "SyncTarget" ? (synced ?? 0) : [],
  )
  if (shares.length === 0) return undefined
  const percent = Math.floor(Math.min(...shares) / 5) * 5
  return {
    effect: "info",
    text: `its copy is being resynchronized: ${percent} % done`,
    fix: "Wait until the copy is complete.",
  }
}

/** A replica also waits while its primary starts, so this alone is no fault. */
export function connectionNote({ isPrimary, isWaiting }: DiskState, port: string): Note | undefined {
  if (isPrimary || !isWaiting) return undefined
  const fix = `If this lasts, check that the two nodes reach each other at ${port}.`
  return { effect: "info", text: `its copy waits for a connection at ${port}`, fix }
}
