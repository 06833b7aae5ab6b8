/** What the status must stop reporting once a fault is over. */
import { waitFor } from "../../support/cluster/waiting.ts"
import { primaryOf, type Scene } from "./faults.ts"
import { ask } from "./sessions.ts"

/** Time in ms. Each file that is in the archive already takes the archiver 8 s. */
const limit = 300_000
/** The archiver needs time for the files of one backup before the next one begins. */
const backupRounds = 5
const backup = "DO $$ BEGIN PERFORM pg_backup_start('soak', true); PERFORM pg_backup_stop(false); END $$"

/**
 * Waits until no instance reports a fault, or anything about the archive. Otherwise the next fault could cause
 * the gap that the status warns of. The primary's slots are left out, because their consumers have really gone.
 */
export async function statusIsClear(scene: Scene): Promise<void> {
  let reported: readonly string[] = []
  let rounds = 0
  const timeouts = { what: "the status reports no fault", limit, interval: 2_000 }
  await waitFor({ ...timeouts, instead: () => reported.join("; ") }, async () => {
    const { replicas, owner } = (await scene.database.shown()) ?? {}
    reported = (replicas ?? []).flatMap(({ node, notes = [] }) =>
      notes
        .filter(({ topic, effect }) => topic === "archive" || effect !== "info")
        .filter(({ topic }) => topic !== "slots" || node !== owner)
        .map(({ text }) => `${node}: ${text}`),
    )
    if (replicas !== undefined && reported.length === 0) return true
    // As the status advises. The restore at the end shows whether there really is a gap.
    if (reported.some((text) => text.includes("may have a gap")) && rounds % backupRounds === 0)
      await ask(await primaryOf(scene), backup).catch(() => undefined)
    // A refused file is settled only after the archive has accepted others, so this adds one at a time.
    // The first one also wakes an archiver that has failed.
    const statement = `SELECT pg_switch_wal() WHERE ${rounds++} = 0
      OR NOT EXISTS (SELECT FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready')`
    await ask(await primaryOf(scene), statement).catch(() => undefined)
    return undefined
  })
}
