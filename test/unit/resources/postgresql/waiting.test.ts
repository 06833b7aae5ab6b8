/** The agent's own write, when no standby is left to release it. The server is a stand-in that answers queries. */
import { expect, test } from "vitest"
import type { Instance } from "../../../../node-agent/resources/postgresql/instance.ts"
import { Write } from "../../../../node-agent/resources/postgresql/primary/waiting.ts"
import type { Session } from "../../../../node-agent/resources/postgresql/session.ts"

test("[RS11] a write is withdrawn if its last standby fails while it waits", async () => {
  const commit = Promise.withResolvers<[]>()
  const session = {
    query: async (sql: string) => (sql === "the write" ? await commit.promise : [["7"]]),
    close: () => undefined,
  }
  let nudges = 0
  const instance = {
    async query(sql: string) {
      if (sql.includes("pg_cancel_backend(7)")) commit.resolve([])
      else nudges += 1
      return []
    },
  }
  const { signal } = new AbortController()
  const write = new Write(instance as unknown as Instance, session as unknown as Session, "the write", signal)
  await write.acknowledgedUnless(() => nudges >= 2)
  expect(nudges).toBeGreaterThanOrEqual(2)
})
