// A real Redis whose files are reverted, removed or replaced. a1 is the first choice, and a2 has quorum alone.

import { expect, it } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { cache, isInSync, names, timeout, useRedis } from "./redis-lab.ts"

const { lab, shown, ask } = useRedis({ monitor_interval_ms: 2_000 })

const on = (name: string, script: string): string =>
  lab.machines.of(name).run("sh", "-c", `cd /var/lib/redis && ${script}`).trim()

const until = (what: string, holds: () => boolean | Promise<boolean>) =>
  waitFor({ what, limit: timeout, interval: 300 }, async () => (await holds()) || undefined)

const service = (action: string, ...words: readonly string[]) =>
  lab.cluster.quorumbeat(
    "service",
    action,
    cache,
    ...words,
    "--runtime-dir",
    lab.agent("a2").node.runtimeDirectory,
  )

const status = async () => (await lab.agent("a2").status())?.status.services[0]
const says = (text: RegExp) =>
  until(`${text} in the status`, async () => text.test(JSON.stringify(await status())))
const copies = (name: string): string => on(name, "ls quorumbeat.diverged 2> /dev/null | xargs")

/** Returns when both nodes have recorded a position with the write. */
async function write(key: string): Promise<void> {
  expect(ask(`SET ${key} yes`, "WAIT 1 5000")).toEqual(["OK", "1"])
  const isSaved = (name: string): boolean =>
    on(name, "cut -d ' ' -f 5 quorumbeat.saved") ===
    on(name, "cat appendonlydir/*.rdb appendonlydir/*.aof | wc -c")
  await until("the recorded positions", () => names.every(isSaved))
}

async function withoutPower(change: () => void): Promise<void> {
  await Promise.all(names.map((name) => lab.agent(name).kill()))
  change()
  for (const name of names) lab.agent(name).start()
}

it("[RD4] a switchover leaves no copy behind", async () => {
  expect(await shown("both in sync", isInSync)).toBe("a1")
  await write("first")
  await service("move", "a2", "--once")
  await shown("a2 is the primary", (now) => isInSync(now) && now.owner === "a2")
  await until("no copy", () => copies("a1") === "")
})

it.each([
  ["directory was reverted", "rm -r appendonlydir quorumbeat.* && tar xf old.tar"],
  ["AOF was reverted", "rm -r appendonlydir && tar xf old.tar appendonlydir"],
  ["AOF is gone", "rm -rf appendonlydir dump.rdb"],
])("[RD3] after a power failure, a replica whose %s is not promoted", async (what, damage) => {
  const key = what.replaceAll(" ", "-")
  await write("before")
  on("a1", "tar cf old.tar appendonlydir quorumbeat.epoch quorumbeat.saved")
  await write(key)
  await withoutPower(() => on("a1", damage))
  expect(await shown("both in sync", isInSync)).toBe("a2")
  expect(ask(`GET ${key}`)).toEqual(["yes"])
})

it("[RD3] a node that is alone is not promoted with an older AOF, until the right one is back", async () => {
  await shown("both in sync", isInSync)
  on("a2", "tar cf old.tar appendonlydir")
  await write("latest")
  await Promise.all(names.map((name) => lab.agent(name).kill()))
  on("a2", "mv appendonlydir good && tar xf old.tar")
  lab.agent("a2").start()
  await says(/data-lost|no-data/)
  expect((await status())?.owner).toBeUndefined()
  await lab.agent("a2").kill()
  on("a2", "rm -r appendonlydir && mv good appendonlydir")
  lab.agent("a2").start()
  await shown("a2 is the primary", ({ state }) => state === "running")
  expect(ask("GET latest")).toEqual(["yes"])
  lab.agent("a1").start()
  await shown("both in sync", isInSync)
})

it("[RD4] writes that the new primary lacks are kept, and without room the sync waits", async () => {
  await lab.agent("a1").kill()
  await shown("a2 alone", ({ replicas = [] }) => replicas.filter((each) => each.in_sync).length === 1)
  expect(ask(`EVAL "return redis.call('SET', 'only-on-a2', string.rep('x', 4e6))" 0`)).toEqual(["OK"])
  await service("stop")
  on("a2", "fallocate -l $(($(stat -f -c '%a * %S' .) - 2000000)) filler")
  on("a2", "for n in 1 2 3; do mkdir -p quorumbeat.diverged/200$n; done; chown -R redis quorumbeat.diverged")
  lab.agent("a1").start()
  await until("the accepted loss", () =>
    service("accept-loss", "a1", "--yes").then(
      () => true,
      () => false,
    ),
  )
  await service("start")
  await says(/no room for a full sync/)
  expect(on("a2", "grep -rl only-on-a2 appendonlydir")).not.toBe("")
  on("a2", "rm filler")
  expect(await shown("both in sync", isInSync)).toBe("a1")
  await until("a fourth copy", () => /^2001 2002 2003 \S+$/.test(copies("a2")))
  const kept = `quorumbeat.diverged/${copies("a2").split(" ").at(-1)}`
  await says(new RegExp(`kept /var/lib/redis/${kept}`))
  expect(on("a2", "grep -rl only-on-a2 appendonlydir quorumbeat.diverged | xargs dirname")).toBe(
    `${kept}/appendonlydir`,
  )
  expect(on("a2", `redis-check-aof ${kept}/appendonlydir/*.manifest`)).toContain(
    "All AOF files and manifest are valid",
  )
})
