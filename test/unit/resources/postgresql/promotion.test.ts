/** The order of the last check of the right and the promotion. The server is a stand-in that answers queries. */
import { mkdtempSync, readdirSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, onTestFinished, test } from "vitest"
import type { Instance } from "../../../../node-agent/resources/postgresql/instance.ts"
import { promote } from "../../../../node-agent/resources/postgresql/primary/promotion.ts"
import { Waits } from "../../../../node-agent/resources/waits.ts"
import { adjustedInstant } from "../../../../protocol/units.ts"

test("[H7] a standby is not promoted if the right expires while its WAL is read", async () => {
  const data = mkdtempSync(join(tmpdir(), "promotion-"))
  onTestFinished(() => rmSync(data, { recursive: true }))
  const stop = new AbortController()
  let hasExpired = false
  const instance = {
    reloads: { check: async () => undefined },
    data,
    settings: () => ({ phase: "open" }),
    owner: { user: process.getuid?.(), group: process.getgid?.() },
    connect: () => ({ close: () => undefined }),
    query: async (sql: string) => (sql.includes("pg_is_in_recovery") ? [["t"]] : []),
    within: (_: string, signal: AbortSignal, work: (signal: AbortSignal) => unknown) => work(signal),
    waits: new Waits(() => undefined),
    wal: {
      async read() {
        hasExpired = true
        return { lineage: [{ timeline: 1, begin: 0, end: 8 }] }
      },
    },
  }
  let files: readonly string[] = []
  const rightUntil = () => {
    files = readdirSync(data)
    // The core stops a service whose right has expired.
    if (hasExpired) stop.abort(new Error("stopped"))
    return adjustedInstant(hasExpired ? 0 : Number.MAX_SAFE_INTEGER)
  }
  const promotion = promote(instance as unknown as Instance, "0.0.1.2", rightUntil, stop.signal)
  await expect(promotion).rejects.toThrow("stopped")
  // The promise is on disk before the right is checked, and the file that triggers the promotion is not.
  expect(files).toEqual(["quorumbeat.timelines"])
})
