// The guides to routine work on machines with systemd, while a client counts its failed requests.

import { execFileSync } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it, onTestFailed } from "vitest"
import { SystemdCluster } from "../../support/first-year/systemd-cluster.ts"

const folder = mkdtempSync(join(tmpdir(), "quorumbeat-routine-"))
const onHost = (commands: string) => execFileSync("sh", ["-ec", commands], { cwd: folder })
const cluster = await SystemdCluster.create("routine-page", { options: [`--bind=${folder}/disk:/disk`] })
const [a1, a2] = [cluster.of("a1"), cluster.of("a2")]
const state = "/var/lib/quorumbeat"

beforeAll(async () => {
  onHost("mkdir disk; truncate -s 24M image; mkfs.ext4 -q -b 4096 image; mount -o loop image disk")
  await cluster.start()
}, 400_000)

afterAll(async () => {
  await cluster.end()
  onHost("umount --lazy disk")
  rmSync(folder, { recursive: true })
}, 60_000)

/** Each task begins with a healthy cluster in which a1 is the owner. */
function task(title: string, run: () => Promise<void>): void {
  it(title, { timeout: 400_000 }, async () => {
    onTestFailed(async () =>
      console.error((await a2.run("quorumbeat history | tail -n 30; quorumbeat status")).output),
    )
    await cluster.healthy("a1", "a2")
    await a1.must("quorumbeat service move web a1 --once")
    await cluster.servedBy("a1")
    await a1.until("quorumbeat status | grep 'next failure  *survived: without a1.* within [0-9]\\.'")
    await run()
  })
}

async function bothSay(pattern: string): Promise<void> {
  for (const node of [a1, a2]) await node.until(`quorumbeat status | tr -s ' \\n' ' ' | grep "${pattern}"`)
}

task("patching refuses no connection", async () => {
  const { refused } = await cluster.countRequests("patch and reboot", () =>
    cluster.follow("# Patch and reboot the nodes"),
  )
  expect(refused).toBe(0)
  expect(await a2.must("quorumbeat history")).not.toContain("has failed")
})

task("a renamed host stays its node, even with the name of another one", async () => {
  const { failed } = await cluster.countRequests("rename a host", () => cluster.follow("## Rename a host"))
  expect(failed).toBe(0)
  expect((await a2.run("quorumbeat doctor")).output).not.toContain("has no node")
  expect(await a2.must("quorumbeat join --ensure")).toContain("a2 is already a node")
  await a2.must("hostname a1; systemctl restart quorumbeat")
  expect(await a2.until("quorumbeat status")).toContain("node a2")
})

task("the cluster shuts down and starts again", async () => {
  await cluster.countRequests("shut down and start", async () => {
    await cluster.follow("# Shut the cluster down")
    await cluster.of("witness").turnOn()
    await Promise.all([a1.turnOn(), a2.turnOn()])
    await bothSay("alive: a[12], a[12]")
    await bothSay("web stopped.*operator")
    await cluster.follow("## Start it again")
  })
})

task("[D7] a standby with a full disk restarts, and takes over", async () => {
  await a2.must(`systemctl stop quorumbeat; cp -a ${state} /disk/state; mount --bind /disk/state ${state}
mkdir -p /disk/apt/partial /var/cache/apt/archives; mount --bind /disk/apt /var/cache/apt/archives
systemd-run --unit filler sh -c 'while :; do dd if=/dev/zero bs=1k >>/disk/apt/a.deb 2>&-; sleep 0.05; done'`)
  await a2.until("[ $(stat -f -c %a /disk) = 0 ]")
  await a2.must("systemctl start quorumbeat")
  await bothSay("degraded.*the disk of a2's state directory is full")
  await bothSay("survived: without a1, web runs on a2 within [0-9]\\.")
  await cluster.countRequests("power cut with a full standby", async () => {
    await a1.cutPower()
    await cluster.servedBy("a2")
  })
  await a1.turnOn()
  await bothSay("next failure survived")
  await a2.must("systemctl stop filler")
  const { failed } = await cluster.countRequests("free the disk", () =>
    cluster.follow("## A standby's disk is full"),
  )
  expect(failed).toBe(0)
})

for (const [fault, cause, repair] of [
  ["is read-only", `mount --bind -o ro ${state} ${state}`, `umount --lazy ${state}`],
  ["hangs", "fsfreeze --freeze /disk", "fsfreeze --unfreeze /disk"],
] as const)
  task(`[D8] both nodes say NOT SURVIVED while the standby's disk ${fault}`, async () => {
    const { failed } = await cluster.countRequests(`the disk ${fault}`, async () => {
      await a2.must(cause)
      await bothSay("NOT SURVIVED.*a2 cannot write to its state directory").finally(() => a2.must(repair))
      await cluster.healthy("a1", "a2")
    })
    expect(failed).toBe(0)
  })
