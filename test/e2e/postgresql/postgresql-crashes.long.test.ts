// The crash of one process of a real primary, with the checks and jobs of the control process.

import { mkdirSync, rmdirSync } from "node:fs"
import { expect, it, vi } from "vitest"
import { InstanceJobs } from "../../../node-agent/control/services/replica/instance-jobs.ts"
import { failedCheck } from "../../../node-agent/resources/resource.ts"
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { rightOf, signal } from "../../support/driver-context.ts"
import {
  a1,
  a2,
  clientOf,
  configure,
  count,
  first,
  formPair,
  patiently,
  write,
} from "../../support/postgresql/pair.ts"

/** A keeper that has a1 as its open primary. `check` returns what the service's monitor would get. */
async function watchPrimary() {
  await formPair()
  const { offset } = await a1.resource.progress()
  // No agent renews a lease file here.
  const { operations } = a1.resource
  const reopen = operations.reopen.bind(operations)
  vi.spyOn(operations, "reopen").mockImplementation((_, own) => reopen(rightOf(first), own))
  const limits = { startTimeout: 60_000, stopTimeout: 60_000 } as ResourceConfig
  const jobs = new InstanceJobs(a1.resource, limits, {
    role: () => "primary",
    written: () => ({ epoch: first, offset }),
    isFollowing: () => false,
    isHeld: () => false,
    source: () => undefined,
    interrupt: () => undefined,
    exclusively: (verb) => verb(signal),
    asStart: (verb) => verb(signal),
    log: (text) => a1.said.push(text),
  })
  const check = async () => (await jobs.checkPrimary(() => a1.resource.monitor().catch(failedCheck))).kind
  /** Checks until the next job has ended. No check may find a failure before that. */
  const outcome = async () => {
    const before = jobs.report.job
    const found = new Set<string>()
    const hasEnded = async () => {
      if (jobs.report.job !== before && jobs.report.job?.state !== "running") return true
      found.add(await check())
      return false
    }
    await expect.poll(hasEnded, patiently).toBe(true)
    expect([...found]).toEqual(["primary"])
    return jobs.report.job
  }
  return { check, outcome }
}

async function killBackend(): Promise<void> {
  const [[pid] = []] = await clientOf(a1).query("SELECT pg_backend_pid()")
  process.kill(Number(pid), "SIGKILL")
}

it("[RS32] [PG30] a primary returns after each crash of a backend, until the tenth in a row", async () => {
  const { check, outcome } = await watchPrimary()
  const { pid } = a1
  for (let crashes = 1; crashes < 10; crashes += 1) {
    await killBackend()
    expect(await outcome()).toMatchObject({ state: "done" })
    await write(1)
    await expect.poll(() => count(a2), patiently).toBe(crashes)
  }
  expect(a1.pid).toBe(pid)
  await killBackend()
  expect(await outcome()).toMatchObject({ text: "the server has crashed 10 times in a row" })
  expect(await check()).toBe("replica")
})

it("[PG30] a crash recovery that hangs is a failure", async () => {
  const { check, outcome } = await watchPrimary()
  // The postmaster waits for all its processes before it recovers, and kills them only after 5 s.
  const [writer] = await a1.ask("SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'")
  process.kill(Number(writer), "SIGSTOP")
  await killBackend()
  await expect.poll(() => a1.log, patiently).toContain("terminating any other active server processes")
  expect(await check()).toBe("primary")
  process.kill(a1.pid, "SIGSTOP")
  expect(await outcome()).toMatchObject({ state: "failed", text: expect.stringContaining("no progress") })
  expect(await check()).not.toBe("primary")
})

it("[RS32] [PG30] a crash is a failure if the agent cannot write to the data directory", async () => {
  const { check, outcome } = await watchPrimary()
  // Like a full disk, this makes each edit of the file fail.
  const draft = `${a1.data}/postgresql.auto.conf.quorumbeat`
  mkdirSync(draft)
  try {
    await killBackend()
    expect(await outcome()).toMatchObject({ state: "failed" })
    expect(await check()).not.toBe("primary")
  } finally {
    rmdirSync(draft)
  }
})

it("[PG30] a killed postmaster is no such crash", async () => {
  const { check } = await watchPrimary()
  process.kill(a1.pid, "SIGKILL")
  await expect.poll(() => a1.pid, patiently).toBe(0)
  expect(await check()).toBe("stopped")
})

it("[PG3] a standby that has missed two promotions within one archived segment gets the data again", async () => {
  configure(a1, "archive_mode = on", "archive_command = 'true'")
  await formPair()
  await a2.resource.stop(signal)
  await a1.resource.waitFor([], 0, signal)
  await write(1)
  for (const epoch of ["0.0.2.1", "0.0.3.1"]) {
    await a1.resource.stop(signal)
    await a1.resource.start(signal)
    await a1.promote(epoch)
    await write(1)
  }
  await a2.join(a1, "0.0.3.1")
  await expect.poll(() => count(a2), patiently).toBe(3)
})
