// The waits of a promotion and a switchover: each has a name, and ends.
import { expect, it, onTestFinished, vi } from "vitest"
import { signal } from "../../support/driver-context.ts"
import {
  a1,
  a2,
  clientOf,
  configure,
  first,
  formPair,
  patiently,
  second,
} from "../../support/postgresql/pair.ts"
import type { Server } from "../../support/postgresql/servers.ts"

const waitOf = (server: Server) => server.resource.waits.notes[0]?.text

/** Stops one process of the server. Returns a function that lets it continue. */
async function freeze(server: Server, kind: string): Promise<() => void> {
  const pid = Number(await server.ask(`SELECT pid FROM pg_stat_activity WHERE backend_type = '${kind}'`))
  expect(pid).toBeGreaterThan(1)
  process.kill(pid, "SIGSTOP")
  return () => process.kill(pid, "SIGCONT")
}

/** As a long report does when it sets a hint bit, just after the agent's write has been flushed. */
const unflushedRecord = `DO $$ BEGIN
  LOOP
    PERFORM pg_stat_clear_snapshot();
    EXIT WHEN EXISTS (SELECT FROM pg_stat_get_activity(NULL) WHERE wait_event = 'SyncRep');
  END LOOP;
  PERFORM pg_logical_emit_message(false, 'report', '');
  PERFORM pg_sleep(600);
END $$`

it("[PG1] the wait for the standbys does not depend on WAL that nothing flushes", async () => {
  a1.timeout = 15_000
  a1.replaceAgent()
  configure(a1, "autovacuum = off")
  await formPair()
  // Its next snapshot would flush the record.
  await freeze(a1, "background writer")
  const report = clientOf(a1)
  await report.query("SELECT 1")
  report.query(unflushedRecord).catch(() => undefined)
  await a1.resource.waitFor([a2.peer(first)], 1, signal)
})

it("[RS30.1] a promotion names the standby that it waits for, until that leaves the set", async () => {
  await formPair()
  await a1.resource.demote(signal)
  const promotion = a2.promote(second, a1)
  await expect.poll(() => waitOf(a2), patiently).toBe("waiting for the confirmation of all writes by a1")
  expect(a2.said).toContain("waiting for the confirmation of all writes by a1")
  await a2.resource.waitFor([], 0, signal)
  await promotion
  expect(waitOf(a2)).toBeUndefined()
  expect(a2.said.at(-1)).toMatch(/^waited [\d.]+ s for the confirmation of all writes by a1$/)
})

it("[RS30.1] a shutdown names its checkpoint", async () => {
  await formPair()
  const thaw = await freeze(a1, "checkpointer")
  const demotion = a1.resource.demote(signal)
  await expect.poll(() => waitOf(a1), patiently).toBe("waiting for the shutdown checkpoint")
  thaw()
  await demotion
})

it("[RS30.1] the wait for a WAL receiver that does not exit has a name and a time limit", async () => {
  await formPair()
  a2.timeout = 3_000
  a2.replaceAgent()
  await freeze(a2, "walreceiver")
  const rejoin = a2.resource.rejoin(a1.peer(first), signal, "all")
  await expect(rejoin).rejects.toThrow("the exit of the WAL receiver made no progress for 3000 ms")
  expect(a2.said).toContain("waiting for the exit of the WAL receiver")
})

it.each(["this", "an earlier"])(
  "the exit of a server that %s control process started is noticed",
  async (who) => {
    await formPair()
    if (who !== "this") a1.replaceAgent()
    const exited = vi.fn()
    a1.resource.watchExit(exited)
    await a1.resource.progress()
    process.kill(a1.pid, "SIGKILL")
    const poll =
      who === "this" ? undefined : setInterval(() => a1.resource.progress().catch(() => undefined), 250)
    onTestFinished(() => clearInterval(poll))
    await expect.poll(() => exited.mock.calls.length, patiently).toBeGreaterThan(0)
    expect(await a1.resource.monitor()).toEqual({ kind: "stopped" })
  },
)

it("[PG10] settings that were read before a switchover serve only the next start", async () => {
  await formPair()
  const restart = async (): Promise<readonly string[]> => {
    await a1.resource.stop(signal)
    await a1.resource.start(signal)
    return await a1.ask("SHOW synchronous_commit")
  }
  configure(a1, "synchronous_commit = remote_apply")
  await a1.resource.prepare()
  expect(await restart()).toEqual(["remote_apply"])
  configure(a1, "synchronous_commit = off")
  expect(await restart()).toEqual(["on"])
})
