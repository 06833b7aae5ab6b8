// workerd has no cron trigger, so the embedded witness must find lost alarms in another way. It looks once a minute.

import { readdirSync, rmSync } from "node:fs"
import { join } from "node:path"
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

it("a lost alarm is found although no request reaches the witness", { timeout: 2 * limit }, async () => {
  const { witness, layout, receiver } = lab.cluster
  // A single node starts without the witness, which sets no alarm before the first post.
  await waitFor({ what: "the first post", limit }, async () =>
    (await lab.cluster.atWitness()).sites.find(({ state }) => state === "heard"),
  )
  await witness.kill()
  await lab.agent("a1").kill()
  const objects = join(layout.witnessDirectory, "objects")
  const alarms = readdirSync(objects, { recursive: true, encoding: "utf8" }).filter((path) =>
    path.includes("metadata.sqlite"),
  )
  expect(alarms).not.toEqual([])
  for (const path of alarms) rmSync(join(objects, path))
  await witness.start()
  await waitFor({ what: "the alert", limit, interval: 500 }, () =>
    receiver.alerts.find(({ kind }) => kind === "witness-alarm-lost"),
  )
})
