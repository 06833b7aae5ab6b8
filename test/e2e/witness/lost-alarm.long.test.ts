// workerd has no cron trigger, so the embedded witness must find lost alarms in another way. It looks once a minute.

import { readdirSync, rmSync } from "node:fs"
import { join } from "node:path"
import { DatabaseSync } from "node:sqlite"
import { expect, it } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { useLab } from "../lab.ts"

/** The alarm is due after up to three minutes, counts as lost a minute later, and is found in the next one. */
const limit = 480_000

const lab = useLab({
  name: "lost-alarm",
  sites: [{ name: "a", nodes: ["a1"] }],
  hasWitness: true,
})

/** workerd keeps an alarm in its scheduler's file, and restores it from the object's own database. */
function loseAlarms(objects: string): void {
  const files = readdirSync(objects, { recursive: true, encoding: "utf8" }).map((path) => join(objects, path))
  const scheduled = files.filter((path) => path.includes("metadata.sqlite"))
  expect(scheduled).not.toEqual([])
  for (const path of scheduled) rmSync(path)
  let lost = 0
  for (const path of files.filter((each) => /[0-9a-f]{64}\.sqlite$/.test(each))) {
    using database = new DatabaseSync(path)
    if (database.prepare("SELECT 1 FROM sqlite_master WHERE name = '_cf_METADATA'").get() !== undefined)
      lost += Number(database.prepare("DELETE FROM _cf_METADATA WHERE key = 1").run().changes)
  }
  expect(lost).toBe(1)
}

it("a lost alarm is found although no request reaches the witness", { timeout: 2 * limit }, async () => {
  const { witness, layout, receiver } = lab.cluster
  // A single node starts without the witness, which sets no alarm before the first post.
  await waitFor({ what: "the first post", limit }, async () =>
    (await lab.cluster.atWitness()).sites.find(({ state }) => state === "heard"),
  )
  await witness.kill()
  await lab.agent("a1").kill()
  loseAlarms(join(layout.witnessDirectory, "objects"))
  await witness.start()
  await waitFor({ what: "the alert", limit, interval: 500 }, () =>
    receiver.alerts.find(({ kind }) => kind === "witness-alarm-lost"),
  )
})
