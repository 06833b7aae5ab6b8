/** The order of the last check of the right and `pg_promote`. The server is a stand-in that records queries. */
import { expect, test } from "vitest"
import type { Instance } from "../../../../node-agent/resources/postgresql/instance.ts"
import { promote } from "../../../../node-agent/resources/postgresql/primary/promotion.ts"
import { adjustedInstant } from "../../../../protocol/units.ts"

test("[H7] a standby is not promoted if the right expires while the server answers a query", async () => {
  const stop = new AbortController()
  const queries: string[] = []
  let hasExpired = false
  const instance = {
    connect: () => ({ close: () => undefined }),
    async query(sql: string) {
      queries.push(sql)
      if (sql.includes("pg_promote")) stop.abort()
      if (!sql.includes("pg_is_in_recovery")) return []
      hasExpired = true
      return [["t"]]
    },
  }
  const rightUntil = () => {
    // The core stops a service whose right has expired.
    if (hasExpired) stop.abort()
    return adjustedInstant(hasExpired ? 0 : Number.MAX_SAFE_INTEGER)
  }
  await expect(promote(instance as unknown as Instance, "0.0.1.2", rightUntil, stop.signal)).rejects.toThrow()
  expect(queries.at(-1)).toBe("SELECT pg_is_in_recovery()")
})
