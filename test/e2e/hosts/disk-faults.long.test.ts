// A shared disk that hangs, and one that is too slow. strace delays the writes of one node's disk process.

import { spawn } from "node:child_process"
import { truncateSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { useLab } from "../lab.ts"
import { verdictWith } from "./verdicts.ts"

const lab = useLab({
  name: "disk-faults",
  sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
  hasWitness: false,
  timings: { lease_ms: 1_000, retransmit_ms: 120, gather_wait_ms: 200 },
  machines: {},
  configure: (toml, { directory, nodes }) => {
    const disk = join(directory, "shared.disk")
    writeFileSync(disk, "")
    truncateSync(disk, 2 ** 21)
    return nodes.reduce((text, { link }) => text.replace(`"${link}"`, `"${link}", "disk:${disk}"`), toml)
  },
})

it.each([
  ["hangs", "600s", /: the disk hangs$/],
  ["is too slow", "250ms", /: the disk is too slow for the lease: a write and a read take \d+ ms/],
])(
  "[SL9] a disk that %s is named, and is not relied on until it recovers",
  async (_name, delay, fault) => {
    await lab.cluster.healthy(60_000)
    const a1 = lab.agent("a1")
    const [pid] = a1.spareLinkPids("disk")
    const inject = ["-e", "trace=pwrite64", "-e", `inject=pwrite64:delay_enter=${delay}`]
    const strace = spawn("strace", ["-p", String(pid), ...inject], { stdio: "ignore" })
    onTestFinished(() => void strace.kill("SIGKILL"))
    const verdict = await verdictWith(a1, fault)
    expect(verdict).toMatchObject({ state: "degraded", faults: [{}] })
    expect(verdict.next_failure.outcome).not.toBe("survived")
    await lab.statusWhen(lab.agent("a2"), "knows of it", ({ peers }) =>
      peers.some(({ name, links }) => name === "a1" && links[1]?.state !== "up"),
    )
    strace.kill("SIGKILL")
    await lab.cluster.healthy(60_000)
  },
  180_000,
)
