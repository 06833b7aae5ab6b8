// A test run that is interrupted or killed leaves nothing behind: no process, no network namespace, no temporary file.

import { execFileSync, spawn, spawnSync } from "node:child_process"
import { existsSync, readdirSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { commandLine } from "../support/cluster/child.ts"
import { waitFor } from "../support/cluster/waiting.ts"
import { temporaryDirectory } from "../unit/control/fixtures.ts"

const timeout = 60_000
const run = join(import.meta.dirname, "../support/interrupted/run.ts")
/** One end of a cable. The other end is in the network namespace of the run, and takes this one with it. */
const probe = "probe"

it.each([
  ["SIGINT", "group"],
  ["SIGTERM", "leader"],
  ["SIGKILL", "leader"],
] as const)("%s to its %s", async (signal, target) => {
  const directory = temporaryDirectory()
  const leader = spawn(process.execPath, [run], {
    detached: true,
    stdio: "ignore",
    env: { ...process.env, TMPDIR: directory },
  })
  const { pid = 0 } = leader
  const isReady = (): boolean =>
    readdirSync(directory).some((name) => existsSync(join(directory, name, "ready")))
  await waitFor({ what: "the run's test has begun", limit: timeout }, () => isReady() || undefined)
  const sleeper = await waitFor({ what: "its process runs", limit: timeout }, sleeperId)
  execFileSync("ip", ["link", "add", probe, "type", "veth", "peer", "name", "far", "netns", String(sleeper)])
  expect(isProbeThere()).toBe(true)

  process.kill(target === "group" ? -pid : pid, signal)
  await waitFor({ what: "its process is gone", limit: timeout }, () => sleeperId() === undefined || undefined)
  await waitFor({ what: "its network is gone", limit: timeout }, () => !isProbeThere() || undefined)
  const what = "its files are gone"
  await waitFor({ what, limit: timeout }, () => readdirSync(directory).length === 0 || undefined)
})

function sleeperId(): number | undefined {
  return readdirSync("/proc")
    .map(Number)
    .find((id) => id > 0 && commandLine(id)[0] === "sleep")
}

function isProbeThere(): boolean {
  return spawnSync("ip", ["link", "show", probe], { stdio: "ignore" }).status === 0
}
