// What a node keeps of its data when it rejoins after its own promotion has failed. On real servers.

import { execFileSync } from "node:child_process"
import { renameSync, rmSync } from "node:fs"
import { expect, it } from "vitest"
import { rightOf, signal } from "../../support/driver-context.ts"
import { a1, a2, count, first, formPair, patiently, second, write } from "../../support/postgresql/pair.ts"

const third = "0.0.3.1"

/** a2 writes its epoch and waits for a1, which is down, until the promotion is cancelled. */
async function failPromotion(): Promise<void> {
  const cancel = new AbortController()
  await a2.resource.waitFor([a1.peer(second)], 0, signal)
  const promotion = a2.resource.promote(rightOf(second), cancel.signal)
  const waiting = () => a2.ask("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
  await expect.poll(waiting, patiently).toEqual(["1"])
  cancel.abort()
  await expect(promotion).rejects.toThrow("cancelled")
}

/** a1 is promoted, and a2 rejoins. The core knows no mark of a2's epoch, so it orders a2 to keep all. */
async function isReportedAfterRejoin(): Promise<boolean | undefined> {
  await a2.resource.stop(signal)
  a2.replaceAgent()
  await a1.resource.start(signal)
  await a1.promote(third)
  await a2.resource.start(signal)
  expect((await a2.resource.position()).epoch).toBe(second)
  expect(await a2.resource.follow(a1.peer(third), signal)).toBe("diverged")
  await a2.resource.rejoin(a1.peer(third), signal, "all")
  return (await a2.resource.details()).diverged?.isAcknowledged
}

it("[PG4] a server that was never opened reports no acknowledged writes in its old data", async () => {
  await formPair()
  await write(10)
  await a1.resource.demote(signal)
  await failPromotion()
  expect(await isReportedAfterRejoin()).toBe(false)
  await expect.poll(() => count(a2), patiently).toBe(10)
})

it.each([
  ["to its end reports no", false],
  ["only at first reports", true],
])("[PG4] a primary that blocked writes %s acknowledged writes in its old data", async (_, isReleased) => {
  await formPair()
  await a1.resource.demote(signal)
  await a2.resource.waitFor([], 1, signal)
  await a2.resource.promote(rightOf(second), signal)
  if (isReleased) {
    await a2.resource.waitFor([], 0, signal)
    await a2.ask("INSERT INTO written VALUES (1)")
    await a2.resource.waitFor([], 1, signal)
  }
  expect(await isReportedAfterRejoin()).toBe(isReleased)
})

it("[PG4] a server that a later attempt has opened keeps all its old data", async () => {
  await formPair()
  await a1.resource.demote(signal)
  await failPromotion()
  await a2.promote(second)
  await a2.ask("INSERT INTO written VALUES (1)")
  expect(await isReportedAfterRejoin()).toBe(true)
})

it("[PG4] it keeps all its old data if the primary lacks writes from before the failed promotion", async () => {
  await formPair()
  await a1.resource.demote(signal)
  const restore = snapshotOf(a1.data)
  await a1.resource.start(signal)
  await a1.promote(first)
  await a2.resource.follow(a1.peer(first), signal)
  await a1.resource.waitFor([a2.peer(first)], 0, signal)
  await write(10)
  await a1.resource.demote(signal)
  await failPromotion()
  restore()
  a1.replaceAgent()
  expect(await isReportedAfterRejoin()).toBe(true)
})

/** Returns the function that puts the present content of the folder back. */
function snapshotOf(folder: string): () => void {
  execFileSync("cp", ["--archive", folder, `${folder}-snapshot`])
  return () => {
    rmSync(folder, { recursive: true })
    renameSync(`${folder}-snapshot`, folder)
  }
}
