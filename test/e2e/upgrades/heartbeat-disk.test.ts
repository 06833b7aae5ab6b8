// The processes of a heartbeat disk, from this version and from 0.4.0, on a real disk image. The test takes the
// place of their agents.

import { execFileSync, spawn, spawnSync } from "node:child_process"
import { once } from "node:events"
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs"
import type { Socket } from "node:net"
import { tmpdir } from "node:os"
import { join, resolve } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { encodeMessage, MessageReader } from "../../../node-agent/host/spares/messages.ts"
import { spareDescriptor } from "../../../node-agent/host/spares/spare-links.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { useRelease } from "./release.ts"

const released = useRelease("0.4.0")
const current = resolve(import.meta.dirname, "../../../node-agent/main.ts")
const limit = 60_000

function emptyDisk(): string {
  const directory = mkdtempSync(join(tmpdir(), "heartbeat-disk-"))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const path = join(directory, "disk")
  writeFileSync(path, "")
  truncateSync(path, 16 * 1024 * 1024)
  return path
}

/** Node 1 or 2, which keeps sending frames to the other. */
function start(program: string, device: string, self: number) {
  const setup = {
    kind: "disk",
    device,
    baud: 0,
    cluster: "plant",
    self,
    peers: [3 - self],
    scheduling: "none",
  }
  // Without the shell that an agent puts in between, so that `stop` kills the process itself.
  const child = spawn(process.execPath, [program, "spare-link", JSON.stringify(setup)], {
    stdio: ["ignore", "ignore", "inherit", "pipe"],
  })
  const socket = child.stdio[spareDescriptor] as Socket
  const state = { received: 0, fault: "" }
  const reader = new MessageReader((message) => {
    if (message.kind === "frame") state.received += 1
    else if (message.kind === "report") state.fault = message.report.reason
  })
  socket.on("data", (chunk: Buffer) => reader.push(chunk))
  const bytes = Buffer.alloc(1_000, 7)
  bytes.writeUInt16BE(3 - self, 14)
  const sender = setInterval(() => socket.write(encodeMessage({ kind: "frame", bytes, slot: 1 })), 50)
  const exited = once(child, "exit")
  const stop = async (): Promise<void> => {
    clearInterval(sender)
    socket.destroy()
    child.kill("SIGKILL")
    await exited
  }
  onTestFinished(stop)
  return { state, stop }
}

type Node = ReturnType<typeof start>

async function exchange(...nodes: readonly Node[]): Promise<void> {
  for (const { state } of nodes) state.received = 0
  const isHeard = () => nodes.every(({ state }) => state.received >= 20)
  await waitFor({ what: "frames arrive", limit }, () => isHeard() || undefined)
  for (const { state } of nodes) expect(state.fault).toBe("")
}

const labelOf = (device: string): string =>
  spawnSync("blkid", ["-p", "-o", "value", "-s", "LABEL", device], { encoding: "utf8" }).stdout.trim()

it("[SL7] a disk of 0.4.0 works during an upgrade, after going back, and after another upgrade", async () => {
  const disk = emptyDisk()
  const nodes = [start(released, disk, 1), start(released, disk, 2)]
  await exchange(...nodes)
  expect(labelOf(disk)).toBe("")
  for (const program of [current, released, current])
    for (const index of [0, 1]) {
      await nodes[index]?.stop()
      nodes[index] = start(program, disk, index + 1)
      await exchange(...nodes)
      expect(labelOf(disk)).toBe("quorumbeat")
    }
}, 180_000)

it("[SL7] 0.4.0 uses a disk that this version has labelled", async () => {
  const disk = emptyDisk()
  const first = start(current, disk, 1)
  await waitFor({ what: "the label", limit }, () => labelOf(disk) || undefined)
  await first.stop()
  await exchange(start(released, disk, 1), start(released, disk, 2))
}, 180_000)

it("[SL7] of two clusters with one name on one disk, one reports the other", async () => {
  const disk = emptyDisk()
  const first = [start(current, disk, 1), start(current, disk, 2)]
  await exchange(...first)
  const rivals = [first[0], start(current, disk, 1)]
  await waitFor({ what: "the report", limit }, () =>
    rivals.find((node) => node?.state.fault.includes("another cluster with the same name")),
  )
}, 180_000)

it("[SL7] mkfs refuses a block device while the agent uses it", async () => {
  const device = execFileSync("losetup", ["--find", "--show", emptyDisk()], { encoding: "utf8" }).trim()
  onTestFinished(() => void execFileSync("losetup", ["--detach", device]))
  start(current, device, 1)
  await waitFor({ what: "the label", limit }, () => labelOf(device) || undefined)
  const { status, stderr } = spawnSync("mkfs.ext4", ["-q", device], { encoding: "utf8" })
  expect(stderr).toContain("in use")
  expect(status).not.toBe(0)
}, 180_000)
